//! The page that leads to all results of a folder, and the examples of `docs/results.md`, which read them with other programs.

use std::path::Path;
use std::process::Command;

use super::made_up::{self, Noise, Run};
use super::{check_markup, stored, succeeded, text};
use crate::common::{directory, run};

fn read(path: &Path) -> String {
    std::fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

#[test]
fn an_index_leads_to_every_result_and_makes_the_pages_that_are_missing() {
    let directory = directory();
    let results = directory.path();
    let compared = results.join("compared & kept");
    std::fs::create_dir(&compared).expect("made");
    made_up::comparison(&compared);
    // With nothing but a comparison in it, there are no runs to put on one page.
    let said = succeeded(run(&["report", text(results)]));
    assert!(said.contains("index.html (1 result)"), "{said}");
    assert!(!results.join("report.html").exists());

    Run::TYPICAL.write(&results.join("fast"), &mut Noise::new(1));
    let undurable = results.join("undurable");
    Run::TYPICAL.write(&undurable, &mut Noise::new(2));
    let result = undurable.join("result.json");
    let changed = read(&result).replace("\"sync\"", "\"replicated\"");
    std::fs::write(&result, changed).expect("written");
    let chaos = results.join("chaos");
    std::fs::create_dir(&chaos).expect("made");
    let earlier = stored("chaos").join("result.json");
    std::fs::copy(earlier, chaos.join("result.json")).expect("copied");
    let said = succeeded(run(&["report", text(results)]));
    assert!(said.contains("index.html (4 results)"), "{said}");
    assert!(said.contains("report.html"), "{said}");

    let page = read(&results.join("index.html"));
    check_markup("index.html", &page);
    for part in [
        "href=\"compared%20%26%20kept/report.html\"",
        "href=\"fast/report.html\"",
        "href=\"chaos/result.json\"",
        "REPLICATED, NOT DURABLE",
        "side by side",
        "Synod under faults",
    ] {
        assert!(page.contains(part), "the page lacks {part}");
    }
    for name in ["compared & kept", "fast", "undurable"] {
        check_markup(name, &read(&results.join(name).join("report.html")));
    }
    // What is not durable has a row of its own.
    let summary = read(&results.join("summary.csv"));
    let rows = summary.matches("throughput_per_s").count();
    assert_eq!(rows, 2, "{summary}");
}

/// The blocks of the page in this language.
fn examples(language: &str) -> Vec<String> {
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/results.md");
    let page = read(&page);
    let start = format!("```{language}\n");
    let blocks = page.split(&start).skip(1);
    let code = blocks.filter_map(|block| block.split("```").next());
    code.map(str::to_owned).collect()
}

#[test]
#[ignore = "needs python3 and gnuplot"]
fn the_examples_for_other_programs_work_as_they_stand() {
    let directory = directory();
    let results = directory.path().join("results");
    let mut noise = Noise::new(3);
    for (system, outstanding) in [
        ("synod", 64),
        ("synod", 1_024),
        ("raft-rs", 64),
        ("raft-rs", 1_024),
    ] {
        let run = Run {
            system,
            outstanding,
            throughput: f64::from(outstanding) * 500.0,
            ..Run::TYPICAL
        };
        let name = match (system, outstanding) {
            ("synod", 64) => "run-1".to_owned(),
            _ => format!("{system}-{outstanding}"),
        };
        run.write(&results.join(name), &mut noise);
    }
    succeeded(run(&["report", text(&results)]));
    let read_by = |program: &str, script: &str, flag: &str| {
        let mut command = Command::new(program);
        let finished = command
            .args([flag, script])
            .current_dir(directory.path())
            .output()
            .unwrap_or_else(|error| panic!("{program}: {error}"));
        let (said, complaint) = (finished.stdout, finished.stderr);
        let complaint = String::from_utf8_lossy(&complaint).into_owned();
        assert!(finished.status.success(), "{script}\n{complaint}");
        (String::from_utf8_lossy(&said).into_owned(), complaint)
    };
    let scripts = examples("python");
    assert!(scripts.len() >= 2);
    for script in scripts {
        assert_eq!(
            script.lines().count(),
            3,
            "three lines are enough:\n{script}"
        );
        let (said, _) = read_by("python3", &script, "-c");
        assert!(said.contains("synod") || said.contains("made-up"), "{said}");
    }
    let scripts = examples("gnuplot");
    assert!(scripts.len() >= 2);
    for script in scripts {
        // On its command line, gnuplot takes no line breaks.
        let script = format!("set terminal svg; {}", script.trim().replace('\n', "; "));
        let (drawn, complaint) = read_by("gnuplot", &script, "-e");
        assert!(drawn.contains("<path"), "{complaint}");
        assert!(!complaint.contains("warning"), "{complaint}");
    }
}

#[test]
fn a_comparison_with_an_unfinished_run_has_not_passed() {
    let directory = directory();
    let compared = directory.path().join("compared");
    std::fs::create_dir(&compared).expect("made");
    made_up::comparison(&compared);
    let file = compared.join("comparison.json");
    let mut json: serde_json::Value = serde_json::from_str(&read(&file)).expect("JSON");
    json["unfinished"] = serde_json::json!([{"run": "x", "why": "replica 2 crashed"}]);
    std::fs::write(&file, json.to_string()).expect("written");
    succeeded(run(&["report", text(directory.path())]));
    let index = read(&directory.path().join("index.html"));
    assert!(index.contains("1 run without a result"), "{index}");
}

#[test]
fn a_command_that_left_no_result_is_named_in_the_index() {
    let directory = directory();
    let results = directory.path();
    Run::TYPICAL.write(&results.join("good"), &mut Noise::new(1));
    std::fs::create_dir(results.join("crashed")).expect("made");
    std::fs::write(results.join("crashed/config.toml"), "").expect("written");
    succeeded(run(&["report", text(results)]));
    let index = read(&results.join("index.html"));
    assert!(index.contains("crashed") && !index.contains("All checks passed"));
}

#[test]
fn an_index_that_somebody_else_wrote_is_not_replaced() {
    let directory = directory();
    let results = directory.path();
    Run::TYPICAL.write(&results.join("fast"), &mut Noise::new(1));
    let index = results.join("index.html");
    std::fs::write(&index, "<h1>My results</h1>").expect("written");
    let refused = run(&["report", text(results)]);
    assert_eq!(read(&index), "<h1>My results</h1>");
    assert_eq!(refused.code, Some(2), "{}", refused.stderr);
    assert!(refused.complaint().contains("index.html"));
}
