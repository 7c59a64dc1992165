//! A cluster that begins with a backup.

use crate::common::{Files, directory, run};

#[test]
fn it_does_not_begin_empty_if_its_snapshot_is_of_no_use() {
    let (old, new) = (directory(), directory());
    let (files, others) = (Files::make(old.path(), 1), Files::make(new.path(), 1));
    let _replica = files.start(1, true);
    assert_eq!(files.client(&["put", "colour", "blue"]).code, Some(0));
    assert_eq!(files.admin(&["snapshot", "1"]).code, Some(0));
    let paths = [files.data(1), old.path().join("backup"), others.config(1)];
    let [data, backup, config] = paths.each_ref().map(|path| path.to_str().expect("utf-8"));
    assert_eq!(run(&["snapshot", "save", data, backup]).code, Some(0));
    let restored = run(&["snapshot", "restore", backup, "--config", config]);
    assert_eq!(restored.code, Some(0), "{}", restored.stderr);

    let entries = std::fs::read_dir(others.data(1)).expect("a directory");
    let mut paths = entries.flatten().map(|entry| entry.path());
    let snapshot = paths.find(|path| path.extension() == Some("snap".as_ref()));
    let snapshot = snapshot.expect("it was restored");
    let intact = std::fs::read(&snapshot).expect("a file");
    std::fs::write(&snapshot, &intact[..intact.len() / 2]).expect("written");
    let expect_refusal = || {
        let refused = run(&["replica", "--config", config]);
        assert_eq!(refused.code, Some(2), "{}", refused.stderr);
        assert!(
            refused.stderr.contains("was restored here"),
            "{}",
            refused.stderr
        );
    };
    expect_refusal();
    std::fs::remove_file(&snapshot).expect("it is there");
    expect_refusal();
    let data = others.data(1);
    let verified = run(&["wal", "verify", data.to_str().expect("utf-8")]);
    assert_eq!(verified.code, Some(1), "{}", verified.stdout);

    std::fs::write(&snapshot, intact).expect("written");
    let _restored = others.start(1, false);
    assert_eq!(others.client(&["get", "colour"]).stdout, "blue\n");
}
