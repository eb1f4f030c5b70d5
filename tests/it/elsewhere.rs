//! The program where there is nothing else: the scenarios that come with it, and the one that it writes.

use std::path::PathBuf;
use std::process::Output;

use tempfile::TempDir;

use super::cli::program;

fn folder() -> TempDir {
    tempfile::tempdir().unwrap()
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8(bytes.to_vec()).unwrap()
}

fn stormglass(folder: &TempDir, args: &[&str]) -> Output {
    program().args(args).current_dir(folder.path()).output().unwrap()
}

#[cfg_attr(feature = "all-tests", test)]
fn scenarios_come_with_the_program() {
    let folder = folder();
    let run = stormglass(&folder, &["run", "goosefs-leader-crash", "--seed", "7", "--quiet"]);
    let here = program().args(["run", "goosefs-leader-crash", "--seed", "7", "--quiet"]).output().unwrap();
    assert_eq!((run.status.code(), text(&run.stdout)), (Some(0), text(&here.stdout)), "the same run as in a checkout");
    let list = stormglass(&folder, &["list"]);
    for name in ["a-first-scenario", "storms/goosefs-storm-on-kubernetes", "regress/"] {
        assert!(text(&list.stdout).contains(name), "{name}");
    }

    // Either hunt loads every storm. The short one runs only the last, and its harmless bug spares it the canaries.
    let whole = ["hunt", "--seeds", "0..1", "--quiet"];
    let short = ["hunt", "--seeds", "0..1", "--shard", "10/10", "--plant", "freed-by-deposed", "--quiet"];
    let storms = stormglass(&folder, if crate::wide::is_on() { &whole } else { &short });
    assert_eq!(storms.status.code(), Some(0), "{}", text(&storms.stderr));
}

#[test]
fn a_scenario_to_start_from_is_written_once_and_runs() {
    let folder = folder();
    assert_eq!(stormglass(&folder, &["new", "mine"]).status.code(), Some(0));
    let run = stormglass(&folder, &["run", "mine", "--quiet"]);
    assert_eq!(run.status.code(), Some(0), "{}", text(&run.stderr));
    let path: PathBuf = folder.path().join("scenarios/mine.yaml");
    #[expect(clippy::disallowed_methods, reason = "what a user would look at")]
    let read = || std::fs::read_to_string(&path).unwrap();
    let before = read();
    assert!(before.contains("name: mine\n") && !before.contains("a-first-scenario"), "{before}");
    let again = stormglass(&folder, &["new", "mine"]);
    assert_eq!(again.status.code(), Some(2));
    assert!(text(&again.stderr).contains("scenarios/mine.yaml already exists"));
    assert_eq!(read(), before);
    assert_eq!(stormglass(&folder, &["new", "../x"]).status.code(), Some(2));
}

#[test]
fn a_mistyped_name_gets_a_suggestion() {
    let folder = folder();
    for (typed, meant) in
        [("goosefs-leader-crsh", "did you mean `goosefs-leader-crash`?"), ("something", "`stormglass list` lists")]
    {
        let output = stormglass(&folder, &["run", typed]);
        assert_eq!(output.status.code(), Some(2));
        assert!(text(&output.stderr).contains(meant), "{}", text(&output.stderr));
    }
}

#[cfg_attr(feature = "all-tests", test)]
#[expect(clippy::disallowed_methods, reason = "a user's own file")]
fn a_loss_under_posix_is_run_again_on_ext4() {
    let folder = folder();
    std::os::unix::fs::symlink(std::fs::canonicalize("scenarios/manifests").unwrap(), folder.path().join("manifests"))
        .unwrap();

    let planted = std::fs::read_to_string("scenarios/planted/planted-ack-before-durable.yaml").unwrap();
    let undeclared: Vec<&str> = planted.lines().take_while(|line| !line.starts_with("verdict:")).collect();
    std::fs::write(
        folder.path().join("planted-ack-before-durable.yaml"),
        undeclared.join("\n").replace("../manifests", "manifests"),
    )
    .unwrap();

    let run =
        stormglass(&folder, &["run", "./planted-ack-before-durable.yaml", "--plant", "ack-before-durable", "--quiet"]);
    assert!(text(&run.stdout).contains("on ext4: it shows too"), "{run:?}");
}
