//! `synod publish`: what is admitted, what is not, and the site.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::common::{Finished, directory, one_at_a_time, run, synod};

const RUN: &str = "runs/synod-quic-n3-128B-c1024-2";

fn published() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../results/published")
}

fn check(folder: &Path) -> Finished {
    run(&["publish", "check", folder.to_str().expect("utf-8")])
}

/// What is said of a copy of a published result, in one file of which `old` has become `new`.
fn changed(file: &str, old: &str, new: &str) -> Finished {
    let folder = directory();
    let copy = folder.path().join("copy");
    let copied = Command::new("cp")
        .arg("-r")
        .args([&published().join("duration-3"), &copy])
        .status();
    assert!(copied.expect("there is cp").success());
    let text = std::fs::read_to_string(copy.join(file)).expect("text");
    assert!(text.contains(old), "{file}: no {old}");
    std::fs::write(copy.join(file), text.replace(old, new)).expect("written");
    check(&copy)
}

#[test]
fn each_rule_refuses_a_result_that_breaks_it() {
    let refused = |file: &str, old: &str, new: &str, expected: &str| {
        let finished = changed(file, old, new);
        assert_eq!(finished.code, Some(1), "{new}: {}", finished.stderr);
        assert!(finished.stdout.contains(expected), "{}", finished.stdout);
    };
    let result = format!("{RUN}/result.json");
    let control = changed(&result, "release", "release");
    assert_eq!(control.code, Some(0), "{}", control.stdout);
    for (key, more, expected) in [
        (
            "\"commit\": \"",
            "dirty",
            "no release build of a clean commit",
        ),
        ("\"commit\": \"", "a", "several builds"),
        ("\"lost\": 0,", "\"hosts\": 5,", "not a Synod result"),
        ("\"calibration", "_of_others", "without a calibration"),
        ("\"throughput_per_s\": ", "9", "not those of its runs"),
        ("--out ", "/srv/alice/", "`/srv/alice/results"),
    ] {
        refused(&result, key, &format!("{key}{more}"), expected);
    }
    refused(&result, "\"lost\": 0", "\"lost\": 1", "were lost");
    refused(&result, "_wrong\": 0", "_wrong\": 1", "wrong answers");
    refused(&result, "release", "debug", "no release build");
    refused(
        &result,
        "\"other_cores\": 0",
        "\"other_cores\": 1",
        "other work took",
    );
    refused(
        "comparison.json",
        "synod sweep",
        "synod sweep --fast",
        "does not run in an empty clone",
    );
    refused("comparison.json", &format!("\"{RUN}\","), "", "leaves out");
    refused(
        "matrix.toml",
        "repeat = 3",
        "repeat = 4",
        "all that its matrix asks for",
    );
    assert_eq!(check(directory().path()).code, Some(2));
}

/// The build of a test is no release build, so what it measures is kept and refused.
#[test]
fn listed_commands_are_run_once_and_their_data_is_kept_without_paths() {
    let (_turn, clone) = (one_at_a_time(), directory());
    let folder = clone.path().join("results/published");
    std::fs::create_dir_all(&folder).expect("made");
    let contents = "page = []\n[[result]]\nname = \"one\"\ncommand = \"synod run --seconds 1 --warmup 0 --outstanding 8\"\n\
                    [[result]]\nname = \"two\"\ncommand = \"synod run\"\nelsewhere = true\n\
                    [front]\nintroduction = \"\"\nheadline = \"one\"\nagain = \"one\"\ncalibration = \"one\"\nfairness = []\n";
    std::fs::write(folder.join("contents.toml"), contents).expect("written");
    let measure = || {
        let ended = synod()
            .args(["publish", "measure"])
            .current_dir(clone.path())
            .output();
        let ended = ended.expect("it starts");
        let said = [ended.stdout, ended.stderr].map(|it| String::from_utf8_lossy(&it).into_owned());
        assert_eq!(ended.status.code(), Some(1), "{said:?}");
        assert!(said[0].contains("without a calibration"), "{said:?}");
        assert!(
            !said[0].contains("is a path") && !said[0].contains("no data"),
            "{said:?}"
        );
        assert!(said[1].contains("measure --only two"), "{said:?}");
        assert!(!folder.join("two").exists());
        std::fs::read_to_string(folder.join("one/result.json")).expect("kept")
    };
    let first = measure();
    assert!(first.contains("unattributed_cpu_us_per_command"), "{first}");
    assert_eq!(measure(), first);
}

#[test]
fn the_site_needs_nothing_outside_its_folder() {
    let site = directory();
    let [from, to] = [published(), site.path().to_owned()].map(|it| it.display().to_string());
    let finished = run(&["publish", "site", &from, "--out", &to]);
    assert_eq!(finished.code, Some(0), "{}", finished.stderr);
    let questions = [
        "throughput",
        "latency",
        "failover",
        "loss",
        "sizes",
        "growth",
        "reads",
        "efficiency",
    ];
    for name in questions.into_iter().chain(["index"]) {
        let page = std::fs::read_to_string(site.path().join(format!("{name}.html"))).expect(name);
        for part in [
            "<svg",
            "<code>synod sweep ",
            "/comparison.json\"",
            "/latency.hlog\"",
        ] {
            assert!(page.contains(part), "{name} lacks {part}");
        }
        assert!(
            !page.contains(" src=") && !page.contains("<script"),
            "{name}"
        );
        for link in page
            .split(" href=\"")
            .skip(1)
            .filter_map(|rest| rest.split('"').next())
        {
            assert!(
                link == "data:," || site.path().join(link).is_file(),
                "{name}: {link}"
            );
        }
    }
}
