//! What a reader of a page sees: nothing hidden, nothing drawn that was not measured, nothing bad that looks good.

use std::path::Path;

use super::{check_markup, plots, stored, succeeded, text};
use crate::common::{directory, run};

/// A copy of a stored run whose `result.json` and `timeline.csv` are changed.
fn changed(
    name: &str,
    folder: &Path,
    result: impl Fn(&mut serde_json::Value),
    timeline: impl Fn(usize, u64) -> u64,
) {
    std::fs::create_dir(folder).expect("made");
    let from = stored(name);
    let read = |file: &str| std::fs::read_to_string(from.join(file)).expect("text");
    let mut json: serde_json::Value = serde_json::from_str(&read("result.json")).expect("JSON");
    result(&mut json);
    std::fs::write(folder.join("result.json"), json.to_string()).expect("written");
    std::fs::copy(from.join("latency.hlog"), folder.join("latency.hlog")).expect("copied");
    let rows = read("timeline.csv");
    let mut csv = String::new();
    for (index, row) in rows.lines().enumerate() {
        let mut fields: Vec<String> = row.split(',').map(str::to_owned).collect();
        if let Ok(count) = fields[1].parse() {
            fields[1] = timeline(index - 1, count).to_string();
        }
        csv.push_str(&(fields.join(",") + "\n"));
    }
    std::fs::write(folder.join("timeline.csv"), csv).expect("written");
}

fn page_of(folder: &Path) -> String {
    succeeded(run(&["report", text(folder)]));
    let page = std::fs::read_to_string(folder.join("report.html")).expect("written");
    check_markup(text(folder), &page);
    page
}

#[test]
fn whatever_speaks_against_a_run_can_not_be_missed() {
    type Change = fn(&mut serde_json::Value);
    const RED: &str = "<aside class=\"failed\">";
    let cases: [(&str, Change, &[&str], &[&str]); 5] = [
        (
            "sound",
            |_| {},
            &["all checks"],
            &[RED, "class=\"bad\"", "NOT DURABLE"],
        ),
        (
            "failed",
            |result| {
                result["ok"] = false.into();
                result["lost"] = 4_104.into();
                result["problems"] = serde_json::json!(["4104 <acknowledged> commands were lost"]);
            },
            &[
                RED,
                "This run failed",
                "4104 &lt;acknowledged&gt; commands were lost",
                "<div class=\"bad\"><dt>Wrong commands</dt><dd>4,104",
            ],
            &["all checks"],
        ),
        (
            "not durable",
            |result| result["durability"] = "none".into(),
            &[RED, "· NOT DURABLE", "Synod (quic, NOT DURABLE) over time"],
            &["· durable"],
        ),
        (
            "vouched",
            |result| {
                result["verification"]["from_slot"] = 16_000.into();
                result["verification"]["commands_vouched"] = 7_000_000.into();
            },
            &[
                "7,000,000 before them vouched for by a snapshot only",
                "of 118: 16,000 to 16,117",
            ],
            &[],
        ),
        (
            "never back",
            |result| {
                result["faults"][0]["fault"] = "kill leader at 3s".into();
                result["faults"][0]["gap_ms"] = 351.2.into();
            },
            &["kill leader at 3s: longest gap 351 ms, DID NOT RECOVER."],
            &[],
        ),
    ];
    let directory = directory();
    for (name, change, there, absent) in cases {
        let folder = directory.path().join(name);
        changed("kill", &folder, change, |_, count| count);
        let page = page_of(&folder);
        for part in there {
            assert!(page.contains(part), "{name} lacks {part}");
        }
        for part in absent {
            assert!(!page.contains(part), "{name} has {part}");
        }
    }
}

/// The lines of a colour in a drawing, each as its points.
fn lines(svg: &str, colour: &str) -> Vec<Vec<(i32, i32)>> {
    let of_colour = svg
        .split('<')
        .filter(|tag| tag.starts_with("polyline") && tag.contains(&format!("stroke=\"{colour}\"")));
    let points = of_colour.filter_map(|tag| tag.split("points=\"").nth(1)?.split('"').next());
    let number = |text: &str| text.parse().expect("a coordinate");
    points
        .map(|points| {
            let pairs = points
                .split_whitespace()
                .filter_map(|pair| pair.split_once(','));
            pairs.map(|(x, y)| (number(x), number(y))).collect()
        })
        .collect()
}

fn over_time(folder: &Path) -> String {
    let plots = plots(folder);
    let name = plots.iter().find(|name| name.contains("over-time"));
    let path = folder.join("plots").join(name.expect("a timeline"));
    std::fs::read_to_string(path).expect("text")
}

const SYNOD: &str = "#0B5FC0";
const P50: &str = "#00626B";

#[test]
fn a_row_of_another_machine_is_pointed_out() {
    const WARNING: &str = "another machine, disk or build";
    let directory = directory();
    let add = |name: &str, cpu: &str| {
        let change = |result: &mut serde_json::Value| {
            result["name"] = name.into();
            result["machine"]["cpu"] = cpu.into();
        };
        changed(name, &directory.path().join(name), change, |_, count| count);
        page_of(directory.path())
    };
    add("peak", "one processor");
    assert!(!add("lone", "one processor").contains(WARNING));
    assert!(add("open", "another processor").contains(WARNING));
}

#[test]
fn a_surge_is_drawn_to_its_top_and_named() {
    let directory = directory();
    let folder = directory.path().join("surge");
    let change = |result: &mut serde_json::Value| {
        result["faults"] = serde_json::json!([]);
        result["offer"] = serde_json::json!({
            "offered": 7_000, "admitted": 6_000, "refused": 1_000,
            "offered_per_s": 700_000.0, "goodput_per_s": 600_000.0, "busy_replies": 3,
        });
        result["surge"] = serde_json::json!({
            "surge": "5x@6s+2s", "goodput_per_s": 650_000.0, "goodput_before_per_s": 1.0,
            "p50_us": 1.0, "p99_us": 2_500.0, "max_us": 9.0, "normal_after_ms": 400,
        });
        result["generator"] = serde_json::json!({
            "busy_share": 0.4, "longest_pause_ms": 31.5, "pauses_ms": 80.0,
            "lateness_us": { "p50": 500.0, "p99": 1_700.0, "p999": 9_000.0, "max": 31_000.0 },
        });
    };
    let surge = |index: usize, _| match index {
        60..80 => 100_000 + index as u64 * 10_000,
        _ => 60_000,
    };
    changed("kill", &folder, change, surge);
    let page = page_of(&folder);
    for part in [
        "700 k/s",
        "6,000 admitted, 1,000 refused",
        "650 k/s",
        "back to normal within 400 ms",
        "Longest pause of the load process",
        "busy for 40 % of its one thread",
        "surge: 5 × the rate",
        "· surge 5x@6",
    ] {
        assert!(page.contains(part), "lacks {part}");
    }
    let svg = over_time(&folder);
    let line = lines(&svg, SYNOD).into_iter().max_by_key(Vec::len);
    let line = line.expect("the throughput");
    let top = line.iter().map(|(_, y)| *y).min();
    let highest: Vec<_> = line.iter().filter(|(_, y)| Some(*y) == top).collect();
    assert!(highest.len() <= 2, "a flat top: {highest:?}");
}

#[test]
fn latencies_are_not_drawn_over_a_gap() {
    let directory = directory();
    let name = "open-kill";
    let page = directory.path().join("report.html");
    succeeded(run(&["report", text(&stored(name)), "--out", text(&page)]));
    // One line before and one after its fault, and the sample of the legend.
    assert_eq!(lines(&over_time(directory.path()), P50).len(), 3);
}

#[test]
fn a_leak_shows_minute_by_minute() {
    let directory = directory();
    let folder = directory.path().join("leaking");
    let leak = |result: &mut serde_json::Value| {
        let minutes = result["minutes"].as_array_mut().expect("a list");
        for (minute, mebibytes) in minutes.iter_mut().zip(1u64..) {
            minute["replicas"][1]["memory_bytes"] = ((1_000 * mebibytes) << 20).into();
        }
    };
    changed("long-600", &folder, leak, |_, count| count);
    let caption = "The median is 3000 MiB in the first half and 8000 MiB in the second.";
    let page = page_of(&folder);
    assert!(page.contains(caption) && page.contains("memory by the minute"));
}

#[test]
fn memory_that_was_not_recorded_is_not_drawn() {
    let directory = directory();
    let folder = directory.path().join("unknown");
    let forget = |result: &mut serde_json::Value| {
        for minute in result["minutes"].as_array_mut().expect("a list") {
            for replica in minute["replicas"].as_array_mut().expect("a list") {
                replica["memory_bytes"] = 0.into();
            }
        }
    };
    changed("long-600", &folder, forget, |_, count| count);
    let page = page_of(&folder);
    assert!(page.contains("disk space by the minute") && !page.contains("memory by the minute"));
}

#[test]
fn ten_minutes_are_a_small_page() {
    let directory = directory();
    let page = directory.path().join("report.html");
    succeeded(run(&[
        "report",
        text(&stored("long-600")),
        "--out",
        text(&page),
    ]));
    let bytes = std::fs::metadata(&page).expect("written").len();
    assert!(bytes <= 500_000, "{bytes}");
    let svg = over_time(directory.path());
    assert!(!svg.contains("<circle"), "markers would be a smear");
    for colour in [SYNOD, P50] {
        let longest = lines(&svg, colour).iter().map(Vec::len).max();
        assert!(
            longest.is_some_and(|points| (200..=300).contains(&points)),
            "{longest:?}"
        );
    }
}
