//! The command line from outside: exit codes, what goes to which stream, and that a pipe sees no colours.

use std::io::Write;
use std::process::{Command, Output, Stdio};

use serde_json::Value;
use stormglass_cache_sim::oracle::Verdict;
use stormglass_cache_sim::outcome::Outcome;
use stormglass_lab::world::engine::EngineKind;

/// The built program.
pub fn program() -> Command {
    #[expect(clippy::disallowed_methods, reason = "a test of the built program starts it")]
    Command::new(env!("CARGO_BIN_EXE_stormglass"))
}

/// What it does with these arguments.
pub fn stormglass(args: &[&str]) -> Output {
    program().args(args).output().expect("the program starts")
}

/// What it wrote.
pub fn text(bytes: &[u8]) -> String {
    String::from_utf8(bytes.to_vec()).expect("UTF-8")
}

#[test]
fn bad_input_exits_with_2_and_says_where() {
    for args in [
        &["run", "scenarios/none.yaml"][..],
        &["run", "src"],
        &["run", "scenarios/storms", "--trace", "target/x"],
        &["check", "src"],
        &["hunt", "--shard", "0/4"],
        &["merge", "src"],
        &["explain", "scenarios/none.yaml"],
        &["run", "Cargo.toml"],
        &["run", "/dev/zero"],
        &["run", "scenarios/manifests/goosefs/runtime.yaml"],
        &["check", "scenarios/none.yaml"],
        &["run", "scenarios/goosefs-leader-crash.yaml", "--seeds", "5..5"],
        &["run", "scenarios/goosefs-leader-crash.yaml", "--seed", "x"],
        &["run", "scenarios/goosefs-leader-crash.yaml", "--trace", "/nowhere/trace"],
        &["list", "nowhere"],
        &["storm"],
        &[],
    ] {
        let output = stormglass(args);
        assert_eq!(output.status.code(), Some(2), "{args:?}");
        assert!(output.stdout.is_empty() && !output.stderr.is_empty(), "{args:?}");
        assert!(!output.stderr.contains(&0x1b), "{args:?}: colours in a pipe");
    }
    let output = stormglass(&["run", "scenarios/manifests/goosefs/runtime.yaml"]);
    assert!(
        text(&output.stderr).contains(" --> scenarios/manifests/goosefs/runtime.yaml:1:1\n"),
        "{}",
        text(&output.stderr)
    );
}

#[test]
fn json_is_one_outcome_and_the_exit_code_is_its_verdict_s() {
    let output = stormglass(&["run", "goosefs-leader-crash", "--seed", "0x7", "--format", "json", "--quiet"]);
    let outcome: Outcome = serde_json::from_slice(&output.stdout).expect("an outcome");
    assert_eq!((outcome.seed.0, outcome.scenario.as_str()), (7, "goosefs-leader-crash"));
    assert_eq!(output.status.code(), Some(i32::from(outcome.verdict.exit_code())));
    assert_eq!(text(&output.stdout).lines().count(), 1);
    assert_eq!(text(&output.stderr), "");
}

#[cfg_attr(feature = "all-tests", test)]
#[expect(clippy::disallowed_methods, reason = "a test looks at what the program wrote")]
fn several_scenarios_are_told_in_their_order_and_a_page_shows_one() {
    let dir = tempfile::tempdir().expect("a folder");
    let plain = ["scenarios/goosefs-cold-start.yaml", "scenarios/goosefs-leader-crash.yaml"];
    let output = stormglass(&["run", plain[1], plain[0], "--seed", "3", "--format", "json", "--quiet"]);
    let told: Vec<Value> = text(&output.stdout).lines().map(|line| serde_json::from_str(line).expect("JSON")).collect();
    let paths: Vec<&str> = told.iter().filter_map(|one| one["path"].as_str()).collect();
    assert_eq!((paths, output.status.code()), (vec![plain[1], plain[0]], Some(0)));
    assert!(told[0]["reproduce"].as_str().is_some_and(|command| command.ends_with("--seed 3")), "{}", told[0]);

    let page = dir.path().join("a/page.html");
    let shown = page.to_str().expect("a path");
    let output = stormglass(&["run", plain[0], "--report", shown, "--quiet"]);
    let text = std::fs::read_to_string(&page).expect("a page");
    assert!(output.status.code() == Some(0) && text.contains("hbase-master-0"), "{output:?}");
    std::fs::write(&page, "somebody's text").expect("written");
    let refused = stormglass(&["run", plain[0], "--report", shown, "--quiet"]);
    assert_eq!(
        (refused.status.code(), std::fs::read(&page).expect("it is there")),
        (Some(2), b"somebody's text".into())
    );
}

#[test]
fn the_last_line_of_a_report_is_the_trace_hash() {
    for quiet in [&[][..], &["--quiet"]] {
        let output = stormglass(&[&["run", "goosefs-leader-crash", "--seed", "7"], quiet].concat());
        let report = text(&output.stdout);
        let hash = report.lines().last().and_then(|line| line.strip_prefix("trace "));
        assert!(hash.is_some_and(|hash| hash.len() == 32), "{report}");
        assert!(!report.contains('\x1b'), "colours in a pipe");
        let declared = output.status.code() == Some(i32::from(Verdict::Pass.exit_code()));
        assert_eq!(report.contains("\nreproduce: "), !declared, "{report}");
    }
}

#[test]
fn every_scenario_in_the_folder_is_listed_and_sound() {
    let output = stormglass(&["list"]);
    assert_eq!(output.status.code(), Some(0), "{}", text(&output.stdout));
    for name in ["goosefs-leader-crash", "goosefs-cold-start", "planted/planted-standby-reads"] {
        assert!(text(&output.stdout).contains(&format!("scenarios/{name}.yaml\n")), "{name}");
    }
    assert!(!text(&output.stdout).contains("manifests"));
}

#[test]
fn the_manual_has_the_table_of_engines() {
    let table = stormglass_cache_sim::report::engines::capabilities();
    let output = stormglass(&["engines"]);
    assert!(text(&output.stdout).starts_with(&table));
    let (manual, (table, _remarks)) =
        (include_str!("../../docs/explanation/engines.md"), table.split_once("\n\n").unwrap());
    assert!(
        manual.contains(&format!("```text\n{table}\n```\n")),
        "paste this into docs/explanation/engines.md:\n{table}"
    );
}

#[test]
fn an_engine_that_is_not_built_is_refused_with_what_to_do() {
    for kind in EngineKind::ALL.into_iter().filter(|kind| kind.available().is_err()) {
        for command in [&["run"][..], &["check"], &["compare", "--engines"]] {
            let option = if command.len() == 1 { "--engine" } else { "--seeds=0..1" };
            let last = if command.len() == 1 { vec![option, kind.name()] } else { vec![kind.name(), option] };
            let output = stormglass(&[&[command[0], "goosefs-leader-crash"], &command[1..], &last].concat());
            assert_eq!(output.status.code(), Some(2), "{command:?}");
            assert!(text(&output.stderr).contains(&kind.available().unwrap_err().to_string()), "{command:?}");
        }
    }
    assert_eq!(stormglass(&["run", "goosefs-leader-crash", "--engine", "tokio"]).status.code(), Some(2));
}

#[test]
fn what_a_scenario_says_is_shown_and_never_obeyed() {
    let (from, until) = ("about: >-\n", "\nnodes:");
    let scenario = include_str!("../../scenarios/goosefs-leader-crash.yaml");
    let begin = scenario.find(from).expect(from);
    let about = &scenario[begin..scenario.find(until).expect(until)];
    variant("obeyed", &[(about, "about: \"\\e[2J\\u009b2Jgone\"\n")]);
    let output = stormglass(&["list", env!("CARGO_TARGET_TMPDIR")]);
    let listed = text(&output.stdout);
    assert!(listed.contains("obeyed.yaml\n    \\u{1b}[2J\\u{9b}2Jgone\n"), "{listed}");
}

#[test]
fn the_schema_command_prints_the_stored_schema() {
    let output = stormglass(&["schema"]);
    assert_eq!(text(&output.stdout), include_str!("../../scenarios/schema.json"));
    let job = text(&stormglass(&["schema", "job"]).stdout);
    assert!(job.contains("Job.spec.completionMode") && job.contains("refused unless NonIndexed: "), "{job}");
    assert_eq!(stormglass(&["schema", "Lease"]).status.code(), Some(2));
}

#[cfg(target_os = "linux")]
#[cfg_attr(feature = "all-tests", test)]
fn output_that_cannot_be_written_is_an_error_of_its_own() {
    let full = || {
        #[expect(clippy::disallowed_types, reason = "a device that is always full")]
        std::fs::File::options().write(true).open("/dev/full").expect("Linux has it")
    };
    for args in [
        &["--help"][..],
        &["--version"],
        &["schema"],
        &["engines"],
        &["engines", "--format", "json"],
        &["list"],
        &["run", "goosefs-leader-crash", "--seed", "7", "--quiet"],
        &["run", "goosefs-leader-crash", "--seeds", "7..8", "--quiet", "--format", "json"],
        &["shell", "goosefs-leader-crash", "--quiet"],
    ] {
        let output = program().args(args).stdin(Stdio::null()).stdout(full()).output().expect("the program starts");
        assert_eq!(output.status.code(), Some(19), "{args:?}: {}", text(&output.stderr));
        assert_eq!(text(&output.stderr).matches("error: cannot write to standard output").count(), 1, "{args:?}");
    }
    let output = stormglass(&["run", "goosefs-leader-crash", "--seed", "7", "--trace", "/dev/full", "--quiet"]);
    assert_eq!(output.status.code(), Some(19));
    assert!(text(&output.stderr).contains("error: cannot write to /dev/full"), "{}", text(&output.stderr));
    assert!(text(&output.stdout).contains("goosefs-leader-crash, seed 7: "), "the verdict is told all the same");
}

#[test]
fn a_reader_that_had_enough_is_no_error() {
    let mut child = program().arg("list").stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("it starts");
    drop(child.stdout.take());
    let output = child.wait_with_output().expect("it ends");
    assert_eq!((output.status.code(), text(&output.stderr)), (Some(0), String::new()));
}

/// The scenario of a killed leader as a file of its own, with some text replaced.
pub fn variant(name: &str, replaced: &[(&str, &str)]) -> String {
    let folder = env!("CARGO_TARGET_TMPDIR");
    let mut text = include_str!("../../scenarios/goosefs-leader-crash.yaml").replace("manifests/goosefs/", "");
    for (old, new) in [("name: goosefs-leader-crash", &*format!("name: {name}"))].iter().chain(replaced) {
        assert!(text.contains(old), "{old}");
        text = text.replace(old, new);
    }
    let write = |name: &str, text: &str| {
        // The runs of other tests read the manifests meanwhile, and must never see half a file.
        let mut file = tempfile::NamedTempFile::new_in(folder).expect("a folder for tests");
        file.write_all(text.as_bytes()).expect("room for a scenario");
        file.persist(format!("{folder}/{name}.yaml")).expect("a rename within the folder");
    };
    write("dataset", include_str!("../../scenarios/manifests/goosefs/dataset.yaml"));
    write("runtime", include_str!("../../scenarios/manifests/goosefs/runtime.yaml"));
    write(name, &text);
    format!("{folder}/{name}.yaml")
}

/// Types lines into `stormglass shell`.
pub fn typed(args: &[&str], lines: &[&str]) -> Output {
    let mut child = program()
        .arg("shell")
        .args(args)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the program starts");
    let text: String = lines.iter().map(|line| format!("{line}\n")).collect();
    child.stdin.take().expect("a pipe").write_all(text.as_bytes()).expect("it reads");
    child.wait_with_output().expect("it ends")
}

#[cfg_attr(feature = "all-tests", test)]
fn a_session_at_the_prompt_is_judged_and_saved_as_a_scenario() {
    let saved = format!("{}/a-session.yaml", env!("CARGO_TARGET_TMPDIR"));
    #[expect(clippy::disallowed_methods, reason = "left by an earlier test")]
    let _ = std::fs::remove_file(&saved);
    let save = format!("save {saved}");
    let lines = [
        "# a first look",
        "kubectl get pod",
        "run 10s",
        "fault kill: nowhere",
        "kill leader",
        "until leader: changed",
        "kubectl get pod -w",
        "nonsense",
        "echo \x1b[2Jgone",
        "trace 3",
        "goosefs fs masterInfo",
        "run 30s",
        &save,
        &save,
        "history",
        "fault ki\t",
        "quit",
        "run 10s",
    ];
    let output = typed(&["goosefs-on-kubernetes", "--seed", "3"], &lines);
    let (out, err) = (text(&output.stdout), text(&output.stderr));
    assert_eq!(output.status.code(), Some(0), "{out}\n{err}");
    for part in [
        "hbase-master-0",
        " 10.000 s passed, ",
        "kill leader on hbase-master-",
        " condition met after ",
        "current leader master: hbase-master-",
        "a-session.yaml: ",
        "    2  kubectl get pod\n",
        "fault kill: \n",
        "for longer type `timeout 5m kubectl get pod -w`",
        "\\u{1b}[2Jgone\n",
        "goosefs-on-kubernetes, seed 3: pass\n",
    ] {
        assert!(out.contains(part), "{part}\n{out}\n{err}");
    }
    assert!(!out.contains("stormglass [") && !out.contains('\x1b'), "no prompt on a pipe: {out}");
    assert_eq!(err.matches("error: ").count(), 2, "{err}");
    assert!(err.contains("nowhere") && err.contains("nonsense"), "{err}");
    let again = stormglass(&["run", &saved, "--seed", "3", "--quiet"]);
    assert_eq!(again.status.code(), Some(0), "{}{}", text(&again.stdout), text(&again.stderr));
    // Waits and commands at the same times: not only the same story, the same run.
    assert_eq!(text(&again.stdout).lines().last(), out.lines().last());
    #[expect(clippy::disallowed_methods, reason = "a file of the program")]
    let mode = std::os::unix::fs::PermissionsExt::mode(&std::fs::metadata(&saved).unwrap().permissions());
    assert_eq!(mode & 0o777, 0o600, "a session may hold credentials");
}

#[test]
fn a_session_that_misses_what_it_asked_for_exits_as_a_run_does() {
    let lines =
        ["step 5", "fault kill: leader", "until live_workers: 0, within: 2s", "save Cargo.toml", "kubectl get pod"];
    let output = typed(&["goosefs-leader-crash", "--seed", "5", "--quiet"], &lines);
    let (out, err) = (text(&output.stdout), text(&output.stderr));
    assert_eq!(output.status.code(), Some(i32::from(Verdict::LivenessViolation.exit_code())), "{out}\n{err}");
    assert!(out.contains(" condition not met after 2.000 s\n") && out.contains(" events\n"), "{out}");
    assert!(err.contains("Cargo.toml already exists") && err.contains("kubectl without Kubernetes"), "{err}");
    shows_again(&out, output.status.code());
    assert_eq!(typed(&["none"], &[]).status.code(), Some(2));
}

/// Runs what `reproduce:` names, which must end the same, and gives its path.
fn shows_again(report: &str, code: Option<i32>) -> String {
    let line = report.lines().find_map(|line| line.strip_prefix("reproduce: ")).expect(report);
    let args: Vec<&str> = line.split(' ').skip(1).collect();
    let again = stormglass(&[&args[..], &["--quiet"]].concat());
    assert_eq!(again.status.code(), code, "{line}: {}{}", text(&again.stdout), text(&again.stderr));
    args[1].to_owned()
}

#[test]
fn a_session_that_reached_its_limit_can_be_saved_and_ends_so_again() {
    let short = variant("short", &[("steps:\n", "limits: {time: 80s}\nsteps:\n")]);
    let saved = format!("{}/to-the-end.yaml", env!("CARGO_TARGET_TMPDIR"));
    #[expect(clippy::disallowed_methods, reason = "left by an earlier test")]
    let _ = std::fs::remove_file(&saved);
    let save = format!("save {saved}");
    let lines = ["run 10s", &save, "run 1h", "goosefs fs masterInfo", "trace 1", &save, "quit"];
    let output = typed(&[&short, "--quiet"], &lines);
    let (out, err) = (text(&output.stdout), text(&output.stderr));
    assert_eq!(output.status.code(), Some(i32::from(Verdict::OverBudget.exit_code())), "{out}\n{err}");
    assert!(err.contains("error: over budget: simulated time of 1m20s\n"), "{err}");
    assert_eq!(shows_again(&out, output.status.code()), saved);
}

#[test]
fn a_cluster_that_did_not_form_can_be_looked_at() {
    let far = variant("far-apart", &[("parameters:\n", "links: [{latency: {const: 100s}}]\nparameters:\n")]);
    let output = typed(&[&far, "--quiet"], &["run 1s", "expect leader: present", "quit"]);
    let (out, err) = (text(&output.stdout), text(&output.stderr));
    assert!(err.contains("the cluster did not form") && out.contains(" 1.000 s passed, "), "{out}\n{err}");
    assert!(out.contains(" condition not met "), "{out}");
    assert_eq!(shows_again(&out, output.status.code()), far);
}

#[test]
fn a_file_that_cannot_be_saved_is_an_error_until_another_is() {
    let nowhere = "save /proc/mine.yaml";
    let output = typed(&["goosefs-leader-crash", "--quiet"], &["run 1s", nowhere]);
    assert_eq!(output.status.code(), Some(19), "{}", text(&output.stderr));
    let saved = format!("{}/elsewhere.yaml", env!("CARGO_TARGET_TMPDIR"));
    let save = format!("save {saved}");
    let write = |text: &str| {
        #[expect(clippy::disallowed_methods, reason = "somebody else's file")]
        std::fs::write(&saved, text).expect("a folder for tests");
    };
    write("mine");
    let output = typed(&["goosefs-leader-crash", "--quiet"], &["run 1s", nowhere, &save]);
    assert_eq!(output.status.code(), Some(19), "{}", text(&output.stderr));
    #[expect(clippy::disallowed_methods, reason = "what became of it")]
    let there = std::fs::read_to_string(&saved).expect("it stays");
    assert_eq!(there, "mine");
    #[expect(clippy::disallowed_methods, reason = "room for a file")]
    std::fs::remove_file(&saved).expect("it is there");
    let output = typed(&["goosefs-leader-crash", "--quiet"], &["run 1s", nowhere, &save]);
    assert_eq!(output.status.code(), Some(0), "{}{}", text(&output.stdout), text(&output.stderr));
}
