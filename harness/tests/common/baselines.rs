//! Programs of `harness/baselines` that ignored tests need.

use std::path::{Path, PathBuf};

/// Their folder. A test does not build them, which takes minutes.
pub fn programs() -> PathBuf {
    let given = std::env::var_os("SYNOD_BASELINES").map(PathBuf::from);
    let sources = given.unwrap_or_else(|| Path::new(env!("CARGO_MANIFEST_DIR")).join("baselines"));
    sources.join("target/release")
}

/// The same folder, if it has the adapter `external` and etcd is installed.
pub fn adapter() -> PathBuf {
    let folder = programs();
    let installed = std::env::var_os("PATH")
        .is_some_and(|path| std::env::split_paths(&path).any(|at| at.join("etcd").is_file()));
    assert!(
        folder.join("external").is_file(),
        "{} has no adapter: cargo build --release --package synod-external in harness/baselines",
        folder.display()
    );
    assert!(installed, "etcd is not on PATH: install etcd-server");
    folder
}
