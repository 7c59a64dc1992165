//! The `synod` program as its users run it: what it prints, what it refuses and what it leaves behind.
//!
//! All of these tests are one program: linking each file by itself would take seconds, and one program can let tests wait at the
//! same time while others take turns ([`common::one_at_a_time`]).

mod common;

mod bad_input;
mod budget;
mod calibrate;
mod certificates;
mod chaos;
mod clean_hands;
mod clean_stop;
mod client;
mod clusters;
mod combinations;
mod compare;
mod deaths;
mod dependencies;
mod disks;
mod door;
mod fallbacks;
mod first_start;
mod frozen_disk;
mod full_disks;
mod gateway;
mod generator;
mod histories;
mod hosts;
mod load;
mod local_hosts;
mod low_limits;
mod machines_change;
mod members;
mod memory_settings;
mod names;
mod networks;
mod open_files;
mod operating;
mod power;
mod processes;
mod profile;
mod publish;
mod readers;
mod readmission;
mod report;
mod restored;
mod slow_links;
mod slowdown;
mod snapshots;
mod standstills;
mod state_machine;
mod transfer;
mod trend;
mod upgrade;
