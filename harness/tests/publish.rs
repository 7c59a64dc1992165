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

fn copy_result(name: &str, to: &Path) {
    let copied = Command::new("cp")
        .arg("-r")
        .args([&published().join(name), to])
        .status();
    assert!(copied.expect("there is cp").success());
}

fn replace(file: &Path, old: &str, new: &str) {
    let text = std::fs::read_to_string(file).expect("text");
    assert!(text.contains(old), "{}: no {old}", file.display());
    std::fs::write(file, text.replace(old, new)).expect("written");
}

/// What is said of a copy of a published result, in one file of which `old` has become `new`.
fn changed(file: &str, old: &str, new: &str) -> Finished {
    let folder = directory();
    let copy = folder.path().join("copy");
    copy_result("duration-3", &copy);
    replace(&copy.join(file), old, new);
    check(&copy)
}

/// Contents without pages. These are the names, commands and further lines of the results, and the first one is on the front page.
fn write_contents(folder: &Path, results: &[[&str; 3]]) {
    let mut text = "page = []\n".to_owned();
    for [name, command, more] in results {
        text += &format!("[[result]]\nname = \"{name}\"\ncommand = \"{command}\"\n{more}\n");
    }
    text += "[front]\nintroduction = \"\"\nfairness = []\n";
    for key in ["headline", "again", "calibration"] {
        text += &format!("{key} = \"{}\"\n", results[0][0]);
    }
    std::fs::write(folder.join("contents.toml"), text).expect("written");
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

#[test]
fn no_problem_of_a_run_or_of_its_calibration_is_overlooked() {
    let result = format!("{RUN}/result.json");
    let with_problem = |indent: &str, problem: &str| {
        let key = format!("\n{indent}\"problems\": [");
        changed(&result, &key, &format!("{key}\"{problem}\""))
    };
    let slow = with_problem("  ", "the rate was not held: by far");
    assert_eq!(slow.code, Some(0), "{}", slow.stdout);
    for (finished, expected) in [
        (with_problem("  ", "a read found nothing"), "found nothing"),
        (with_problem("      ", "busy"), "calibration failed: busy"),
        (
            changed("matrix.toml", "[\"synod\"]", "[\"synod\", \"raft-rs\"]"),
            "raft-rs has no runs",
        ),
    ] {
        assert_eq!(finished.code, Some(1), "{}", finished.stderr);
        assert!(finished.stdout.contains(expected), "{}", finished.stdout);
    }
}

#[test]
fn results_without_runs_have_rules_too() {
    for (name, file, old, new, expected) in [
        (
            "calibration",
            "calibration.json",
            "\"disk\"",
            "\"disc\"",
            "no whole calibration",
        ),
        (
            "chaos",
            "result.json",
            "\"calibration\"",
            "\"other\"",
            "without a calibration",
        ),
        (
            "trend",
            "trend.json",
            "\"notes\": [",
            "\"notes\": [\"other work took 1 core\",",
            "other work",
        ),
    ] {
        let folder = directory();
        let copy = folder.path().join("copy");
        copy_result(name, &copy);
        assert_eq!(check(&copy).code, Some(0), "{name}");
        replace(&copy.join(file), old, new);
        let said = check(&copy).stdout;
        assert!(said.contains(expected), "{name}: {said}");
    }
}

#[test]
fn a_result_of_another_commit_is_admitted_only_if_the_contents_name_that_commit() {
    let edition = directory();
    let [new, old] = ["new", "old"].map(|name| edition.path().join(name));
    copy_result("duration-3", &new);
    copy_result("default", &old);
    let result = old.join("result.json");
    replace(&result, "\"commit\": \"", "\"commit\": \"abc");
    let text = std::fs::read_to_string(&result).expect("text");
    let json: serde_json::Value = serde_json::from_str(&text).expect("json");
    let commit = json["machine"]["commit"].as_str().expect("a commit");
    let kept = format!("kept_from = \"{commit}\"");
    let expect = |[of_new, of_old]: [&str; 2], code: i32, words: &str| {
        let results = [["new", "synod run", of_new], ["old", "synod run", of_old]];
        write_contents(edition.path(), &results);
        let finished = check(edition.path());
        let said = finished.stdout + &finished.stderr;
        assert!(
            finished.code == Some(code) && said.contains(words),
            "{said}"
        );
    };
    expect(["", ""], 1, "several builds");
    expect(["", &kept], 0, "old is kept from abc");
    expect(["", "kept_from = \"def\""], 1, "was measured at abc");
    expect([&kept, &kept], 2, "on the front page");
    replace(&result, "\"lost\": 0", "\"lost\": 1");
    expect(["", &kept], 1, "were lost");
}

/// The build of a test is no release build, so what it measures is kept and refused.
#[test]
fn listed_commands_are_run_once_and_their_data_is_kept_without_paths() {
    let (_turn, clone) = (one_at_a_time(), directory());
    let folder = clone.path().join("results/published");
    std::fs::create_dir_all(&folder).expect("made");
    let results = [
        [
            "one",
            "synod run --seconds 1 --warmup 0 --outstanding 8",
            "",
        ],
        ["two", "synod run", "elsewhere = true"],
        ["three", "synod run", "kept_from = \"abc\""],
    ];
    write_contents(&folder, &results);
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
        assert!(!folder.join("two").exists() && !folder.join("three").exists());
        std::fs::read_to_string(folder.join("one/result.json")).expect("kept")
    };
    let first = measure();
    assert!(first.contains("unattributed_cpu_us_per_command"), "{first}");
    assert_eq!(measure(), first);
    replace(
        &folder.join("contents.toml"),
        "outstanding 8",
        "outstanding 9",
    );
    let mut again = synod();
    again.args(["publish", "measure"]).current_dir(clone.path());
    let said = again.output().expect("it starts").stderr;
    let said = String::from_utf8_lossy(&said);
    assert!(said.contains("the contents have changed since"), "{said}");
    let _other = synod_process::folder_lock::FolderLock::take(&folder, "test");
    let said = again.output().expect("it starts").stderr;
    assert!(String::from_utf8_lossy(&said).contains("at work"));
}

/// The runs of the published results that are not kept from an earlier edition.
fn runs_of_this_edition(contents: &str) -> usize {
    let contents: toml::Table = contents.parse().expect("TOML");
    let listed = contents["result"].as_array().expect("a list").iter();
    let own = listed.filter(|result| result.get("kept_from").is_none());
    let folders = own.map(|result| published().join(result["name"].as_str().expect("a name")));
    let found = Command::new("find")
        .args(folders)
        .args(["-name", "latency.hlog"])
        .output();
    let found = found.expect("there is find").stdout;
    String::from_utf8_lossy(&found).lines().count()
}

#[test]
fn the_site_needs_nothing_outside_its_folder() {
    let site = directory();
    let [from, to] = [published(), site.path().to_owned()].map(|it| it.display().to_string());
    let finished = run(&["publish", "site", &from, "--out", &to]);
    assert_eq!(finished.code, Some(0), "{}", finished.stderr);
    let trust = std::fs::read_to_string(site.path().join("trust.html")).expect("written");
    let contents = std::fs::read_to_string(published().join("contents.toml")).expect("text");
    assert_eq!(
        trust.contains("is kept from an earlier edition"),
        contents.contains("\nkept_from = ")
    );
    let front = std::fs::read_to_string(site.path().join("index.html")).expect("written");
    let runs = runs_of_this_edition(&contents);
    assert!(
        front.contains(&format!("Each of the {runs} runs")),
        "{runs}"
    );
    assert!(front.contains("a snapshot vouched for"));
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
            " --out results/measured-",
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
