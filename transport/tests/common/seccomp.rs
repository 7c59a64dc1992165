//! Errors that only the kernel can give.

use seccompiler::{BpfProgram, SeccompAction, SeccompFilter};

/// These system calls fail for the rest of this thread's life.
pub fn fail_calls(calls: &[libc::c_long], error: i32) {
    let filter = SeccompFilter::new(
        calls.iter().map(|call| (*call, Vec::new())).collect(),
        SeccompAction::Allow,
        SeccompAction::Errno(error as u32),
        std::env::consts::ARCH.try_into().expect("it is known"),
    );
    let program: BpfProgram = filter.expect("a filter").try_into().expect("a program");
    seccompiler::apply_filter(&program).expect("the kernel has seccomp");
}
