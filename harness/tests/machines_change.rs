//! `synod cluster add`, `remove` and `replace`. The machines of the inventory are this one, so that no privilege is needed.

use std::net::UdpSocket;
use std::path::Path;
use std::process::{Child, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use synod_process::folder_lock::FolderLock;
use synod_process::ports;

use crate::common::{Finished, directory, run, synod, wait_until};

/// An inventory, its cluster, and the end of both.
struct Lab {
    directory: tempfile::TempDir,
    /// The replicas take the ports from this one on.
    first: ports::Claim,
}

impl Lab {
    /// Starts a cluster on hosts of these names.
    fn up(hosts: &[&str]) -> Lab {
        let lab = Lab::new(hosts);
        lab.done(&["up"]);
        lab
    }

    fn new(hosts: &[&str]) -> Lab {
        let lab = Lab {
            directory: directory(),
            first: ports::claim(1).expect("a free port").remove(0),
        };
        lab.write(hosts);
        lab
    }

    /// Begins a command, and stops it as soon as this file is there.
    fn stopped_at(&self, arguments: &[&str], file: &str) -> Child {
        let inventory = self.directory.path().join("lab.toml");
        let mut command = synod();
        command.args(["cluster", "--inventory", text(&inventory)]);
        command.args(arguments).stdout(Stdio::null());
        let child = command.stderr(Stdio::null()).spawn().expect("started");
        wait_until(file, || self.directory.path().join(file).exists());
        kill_process(Pid::from_child(&child), Signal::STOP).expect("our child");
        child
    }

    /// With hosts of these names, in this order.
    fn write(&self, hosts: &[&str]) {
        let path = self.directory.path();
        let mut inventory = format!("port = {}\n", self.first.port);
        for host in hosts {
            let data = path.join(host);
            // Its own address, so that its port does not depend on the other hosts.
            let address = 2 + host.as_bytes()[0] - b'a';
            std::fs::create_dir_all(&data).expect("made");
            inventory += &format!(
                "[[host]]\nname = \"{host}\"\naddress = \"127.0.0.{address}\"\nconnection = \"local\"\nroles = [\"replica\"]\ndata = \"{}\"\n",
                data.display()
            );
        }
        std::fs::write(path.join("lab.toml"), inventory).expect("written");
    }

    fn cluster(&self, arguments: &[&str]) -> Finished {
        let inventory = self.directory.path().join("lab.toml");
        let mut all = vec!["cluster", "--inventory", text(&inventory)];
        all.extend_from_slice(arguments);
        run(&all)
    }

    fn done(&self, arguments: &[&str]) -> Finished {
        let finished = self.cluster(arguments);
        assert_eq!(finished.code, Some(0), "{arguments:?}: {}", finished.stderr);
        finished
    }

    fn client(&self, arguments: &[&str]) -> Finished {
        let config = self.directory.path().join("lab.state/client.toml");
        run(&[&["client", "--config", text(&config)], arguments].concat())
    }

    fn replicas(&self) -> Vec<(u64, String)> {
        let status = self.done(&["status", "--json"]).json();
        let rows = status["replicas"].as_array().expect("a list").iter();
        let row = |row: &serde_json::Value| {
            let host = row["host"].as_str().expect("a name").to_owned();
            (row["replica"].as_u64().expect("an id"), host)
        };
        rows.map(row).collect()
    }

    fn has_files(&self, host: &str) -> bool {
        let data = self.directory.path().join(host);
        std::fs::read_dir(data).expect("there").next().is_some()
    }
}

impl Drop for Lab {
    /// A test that failed must not leave replicas behind.
    fn drop(&mut self) {
        if self.directory.path().join("lab.state").exists() {
            self.write(&["a", "b", "c", "d"]);
            self.cluster(&["down", "--force"]);
        }
    }
}

fn text(path: &Path) -> &str {
    path.to_str().expect("utf-8")
}

#[test]
fn machines_come_and_go_while_a_cluster_works() {
    let lab = Lab::up(&["a", "b", "c"]);
    assert_eq!(lab.client(&["put", "colour", "blue"]).code, Some(0));
    let refused = lab.cluster(&["add", "d"]);
    assert_eq!(refused.code, Some(2));
    assert!(
        refused.complaint().contains("no host `d`"),
        "{}",
        refused.stderr
    );

    let (now, then) = ("lab.state/client.toml", "client-of-a-b-c.toml");
    let [now, then] = [now, then].map(|name| lab.directory.path().join(name));
    std::fs::copy(&now, &then).expect("copied");
    let paths = std::fs::read_to_string(&then).expect("text");
    std::fs::write(
        &then,
        paths.replace("certificates/", "lab.state/certificates/"),
    )
    .expect("written");

    lab.write(&["a", "b", "c", "d"]);
    let plan = lab.done(&["replace", "a", "d", "--dry-run"]);
    assert!(
        plan.stdout.contains("host d would become replica 4"),
        "{}",
        plan.stdout
    );
    assert_eq!(lab.replicas().len(), 3);
    lab.done(&["replace", "a", "d"]);
    assert!(!lab.has_files("a"), "what the cluster had there is gone");
    lab.write(&["b", "c", "d"]);
    let expected = [(2, "b"), (3, "c"), (4, "d")].map(|(id, host)| (id, host.to_owned()));
    assert_eq!(lab.replicas(), expected);
    assert_eq!(lab.client(&["get", "colour"]).stdout, "blue\n");
    // A client that was never told of host d finds the leader there.
    // A busy machine may take longer than the old leader waits, which then goes on.
    wait_until("replica 4 never leads", || {
        run(&["admin", "--config", text(&now), "transfer", "--to", "4"]).code == Some(0)
    });
    let old = run(&["client", "--config", text(&then), "get", "colour"]);
    assert_eq!(old.stdout, "blue\n", "{}", old.stderr);

    // Said again, it is so already.
    let again = lab.done(&["add", "d", "--json"]).json();
    assert_eq!(again["replica"], 4);
    lab.done(&["remove", "b"]);
    lab.done(&["remove", "c"]);
    let last = lab.cluster(&["remove", "d"]);
    assert_eq!(last.code, Some(2));
    assert!(
        last.complaint().contains("`synod cluster down`"),
        "{}",
        last.stderr
    );
    assert_eq!(lab.client(&["get", "colour"]).stdout, "blue\n");
    lab.done(&["down"]);
    assert!(!lab.has_files("d"));
}

#[test]
fn hosts_are_changed_whatever_became_of_them() {
    let lab = Lab::up(&["a", "b", "c"]);
    lab.done(&["kill", "a"]);
    lab.write(&["a", "b", "c", "d"]);
    // Nothing listens for ssh on that port, and it is no different if ssh is not installed.
    let path = lab.directory.path().join("lab.toml");
    let inventory = std::fs::read_to_string(&path).expect("text");
    let by_ssh = format!("ssh = {{ port = {} }}", lab.first.port);
    let inventory = inventory.replacen("connection = \"local\"", &by_ssh, 1);
    std::fs::write(path, inventory).expect("written");
    lab.done(&["replace", "a", "d"]);
    lab.write(&["a", "b", "c", "d"]);
    assert!(lab.cluster(&["add", "a"]).complaint().contains("delete it"));
    lab.write(&["b", "c", "d"]);

    // As if another build had set host b up.
    let folder = lab.directory.path().join("b/synod-lab");
    for program in std::fs::read_dir(folder.join("bin")).expect("a folder") {
        let path = program.expect("a file").path();
        std::fs::rename(&path, path.with_file_name("synod-other")).expect("renamed");
    }
    let ids: Vec<_> = lab.replicas().into_iter().map(|(id, _)| id).collect();
    assert_eq!(ids, [2, 3, 4]);

    let stranger = r#"{"purpose":"cluster 2f","who":"you"}"#;
    std::fs::write(folder.join("owner"), stranger).expect("written");
    for command in [
        &["kill", "b"][..],
        &["restart", "b"],
        &["logs", "b"],
        &["status"],
    ] {
        let refused = lab.cluster(command);
        assert!(
            refused.complaint().contains("cluster 2f of you"),
            "{command:?}"
        );
    }
    lab.done(&["remove", "b"]);
    assert!(lab.has_files("b"), "it is somebody else's by now");
    assert!(
        lab.cluster(&["add", "b"])
            .complaint()
            .contains("another `data`")
    );

    lab.write(&["c"]);
    let unfinished = lab.cluster(&["down"]);
    assert!(unfinished.complaint().contains("replica 4 is at 127.0.0.5"));
    lab.write(&["c", "d"]);
    let path = lab.directory.path().join("lab.toml");
    let renamed = std::fs::read_to_string(&path)
        .expect("text")
        .replace("\"d\"", "\"e\"");
    std::fs::write(path, renamed).expect("written");
    lab.done(&["down"]);
    assert!(!lab.has_files("c") && !lab.has_files("d"));
    lab.write(&["b"]);
    lab.done(&["down", "--force"]);
}

#[test]
fn a_running_cluster_passes_its_check_and_files_that_were_cut_short_are_in_nobodys_way() {
    let lab = Lab::up(&["a", "b"]);
    let checked = lab.done(&["check"]).stdout;
    assert!(checked.contains("probably by its replica"), "{checked}");
    let empty = |file| std::fs::write(lab.directory.path().join(file), "").expect("written");
    lab.done(&["kill", "a"]);
    empty("a/synod-lab/replica-1.pid");
    lab.done(&["restart", "a"]);
    empty("lab.state/state.json");
    empty("lab.state/.synod-half");
    empty("lab.state/certificates/.client.key.new");
    assert!(lab.cluster(&["down"]).complaint().contains("down --force"));
    lab.done(&["down", "--force"]);
    assert!(!lab.has_files("a") && !lab.has_files("b"));
}

#[test]
fn a_host_that_has_lost_its_disk_returns_as_the_error_says() {
    let lab = Lab::up(&["a", "b", "c"]);
    lab.done(&["kill", "b"]);
    std::fs::remove_dir_all(lab.directory.path().join("b/synod-lab/replica-2")).expect("removed");
    let refused = lab.cluster(&["restart", "b"]);
    assert!(
        refused.complaint().contains("`synod cluster remove b`"),
        "{}",
        refused.stderr
    );
    lab.done(&["remove", "b"]);
    lab.done(&["add", "b"]);
    assert_eq!(lab.replicas().len(), 3);
    lab.done(&["down"]);
}

#[test]
fn a_host_that_takes_no_more_files_prevents_no_change() {
    let lab = Lab::up(&["a", "b"]);
    // Not even root can write to a folder.
    let obstacle = lab.directory.path().join("a/synod-lab/client.toml.part");
    std::fs::create_dir(obstacle).expect("made");
    lab.write(&["a", "b", "c"]);
    let replaced = lab.done(&["replace", "b", "c"]).stderr;
    assert!(replaced.contains("without a host: host a"), "{replaced}");
    lab.done(&["remove", "a"]);
    assert_eq!(lab.replicas(), [(3, "c".to_owned())]);
}

#[test]
fn changes_are_made_one_at_a_time_and_an_unfinished_one_comes_first() {
    let lab = Lab::up(&["a"]);
    lab.write(&["a", "b"]);
    lab.done(&["replace", "a", "b", "--dry-run"]);
    let path = lab.directory.path().join("lab.toml");
    let inventory = std::fs::read_to_string(&path).expect("text");
    std::fs::write(path, inventory + "replicas = 2\n").expect("written");
    let other = FolderLock::take(&lab.directory.path().join("lab.state"), "test");
    assert!(lab.cluster(&["add", "b"]).complaint().contains("at work"));
    drop(other);
    lab.done(&["kill", "a"]);
    assert_ne!(lab.cluster(&["add", "b", "--wait", "1"]).code, Some(0));
    lab.done(&["restart", "a"]);
    let added = [(); 2].map(|()| lab.done(&["add", "b", "--json"]).json()["replica"].take());
    assert_eq!(added, [2, 3]);
    lab.done(&["down"]);
}

#[test]
fn a_cluster_is_not_taken_down_while_it_comes_up() {
    let lab = Lab::new(&["a"]);
    let other = FolderLock::take(&lab.directory.path().join("lab.toml"), "test");
    assert!(lab.cluster(&["up"]).complaint().contains("at work"));
    drop(other);
    let mut up = lab.stopped_at(&["up"], "lab.state/owner");
    let refused = lab.cluster(&["down"]);
    kill_process(Pid::from_child(&up), Signal::CONT).expect("our child");
    assert!(up.wait().expect("our child").success());
    assert!(refused.complaint().contains("at work"));
}

#[test]
fn restarts_at_the_same_time_leave_a_replica_that_can_be_ended() {
    let lab = Lab::up(&["a"]);
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| lab.cluster(&["restart", "a"]));
        }
    });
    lab.done(&["restart", "a"]);
}

#[test]
fn an_addition_goes_on_after_a_failed_start_and_after_a_kill() {
    let lab = Lab::up(&["a"]);
    lab.write(&["a", "b"]);
    let taken = UdpSocket::bind(("127.0.0.3", lab.first.port)).expect("claimed");
    let refused = lab.cluster(&["add", "b"]);
    assert!(refused.complaint().contains("did not start"));
    assert!(!lab.has_files("b") && lab.replicas().len() == 1);
    drop(taken);
    // Without a quorum, the command can't end before it is killed.
    lab.done(&["kill", "a"]);
    let mut add = lab.stopped_at(&["add", "b"], "b/synod-lab/replica-2.pid");
    let out = lab.directory.path().join("b/synod-lab/replica-2.out");
    let is_ready = || std::fs::read_to_string(&out).is_ok_and(|said| said.contains("ready"));
    wait_until("the replica does not start", is_ready);
    add.kill().expect("our child");
    add.wait().expect("our child");
    lab.done(&["kill", "b"]);
    lab.done(&["restart", "a"]);
    assert_eq!(lab.done(&["add", "b", "--json"]).json()["replica"], 2);
    assert_eq!(lab.replicas().len(), 2);
}

/// Host `b` has room for two replicas. The one that is to replace that of host `a` has its vote.
fn replaced_halfway() -> Lab {
    let lab = Lab::up(&["a"]);
    lab.write(&["a", "b"]);
    give_last_host_room_for_two(&lab);
    replace_halfway(&lab);
    lab
}

fn give_last_host_room_for_two(lab: &Lab) {
    let path = lab.directory.path().join("lab.toml");
    let inventory = std::fs::read_to_string(&path).expect("text");
    std::fs::write(&path, inventory + "replicas = 2\n").expect("written");
}

/// The command ends when it can't say that the replica of host `b` has its vote.
fn replace_halfway(lab: &Lab) {
    let path = lab.directory.path().join("lab.toml");
    let full = std::fs::File::options().write(true).open("/dev/full");
    synod()
        .args(["cluster", "--inventory", text(&path), "replace", "a", "b"])
        .stdout(full.expect("there"))
        .output()
        .expect("started");
    assert_eq!(lab.replicas().len(), 2);
}

#[test]
fn a_replacement_that_is_repeated_halfway_adds_no_second_replica() {
    let lab = replaced_halfway();
    lab.done(&["replace", "a", "b"]);
    lab.write(&["b"]);
    assert_eq!(lab.replicas(), [(2, "b".to_owned())]);
    lab.done(&["down"]);
}

#[test]
fn a_replacement_that_was_finished_by_hand_does_not_count_for_the_next_addition() {
    let lab = replaced_halfway();
    lab.done(&["remove", "a"]);
    lab.done(&["add", "b"]);
    assert_eq!(lab.replicas(), [2, 3].map(|id| (id, "b".to_owned())));
    lab.done(&["down"]);
}

#[test]
fn a_replacement_by_a_member_adds_a_replica_if_it_is_repeated_with_room_for_one() {
    let lab = Lab::up(&["a", "b"]);
    replace_halfway(&lab);
    give_last_host_room_for_two(&lab);
    lab.done(&["replace", "a", "b"]);
    assert_eq!(lab.replicas(), [2, 3].map(|id| (id, "b".to_owned())));
    lab.done(&["down"]);
}

#[test]
fn a_dry_replacement_by_a_member_judges_the_removal() {
    let lab = Lab::up(&["a", "b"]);
    // While the disk of the other one stalls, the removal is rightly refused.
    let mut plan = None;
    wait_until("it is refused", || {
        let asked = lab.cluster(&["replace", "a", "b", "--dry-run"]);
        plan = (asked.code == Some(0)).then_some(asked.stdout);
        plan.is_some()
    });
    let expected = "host b has replica 2 already\nhost a would lose replica 1\n";
    assert_eq!(plan.as_deref(), Some(expected));
    lab.done(&["down"]);
}

#[test]
fn a_removal_names_a_folder_that_the_inventory_no_longer_leads_to() {
    let lab = Lab::up(&["a", "b", "c"]);
    let (path, old) = ["lab.toml", "c"]
        .map(|name| lab.directory.path().join(name))
        .into();
    let inventory = std::fs::read_to_string(&path).expect("text");
    let new = lab.directory.path().join("other");
    std::fs::create_dir(&new).expect("made");
    std::fs::write(path, inventory.replace(text(&old), text(&new))).expect("written");
    let said = lab.done(&["remove", "c"]).stderr;
    assert!(said.contains(text(&old)), "{said}");
    lab.done(&["down"]);
}

#[test]
fn a_new_host_gets_the_list_of_revoked_keys() {
    let lab = Lab::up(&["a"]);
    let (path, line) = (lab.directory.path(), "ab".repeat(32));
    let own = path.join("lab.state/certificates/revoked.txt");
    std::fs::write(&own, &line).expect("written");
    lab.write(&["a", "b"]);
    lab.done(&["add", "b"]);
    let listed = std::fs::read_to_string(path.join("b/synod-lab/revoked.txt"));
    assert_eq!(listed.expect("it was copied"), line);
    std::fs::remove_file(own).expect("`down` leaves what it has not made");
    lab.done(&["down"]);
    assert!(!lab.has_files("b"));
}
