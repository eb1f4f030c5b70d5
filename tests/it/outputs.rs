//! In every output format, users' text stays text and credentials are masked.
//!
//! The inputs are in `outputs/`. Every credential there contains `hush`, and every hostile name contains `<em>`.
#![expect(clippy::disallowed_methods, reason = "a test writes manifests, and reads what the program wrote")]

use std::fs;

use stormglass_cache::ufs::redact;

use crate::cli::{program, text};

#[cfg_attr(feature = "all-tests", test)]
fn no_format_shows_credentials_or_markup() {
    let dir = tempfile::tempdir().unwrap();
    let [cache, case, chaos] =
        ["cache", "case", "chaos"].map(|name| fs::read_to_string(format!("tests/it/outputs/{name}.yaml")).unwrap());
    for (name, content) in [
        ("bad-url.yaml", cache.replace("s3://", "s3://me:hush@")),
        ("bad-yaml.yaml", cache.replace("hush-secret-key", "hush: [")),
        ("bad-step.yaml", case.replace("fs mount --option", "fs mout --option")),
        ("checked.yaml", case.replace("tail: 0s", "tail: 0s, final_checks: [{files: [check.script]}]")),
        ("check.script", "=== mount\n$ alluxio fs mount --option fs.oss.accessKeySecret=hush-in-script /a b\n".into()),
        ("<em>cache.yaml", cache),
        ("<em>chaos.yaml", chaos),
        ("case.yaml", case),
    ] {
        fs::write(dir.path().join(name), content).unwrap();
    }
    let check = |what: &str, output: &str| {
        let is_markup = ["html", "junit", "markdown", ".md"].iter().any(|format| what.ends_with(format));
        for line in output.lines() {
            let is_code = what.ends_with(".md") && line.starts_with("    ");
            assert!(!line.contains("hush"), "{what} shows a credential: {line}");
            assert!(!is_markup || is_code || !line.contains("<em>"), "{what} has markup: {line}");
        }
    };
    let assess = |format| {
        format!(
            "assess <em>cache.yaml <em>chaos.yaml --only chaos --seeds 0..1 --for 1s --clients 1 --nodes 1 --format {format}"
        )
    };
    // Each command, and a text which shows that it got far enough.
    for (line, expected) in [
        ("run case.yaml --trace trace --failures failures", "fs.s3a.secret.key=******"),
        ("run case.yaml --trace perfetto --trace-format perfetto --format json", "aws.secretKey: ******"),
        ("run checked.yaml --trace checked", "check.script:2"),
        ("run case.yaml --format junit", "&lt;em&gt;"),
        ("run case.yaml --format markdown", "&lt;em&gt;"),
        ("run case.yaml --report planted.html --plant keys-in-log", "option aws.accessKeyId"),
        (&assess("json"), "<em>chaos"),
        // It contains the text format.
        (&assess("junit"), "&lt;em&gt;chaos"),
        (&assess("markdown"), "&lt;em&gt;chaos"),
        ("assess bad-url.yaml", "***@demo"),
        ("assess bad-yaml.yaml", "aws.secretKey: ***"),
        ("run bad-step.yaml", "unknown command"),
        #[cfg(target_os = "linux")]
        ("up --store ftp://me:hush@store/?sig=hush", "cannot mount"),
        ("fs mount --optoin=fs.s3a.secret.key=hush /a s3://b", "--optoin"),
    ] {
        let output = program().current_dir(&dir).args(line.split(' ')).output().unwrap();
        let (out, err) = (text(&output.stdout), text(&output.stderr));
        assert!(out.contains(expected) || err.contains(expected), "{line}:\n{out}{err}");
        assert!(line.contains("--plant") || !out.contains("SecretExposed"), "{line}:\n{out}");
        check(line, &out);
        check(&format!("{line}: standard error"), &err);
    }
    let (mut paths, mut pages) = (vec![dir.path().to_owned()], 0);
    while let Some(path) = paths.pop() {
        let name = path.to_str().unwrap();
        if path.is_dir() {
            paths.extend(fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().path()));
        } else if !name.ends_with(".yaml") && !name.ends_with(".script") || name.contains("/assessment/") {
            // The other files are the inputs, and their copies that replay a failure.
            check(name, &fs::read_to_string(&path).unwrap());
            pages += usize::from(name.ends_with(".html"));
        }
    }
    assert!(pages >= 3, "the pages of a run, a failure and an assessment");
}

#[test]
fn credentials_are_recognized_by_name() {
    for line in [
        "--option fs.s3a.access.key=hush --option=fs.gs.auth.client.secret=hush /é",
        "--option 'fs.swift.password=hush' --option fs.azure.sas.box.account=\"hush\"",
        r#"-p '{"options":{"juicefs-token":"hush","region":"é"}}'"#,
        "options: {AWS_SECRET_ACCESS_KEY: hush, fs.s3a.server-side-encryption.key: hush}",
        "redis://hush@host:6379/a@b https://host/?sig=hush",
        "kubectl taint node n1 key=value:NoSchedule",
        "fs.s3a.aws.credentials.provider=Simple secretName: mine http://host:80/a@b file:///a:b@c",
    ] {
        assert_eq!(redact::text(line), line.replace("hush", "******"));
    }
}
