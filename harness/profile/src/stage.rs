//! The stages of the command path, and which function belongs to which: the one table that a profile is read by.

use synod_records::profile::Stage;

/// The stage of a stack whose outermost frame comes first: the first match from the leaf up. What no row knows is
/// `Other`. A sample in the kernel is read by the kernel's frames alone: what no row knows of it is `KernelOther`,
/// and never its caller's. Only io_uring serves both disk and network, so there the caller decides.
pub fn of(frames: &[&str]) -> Stage {
    let in_kernel = frames
        .iter()
        .rev()
        .take_while(|frame| frame.ends_with(KERNEL_MARK));
    let depth = in_kernel.count();
    let (unknown, readable) = match depth {
        0 => (Stage::Other, frames),
        _ => (Stage::KernelOther, &frames[frames.len() - depth..]),
    };
    let mut upwards = readable.iter().rev();
    let known = upwards.find_map(|frame| Some((frame, of_frame(frame)?)));
    let is_for_network = || frames.iter().any(|frame| frame.contains(NETWORK_DRIVER));
    match known {
        Some((frame, Stage::KernelDisk)) if frame.contains("io_uring") && is_for_network() => {
            Stage::KernelNetwork
        }
        Some((_, stage)) => stage,
        None => unknown,
    }
}

/// Whether a row names the leaf itself, or the stage is its callers'.
pub fn knows(leaf: &str) -> bool {
    of_frame(leaf).is_some()
}

/// What kernel frames end with in collapsed stacks, as Brendan Gregg's stackcollapse-perf marks them.
pub const KERNEL_MARK: &str = "_[k]";

/// The module through which a replica receives and sends. The functions of its ring may be inlined into any of the others.
const NETWORK_DRIVER: &str = "synod_transport::driver";
/// How the functions of that library begin. Many other names contain this, such as those of strings and of io_uring.
const RING_LIBRARY: &str = "ring::";

/// User space: what a function's name contains. The first row that matches a frame counts, so the specific ones stand
/// before the modules that they are in.
const FUNCTIONS: &[(&str, Stage)] = &[
    // Cryptography, whichever library does it.
    ("rustls", Stage::Crypto),
    ("ring_core", Stage::Crypto),
    ("aws_lc", Stage::Crypto),
    ("aegis", Stage::Crypto),
    ("transport::crypto::", Stage::Crypto),
    ("aes_", Stage::Crypto),
    ("aesni", Stage::Crypto),
    ("gcm_", Stage::Crypto),
    ("chacha20", Stage::Crypto),
    ("poly1305", Stage::Crypto),
    // The engine, in the order of the command path.
    ("driver::reply", Stage::Reply),
    ("RepliesFrame::", Stage::Reply),
    ("ServerMessage::encode", Stage::Reply),
    ("admission::Admission::route", Stage::Reply),
    ("admission::Admission::answer", Stage::Reply),
    (">::answer_queries", Stage::Reply),
    (">::take_queries", Stage::Intake),
    ("::intake", Stage::Intake),
    ("synod_engine::admission", Stage::Intake),
    ("ClientMessage::decode", Stage::Intake),
    ("synod_engine::batch::Batcher", Stage::Batch),
    ("synod_engine::wire::client::Request::put", Stage::Batch),
    ("synod_engine::entry::Entry::put", Stage::Batch),
    ("::propose", Stage::Propose),
    ("::serve_lagging", Stage::Replicate),
    ("synod_engine::paxos::persist", Stage::Persist),
    (">::persist", Stage::Persist),
    ("synod_storage", Stage::Persist),
    (">::replicate", Stage::Replicate),
    ("synod_engine::wire::peer::encode", Stage::Replicate),
    ("synod_engine::output::Output", Stage::Replicate),
    ("synod_engine::paxos::acceptor", Stage::Accept),
    ("synod_engine::paxos::slots::Slots::accept", Stage::Accept),
    ("::on_accepted", Stage::Choose),
    ("::on_accept", Stage::Accept),
    ("synod_engine::wire::peer::decode", Stage::Accept),
    ("synod_engine::paxos::slots", Stage::Choose),
    ("synod_engine::paxos::learner", Stage::Choose),
    ("::advance_by_leader", Stage::Choose),
    ("::take_durable", Stage::Choose),
    ("::on_durable", Stage::Choose),
    ("synod_engine::replica::Replica::release", Stage::Accept),
    (">::apply", Stage::Apply),
    ("synod_engine::sessions", Stage::Apply),
    ("synod_engine::machine", Stage::Apply),
    ("synod_engine::batch", Stage::Apply),
    ("synod_engine::entry", Stage::Apply),
    ("synod_engine::wire::client::Request::take", Stage::Apply),
    // The libraries and their TCP, which no stage of ours stands for.
    ("synod_load::stream", Stage::Other),
    ("synod_baseline_shell::tcp", Stage::Other),
    ("raft::", Stage::Other),
    ("omnipaxos::", Stage::Other),
    ("synod_load", Stage::Load),
    // What carries it.
    ("quinn", Stage::Quic),
    ("synod_transport", Stage::Quic),
    // What calls everything else.
    ("synod_engine::driver::Driver", Stage::EventLoop),
    ("synod_engine::replica::Replica", Stage::EventLoop),
    ("synod_node::event_loop", Stage::EventLoop),
    ("synod_node::direct_loop", Stage::EventLoop),
    ("synod_node::idle_spin", Stage::EventLoop),
    ("synod_process::counter_fd", Stage::EventLoop),
    ("synod_node::member", Stage::EventLoop),
    ("synod_node::replica", Stage::EventLoop),
    ("epoll_wait", Stage::EventLoop),
    ("mio::", Stage::EventLoop),
    // Not all of tokio: its sleeps, channels and sockets belong to whoever calls them.
    ("tokio::runtime::", Stage::EventLoop),
    ("tokio::task::local", Stage::EventLoop),
];

/// Kernel: how a function's name begins, without the mark.
const KERNEL: &[(&str, Stage)] = &[
    ("udp", Stage::KernelNetwork),
    ("__udp", Stage::KernelNetwork),
    ("tcp_", Stage::KernelNetwork),
    ("ip_", Stage::KernelNetwork),
    ("__ip_", Stage::KernelNetwork),
    ("inet_", Stage::KernelNetwork),
    ("sock_", Stage::KernelNetwork),
    ("__sock_", Stage::KernelNetwork),
    ("skb_", Stage::KernelNetwork),
    ("__skb_", Stage::KernelNetwork),
    ("net_rx_", Stage::KernelNetwork),
    ("__netif_", Stage::KernelNetwork),
    ("__dev_queue_xmit", Stage::KernelNetwork),
    ("loopback_xmit", Stage::KernelNetwork),
    ("nf_", Stage::KernelNetwork),
    ("__sys_send", Stage::KernelNetwork),
    ("__sys_recv", Stage::KernelNetwork),
    ("___sys_send", Stage::KernelNetwork),
    ("___sys_recv", Stage::KernelNetwork),
    ("__x64_sys_send", Stage::KernelNetwork),
    ("__x64_sys_recv", Stage::KernelNetwork),
    ("__arm64_sys_send", Stage::KernelNetwork),
    ("__arm64_sys_recv", Stage::KernelNetwork),
    ("io_uring", Stage::KernelDisk),
    ("__do_sys_io_uring", Stage::KernelDisk),
    ("__se_sys_io_uring", Stage::KernelDisk),
    ("__x64_sys_io_uring", Stage::KernelDisk),
    ("__arm64_sys_io_uring", Stage::KernelDisk),
    ("io_wq_", Stage::KernelDisk),
    ("io_write", Stage::KernelDisk),
    ("io_fsync", Stage::KernelDisk),
    ("ext4_", Stage::KernelDisk),
    ("xfs_", Stage::KernelDisk),
    ("btrfs_", Stage::KernelDisk),
    ("iomap_", Stage::KernelDisk),
    ("blk", Stage::KernelDisk),
    ("submit_bio", Stage::KernelDisk),
    ("__submit_bio", Stage::KernelDisk),
    ("bio_", Stage::KernelDisk),
    ("virtio_queue", Stage::KernelDisk),
    ("virtblk", Stage::KernelDisk),
    ("nvme_", Stage::KernelDisk),
    ("vfs_write", Stage::KernelDisk),
    ("vfs_fsync", Stage::KernelDisk),
    ("__x64_sys_pwrite", Stage::KernelDisk),
    ("__x64_sys_fdatasync", Stage::KernelDisk),
    ("__arm64_sys_pwrite", Stage::KernelDisk),
    ("__arm64_sys_fdatasync", Stage::KernelDisk),
    ("schedule", Stage::KernelScheduling),
    ("__schedule", Stage::KernelScheduling),
    ("finish_task_switch", Stage::KernelScheduling),
    ("pick_next_task", Stage::KernelScheduling),
    ("dequeue_", Stage::KernelScheduling),
    ("enqueue_", Stage::KernelScheduling),
    ("update_curr", Stage::KernelScheduling),
    ("try_to_wake_up", Stage::KernelScheduling),
    ("__wake_up", Stage::KernelScheduling),
    ("wake_up_", Stage::KernelScheduling),
    ("do_sched_yield", Stage::KernelScheduling),
    ("__x64_sys_sched_yield", Stage::KernelScheduling),
    ("__arm64_sys_sched_yield", Stage::KernelScheduling),
    ("ep_", Stage::KernelScheduling),
    ("do_epoll_wait", Stage::KernelScheduling),
    ("do_sys_poll", Stage::KernelScheduling),
    ("__x64_sys_ppoll", Stage::KernelScheduling),
    ("__arm64_sys_ppoll", Stage::KernelScheduling),
    ("__x64_sys_epoll", Stage::KernelScheduling),
    ("__arm64_sys_epoll", Stage::KernelScheduling),
    ("eventfd_", Stage::KernelScheduling),
    ("do_futex", Stage::KernelScheduling),
    ("futex_", Stage::KernelScheduling),
    ("__x64_sys_futex", Stage::KernelScheduling),
    ("__arm64_sys_futex", Stage::KernelScheduling),
    ("hrtimer_nanosleep", Stage::KernelScheduling),
    ("irqentry_exit_to_user_mode", Stage::KernelScheduling),
    ("exit_to_user_mode_loop", Stage::KernelScheduling),
    ("__rseq_", Stage::KernelScheduling),
    ("exc_page_fault", Stage::KernelMemory),
    ("asm_exc_page_fault", Stage::KernelMemory),
    ("handle_mm_fault", Stage::KernelMemory),
    ("clear_page", Stage::KernelMemory),
    ("do_madvise", Stage::KernelMemory),
    ("__x64_sys_m", Stage::KernelMemory),
    ("__arm64_sys_m", Stage::KernelMemory),
];

fn of_frame(frame: &str) -> Option<Stage> {
    let rows = match frame.strip_suffix(KERNEL_MARK) {
        Some(name) => KERNEL.iter().find(|(start, _)| name.starts_with(start)),
        None if frame.trim_start_matches('<').starts_with(RING_LIBRARY) => {
            return Some(Stage::Crypto);
        }
        None => FUNCTIONS.iter().find(|(part, _)| frame.contains(part)),
    };
    rows.map(|(_, stage)| *stage)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(stack: &str) -> Stage {
        super::of(&stack.split(';').collect::<Vec<_>>())
    }

    #[test]
    fn a_ring_is_told_from_the_library_of_that_name_and_belongs_to_its_user() {
        let enter = "do_syscall_64_[k];__do_sys_io_uring_enter_[k]";
        let (disk, network) = (
            "synod_storage::backend::uring::submit",
            "synod_transport::driver::socket::DatagramSocket::sleep",
        );
        assert_eq!(of(&format!("{network};{enter}")), Stage::KernelNetwork);
        assert_eq!(of(&format!("{disk};{enter}")), Stage::KernelDisk);
        let built_by_clang = format!("{network};__se_sys_io_uring_enter_[k]");
        assert_eq!(of(&built_by_clang), Stage::KernelNetwork);
        let interrupted = format!("{network};{enter};blk_done_softirq_[k]");
        assert_eq!(of(&interrupted), Stage::KernelDisk);
        assert_eq!(
            of(&format!("{disk};io_uring::submit::enter")),
            Stage::Persist
        );
        assert_eq!(
            of("synod_transport::driver::uring::Ring::reap"),
            Stage::Quic
        );
        assert_eq!(of("alloc::string::String::push"), Stage::Other);
        for baseline in ["openraft::core::run", "synod_load::stream::Frames::fill"] {
            assert_eq!(of(&format!("tokio::runtime::x;{baseline}")), Stage::Other);
        }
        assert_eq!(
            of("<ring::aead::Tag as core::convert::AsRef>::as_ref"),
            Stage::Crypto
        );
    }

    #[test]
    fn the_first_match_from_the_leaf_up_counts() {
        let turn = "synod;tokio::run;synod_engine::driver::Driver<W,N,M>::turn";
        let cases = [
            (
                ";synod_engine::driver::reply;synod_engine::admission::Admission::answer",
                Stage::Reply,
            ),
            (
                ";synod_engine::driver::queries::<impl Driver<W,N,M,S>>::answer_queries;memcpy",
                Stage::Reply,
            ),
            (
                ";synod_engine::driver::Driver<W,N,M>::persist;synod_storage::wal::WalCore<B>::append;memcpy",
                Stage::Persist,
            ),
            (
                ";synod_engine::driver::Driver<W,N,M>::apply;synod_engine::sessions::Sessions::apply",
                Stage::Apply,
            ),
            (
                ";synod_engine::driver::Driver<W,N,M>::apply;synod_engine::driver::reply;_mi_malloc",
                Stage::Reply,
            ),
            (
                ";synod_engine::driver::Driver<W,N,M>::intake;synod_engine::admission::Admission::admit",
                Stage::Intake,
            ),
            (
                ";synod_engine::replica::leader::<impl synod_engine::replica::Replica>::on_accepted",
                Stage::Choose,
            ),
            (
                ";synod_engine::replica::follower::<impl synod_engine::replica::Replica>::on_accept",
                Stage::Accept,
            ),
            (
                ";synod_engine::replica::leader::<impl synod_engine::replica::Replica>::propose;memcpy",
                Stage::Propose,
            ),
            (
                ";quinn_proto::connection::Connection::poll_transmit;rustls::quic::encrypt;aes_gcm_enc",
                Stage::Crypto,
            ),
            (
                ";quinn_udp::send;__libc_sendmsg;do_syscall_64_[k];__sys_sendmsg_[k];udp_sendmsg_[k];memcpy_[k]",
                Stage::KernelNetwork,
            ),
            (
                ";synod_storage::backend::uring::submit;syscall;do_syscall_64_[k];__do_sys_io_uring_enter_[k];ext4_file_write_iter_[k]",
                Stage::KernelDisk,
            ),
            (
                ";epoll_wait;do_syscall_64_[k];do_epoll_wait_[k];schedule_[k]",
                Stage::KernelScheduling,
            ),
            (";clock_gettime;do_syscall_64_[k]", Stage::KernelOther),
            (
                ";tokio::runtime::runtime::Runtime::block_on;synod_load::load::{{closure}};tokio::time::sleep::Sleep::reset",
                Stage::Load,
            ),
            (
                ";synod_load::run;tokio::runtime::runtime::Runtime::block_on;tokio::runtime::io::driver::Driver::turn",
                Stage::EventLoop,
            ),
            ("", Stage::EventLoop),
        ];
        for (rest, stage) in cases {
            assert_eq!(of(&format!("{turn}{rest}")), stage, "{rest}");
        }
    }

    #[test]
    fn the_kernel_is_never_its_callers_stage() {
        assert_eq!(of("synod_storage::x;sysvec_[k]"), Stage::KernelOther);
        assert_eq!(
            of("synod_storage::x;asm_exc_page_fault_[k];memset_[k]"),
            Stage::KernelMemory
        );
    }

    #[test]
    fn a_function_outside_of_everything_known_is_other() {
        assert_eq!(of("_start;main;memcpy"), Stage::Other);
        assert_eq!(of("[no stack]"), Stage::Other);
    }
}
