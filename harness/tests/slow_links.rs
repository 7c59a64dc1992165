//! Whole experiments on links and interfaces that are narrow or long.

use serde_json::Value;

use crate::clusters::clean_on_network;
use crate::common::directory;

/// A clean run without an election on the network of this file, if the machine allows one. A busy machine may cause an election, but not in
/// three runs in a row.
fn calm_on(network: &str, flags: &str) -> Option<Value> {
    let folder = directory();
    let file = folder.path().join("network.toml");
    std::fs::write(&file, network).expect("written");
    let mut flags: Vec<&str> = flags.split(' ').collect();
    flags.extend(["--warmup", "0", "--network", file.to_str().expect("text")]);
    for _ in 0..3 {
        let result = clean_on_network(&flags)?;
        if result["elections"] == 0 {
            return Some(result);
        }
    }
    panic!("the leader has changed in every run");
}

#[test]
fn packets_wait_for_links_that_become_narrow() {
    let mut flags = vec!["--seconds", "2", "--warmup", "1", "--payload", "8192"];
    flags.extend(["--outstanding", "8", "--fault", "narrow all at 0s for 2s"]);
    let Some(result) = clean_on_network(&flags) else {
        return;
    };
    assert_eq!(result["faults"][0]["took_effect"], true);
    let waited = &result["link_report"]["lateness"]["delayed"];
    assert!(waited.as_u64() > Some(0), "{waited}");
}

/// Each command waits for more than a second, most of it in the client's own queue.
#[test]
fn clients_behind_a_narrow_link_send_each_command_once() {
    let flags = "--seconds 2 --payload 32000 --outstanding 40 --clients 40 --connections 1";
    if let Some(result) = calm_on("clients = { mbit_per_s = 10 }", flags) {
        assert_eq!(result["client_counters"]["resent"], 0);
    }
}

#[test]
fn the_replica_that_was_asked_for_leads_although_it_is_too_far_away_to_be_elected() {
    let network = "[links]\n1-3 = { delay_ms = 9 }\n2-3 = { delay_ms = 9 }";
    if let Some(result) = calm_on(network, "--seconds 1 --outstanding 4 --leader 3") {
        assert_eq!(result["replica_gauges"]["3"]["leading"], 1);
    }
}

#[test]
fn an_interface_has_one_rate_for_all_its_links_whether_they_are_impaired_or_not() {
    let network = "interface_mbit_per_s = 40\nlinks.1-2 = { delay_ms = 1 }";
    if let Some(result) = calm_on(
        network,
        "--seconds 2 --payload 10000 --outstanding 4 --leader 1",
    ) {
        // Two copies of 250 commands fill it. A busy machine does not widen it.
        let per_s = result["throughput_per_s"].as_f64().expect("a number");
        assert!(per_s < 375.0, "{per_s}");
    }
}

/// The second interface carries 5,000 of these commands a second. With a relay, one copy of each is enough.
#[test]
#[ignore = "needs a release build and a quiet machine; see CONTRIBUTING.md"]
fn a_second_interface_sets_the_pace_only_if_the_quorum_is_behind_it() {
    let [minority, quorum] = ["links.2-3", "links.1-2"].map(|other| {
        let slow = "{ delay_ms = 0.1 }";
        let network =
            format!("second_interface_mbit_per_s = 400\nlinks.1-3 = {slow}\n{other} = {slow}");
        let result = calm_on(&network, "--seconds 4 --payload 10000 --leader 1");
        result.expect("the machine allows hosts")["throughput_per_s"]
            .as_f64()
            .expect("a number")
    });
    assert!(
        quorum < 5_000.0 && minority > 2.0 * quorum,
        "{minority}, {quorum}"
    );
}

#[test]
#[ignore = "needs a release build and a quiet machine; see CONTRIBUTING.md"]
fn a_leader_stays_while_readers_fill_its_interface() {
    for (mbit_per_s, payload, clients) in [(1_000, 1_024, 1_000), (100, 128, 200)] {
        let flags = format!(
            "--seconds 6 --state-machine kv --reads 0.99 --outstanding 100000 --payload {payload} --clients {clients} --connections {clients}"
        );
        let result = calm_on(&format!("interface_mbit_per_s = {mbit_per_s}"), &flags);
        let counters = &result.expect("the machine allows hosts")["replica_counters"];
        assert!(counters["udp_sends_blocked"].as_u64() > Some(0));
        // When a route ends, the leader repeats what the relay has under way. Nothing else is sent twice.
        let [resent, relayed] = ["accepts_resent", "values_relayed"]
            .map(|name| counters[name].as_u64().expect("a counter"));
        assert!(resent <= relayed, "{resent}, {relayed}");
    }
}

#[test]
#[ignore = "needs a release build and a quiet machine; see CONTRIBUTING.md"]
fn relays_let_a_leader_choose_more_than_its_interface_carries_to_two_followers() {
    let [with, without] = ["", " --no-relays"].map(|off| {
        let flags = format!("--seconds 3 --payload 1024 --outstanding 256{off}");
        let result =
            calm_on("interface_mbit_per_s = 250", &flags).expect("the machine allows hosts");
        result["throughput_per_s"].as_f64().expect("a figure")
    });
    assert!(with > 1.5 * without, "{with}, {without}");
}
