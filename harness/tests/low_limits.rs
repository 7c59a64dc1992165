//! A replica whose limits are far below the defaults.

use crate::common::{Files, directory};

#[test]
fn it_starts_and_tells_a_client_whose_request_is_too_long() {
    let directory = directory();
    let files = Files::make(directory.path(), 1);
    files.configure(
        "[storage]\nsegment_bytes = 4194304\n[limits]\nbatch_bytes_max = 16384\nrequest_bytes_max = 16384\n\
         command_bytes_max = 8192\nwindow_bytes_max = 32768\nwindow_slots_max = 16\nunsynced_bytes_max = 65536\n",
    );
    let replica = files.start(1, true);
    let said = files.client(&["put", "key", &"v".repeat(50_000)]).stderr;
    assert!(said.contains("exceeds a limit of 16384"), "{said}");
    assert_eq!(files.client(&["put", "key", "value"]).code, Some(0));
    assert_eq!(replica.stop(), Some(0));
}
