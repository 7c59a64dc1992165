//! How much memory this process may use before the kernel ends it.

use crate::control_groups::ControlGroups;
use crate::proc_fs::kibibytes;

/// A limit, and who set it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemoryLimit {
    pub bytes: u64,
    pub of: String,
}

/// The lowest limit of the control groups that this process is in, or the memory of the machine if that is less.
pub fn find() -> Option<MemoryLimit> {
    let of_group = ControlGroups::own().memory_limit().map(|(bytes, file)| {
        let of = format!("its control group ({})", file.display());
        MemoryLimit { bytes, of }
    });
    let machine = std::fs::read_to_string("/proc/meminfo").ok();
    let of_machine = machine.and_then(|text| {
        let (bytes, of) = (kibibytes(&text, "MemTotal")?, "this machine".to_owned());
        Some(MemoryLimit { bytes, of })
    });
    of_group
        .into_iter()
        .chain(of_machine)
        .min_by_key(|limit| limit.bytes)
}
