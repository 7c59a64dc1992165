//! What a crash or a damaged file may leave of the write-ahead log, and what becomes of a data directory.

mod common;

mod bit_flips;
mod crash_states;
mod data_directory;
mod files;
mod page_cache;
mod recovery;
mod recycled;
mod start;
