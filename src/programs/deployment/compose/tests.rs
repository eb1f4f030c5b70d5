//! The forms of compose files. Words, numbers and variables are expected as `docker compose config` prints them.

use serde_json::{Value, json};

use super::{Options, load};
use crate::deployment::Deployment;

/// The files whose names begin with `compose` are the project's, in this order.
fn read(files: &[(&str, &str)]) -> Result<Deployment, String> {
    let scratch = tempfile::tempdir().unwrap();
    let folder = scratch.path().join("Shop");
    std::fs::create_dir_all(folder.join("sub")).unwrap();

    let mut options = Options::default();
    for (name, text) in files {
        std::fs::write(folder.join(name), text).unwrap();
        options.files.extend(name.starts_with("compose").then(|| folder.join(name)));
    }
    load(&options, [("SET", "outer"), ("EMPTY", "")].map(|(name, value)| (name.into(), value.into())).into())
}

/// A file whose service `a` has these keys from line 4 on.
fn with_keys(keys: &str) -> String {
    format!("services:\n  a:\n    image: i\n    {keys}\n  b: {{image: i}}\nvolumes: {{data: }}\nnetworks: {{back: }}\n")
}

fn first(files: &[(&str, &str)]) -> Value {
    let mut container = json!(read(files).unwrap().containers[0]);
    container["place"].take();
    container
}

fn service(keys: &str) -> Value {
    first(&[("compose.yaml", &with_keys(keys))])
}

#[test]
fn the_short_and_the_long_syntax_mean_the_same() {
    for (short, long) in [
        (r#"command: sh -c 'a "b"' c\ d "" e#f"#, r#"command: [sh, -c, 'a "b"', c d, '', e#f]"#),
        ("environment: [A=1=2, SET, B=, GONE]", "environment: {A: 1=2, SET: , B: '', GONE: null}"),
        (
            "environment: [A=1.1, B=true, C=8, D=yes, E=1.10]",
            "environment: {A: 1.10, B: True, C: 010, D: yes, E: '1.10'}",
        ),
        (r#"command: a "b\nc" $$(d e) 2>f && g"#, r#"command: [a, "b\nc", $$(d e)]"#),
        ("command: \"a\n    b\n    \"", "command: [\n    a, b\n    ]"),
        ("depends_on: [b]", "depends_on: {b: {condition: service_started}}"),
        ("networks: [back]", "networks: {back: {}}"),
        ("volumes: ['data:/d/:ro,z']", "volumes: [{type: volume, source: data, target: /d, read_only: true}]"),
        (
            "volumes: [/srv/a/../b:/d, /e]",
            "volumes: [{type: bind, source: /srv/b, target: /d}, {type: volume, target: /e}]",
        ),
        ("tmpfs: /run", "volumes: [{type: tmpfs, target: /run}]"),
        ("healthcheck: {test: a || b, interval: 1.5m}", "healthcheck: {test: [CMD-SHELL, a || b], interval: 1m30s}"),
        ("extra_hosts: ['h:10.1.1.1']", "extra_hosts: {h: 10.1.1.1}"),
        ("restart: on-failure:3", "deploy: {restart_policy: {condition: on-failure, max_attempts: 3}}"),
        ("scale: 2", "deploy: {replicas: '2'}"),
    ] {
        assert_eq!(service(short), service(long), "{short}");
        assert_ne!(service(short), service("x-nothing: 1"), "{short}");
    }
}

#[test]
fn anchors_and_the_marks_of_windows_change_nothing() {
    let text = "x-a: &a {image: i, user: a}\nx-b: &b {image: j, init: true}\nservices:\n  a:\n    user: own\n    <<: [*a, *b]\n    \
                command: |\n      one\n      two\n";
    let want = service("user: own\n    init: true\n    command: [one, two]");

    assert_eq!(first(&[("compose.yaml", text)]), want);
    assert_eq!(first(&[("compose.yaml", &format!("\u{feff}{}", text.replace('\n', "\r\n")))]), want);
}

#[test]
fn variables_are_interpolated() {
    for (written, want) in [
        ("$SET-${SET}x $$SET $ $1 ${GONE}", "outer-outerx $SET $ $1 "),
        ("${EMPTY:-a}|${EMPTY-a}|${GONE-${GONE:-$SET}}", "a||outer"),
        ("${EMPTY:+a}|${EMPTY+a}|${GONE+a}|${SET:?no}", "|a||outer"),
        ("${GONE:-{x}} ${COMPOSE_PROJECT_NAME}", "{x} shop"),
    ] {
        assert_eq!(service(&format!("command: ['{written}']"))["command"][0], want);
    }
}

#[test]
fn files_of_variables_have_quotes_comments_and_an_order() {
    let compose = with_keys("env_file: [one.env, {path: gone, required: false}]\n    environment: {E: $DOT $SET}");
    let one = "\u{feff}# note\r\nexport A = a#1 # note\r\nB='$A\\n' # note\nC=\"$A\\n\\\"\n\\$A\"\nSET\nD=\nE=lost";
    let found = first(&[("compose.yaml", &compose), ("one.env", one), (".env", "DOT=dot\nSET=lost")]);

    let want = json!({"A": "a#1", "B": "$A\\n", "C": "a#1\n\"\n$A", "SET": "outer", "D": "", "E": "dot outer"});
    assert_eq!(found["environment"], want);
}

#[test]
fn files_include_extend_and_override_each_other() {
    let files = [
        ("sub/base.yaml", "services: {base: {image: i, command: [old], env_file: own.env, user: u, volumes: [/a]}}"),
        ("sub/own.env", "A=1"),
        ("sub/more.yaml", "services: {b: {build: .}, c: {image: i, profiles: [debug]}}"),
        (
            "compose.yaml",
            "include: [sub/more.yaml]\nservices: {a: {extends: {file: sub/base.yaml, service: base}, environment: [B=2]}}",
        ),
        ("compose.test.yaml", "services: {a: {command: [new], user: !reset null, environment: {C: 3}, volumes: [/b]}}"),
    ];

    assert_eq!(first(&files), service("command: new\n    environment: [A=1, B=2, C=3]\n    volumes: [/a, /b]"));
    assert_eq!(Vec::from_iter(read(&files).unwrap().containers.iter().map(|own| &own.image)), ["i", "shop-b"]);
}

#[test]
fn a_key_that_does_not_act_is_listed_or_refused_with_its_line() {
    let warnings = read(&[("compose.yaml", &with_keys("logging: {}"))]).unwrap().warnings;
    assert_eq!(Vec::from_iter(warnings), ["compose.yaml: without effect: `logging` (line 4)"]);

    let bomb: String = (1..30).map(|level| format!(", &a{level} [*a{0}, *a{0}]", level - 1)).collect();
    for (keys, want) in [
        ("comand: x", ":4: the Compose Specification has no key `comand`"),
        ("image: j", ":4: `image` is set in line 3"),
        ("network_mode: host", ":4: this `network_mode`"),
        ("volumes_from: [c]", ":4: there is no service `c`"),
        ("volumes_from: ['container:b']", ":4: there is no container `b`"),
        ("volumes_from: ['b:z:ro']", ":4: expected `SERVICE`"),
        ("volumes: [/dev/sda:/d]", ":4: a container cannot mount a socket"),
        ("stop_signal: SIGRTMIN+31", ":4: `stop_signal` is a name"),
        ("volumes: [other:/d]", ":4: add `other`"),
        ("volumes: [/run/x.sock:/d]", ":4: a container cannot mount a socket"),
        ("user: ${GONE:?ask}", ":4: set the variable `GONE`"),
        ("env_file: gone", ":4: cannot read"),
        ("env_file: $SET", "/${SET}: "),
        ("extends: a", ":4: `extends` leads back"),
        ("depends_on: [a]", ":2: `depends_on` has a cycle"),
        (&format!("x-bomb: [&a0 {}{bomb}]", "x".repeat(9999)), ":4: the aliases expand"),
    ] {
        let error = read(&[("compose.yaml", &with_keys(keys))]).err().unwrap();
        assert!(error.contains(want), "{error}");
    }
}
