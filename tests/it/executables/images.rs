//! Images from archives, and from a stand-in for Docker.

use std::process::Command;

use super::{Place, assert_has};

/// Makes `all.tar`, as `docker save one:1 two:1` does. The layer has this machine's shell.
pub const SAVE: &str = r#"
tar -chzf layer /bin/sh /bin/sleep $(ldd /bin/sh /bin/sleep | grep -o '/[^ ]*\.so[^ ]*' | sort -u)
for name in one two; do
    echo '{"config": {"Cmd": ["sleep", "999"], "Env": ["NAME='$name'"],
        "Healthcheck": {"Test": ["CMD-SHELL", "echo >/checked"], "Interval": 1000000000}}}' >$name
done
echo '[{"Config": "one", "RepoTags": ["one:1"], "Layers": ["layer"]}, {"Config": "two", "RepoTags": ["two:1"], "Layers": ["layer"]}]' >manifest.json
tar -cf all.tar manifest.json one two layer
chmod +x bin/*
"#;

pub const PODMAN: &str = r#"#!/bin/sh
echo "$*" >>calls
case $* in
    "image inspect one:1") ;;
    "save one:1") /bin/cat all.tar ;;
    *) exit 1 ;;
esac
"#;

#[cfg_attr(feature = "all-tests", test)]
fn an_image_comes_from_its_archive_or_from_the_tool_that_has_it() {
    let check = "checks: [{hosts: [one, two], command: [sh, -c, 'test $NAME = $HOSTNAME -a -e /checked']}]";
    let place =
        Place::new(&format!("name: s\ncompose: c.yaml\nimages: {{two: {{archive: all.tar}}}}\nfor: 1s\n{check}"))
            .with("c.yaml", "services: {one: {image: 'one:1'}, two: {image: 'library/two:1'}}")
            .with("bin/docker", "#!/bin/sh\nexit 1")
            .with("bin/podman", PODMAN);
    assert!(Command::new("sh").args(["-ec", SAVE]).current_dir(&place.0).output().unwrap().status.success());

    let run = |place: &Place, code| {
        let mut command = place.command("run s.yaml");
        command.env_remove("STORMGLASS_DOCKER").env("PATH", place.0.path().join("bin"));
        Place::ends(code, command)
    };
    run(&place, 0);
    assert_eq!(place.read("calls"), "image inspect one:1\nsave one:1\n");

    let place = place.with("c.yaml", "services: {one: {image: 'one:2'}, two: {build: .}}");
    assert_has(&run(&place, 2), &["docker pull --platform linux/amd64 one:2", "c.yaml build two`"]);
    assert!(!place.read("calls").contains("pull"));
}

#[cfg_attr(feature = "all-tests", test)]
fn an_image_is_saved_once_for_its_id_and_the_cache_keeps_its_limit() {
    let tool = PODMAN.replace("one:1\") ;;", "one:1\") echo '[{\"Id\": \"sha256:1\"}]' ;;");
    let place = Place::new("name: s\ncompose: c.yaml\nfor: 1s")
        .with("c.yaml", "services: {one: {image: 'one:1'}}")
        .with("bin/podman", &tool);
    let only_one = SAVE.replace(r#", {"Config": "two", "RepoTags": ["two:1"], "Layers": ["layer"]}"#, "");
    assert!(Command::new("sh").args(["-ec", &only_one]).current_dir(&place.0).output().unwrap().status.success());

    let saves_after_two_runs = |folder: &str, limit: &str| {
        for _ in 0..2 {
            let mut command = place.command("run s.yaml");
            command.env("STORMGLASS_DOCKER", "bin/podman").env("STORMGLASS_CACHE_MIB", limit);
            command.env("STORMGLASS_CACHE", place.0.path().join(folder));
            Place::ends(0, command);
        }
        place.read("calls").matches("save").count()
    };
    assert_eq!(saves_after_two_runs("roomy", "100"), 1);
    assert_eq!(saves_after_two_runs("tight", "1"), 1 + 2);
}

#[cfg_attr(feature = "all-tests", test)]
fn a_pinned_digest_runs_no_other_image() {
    let pinned = format!("one:1@sha256:{}", "a".repeat(64));
    let scenario = |key: &str| format!("name: s\ncompose: c.yaml\nfor: 1s\nimages: {{'{key}': {{archive: all.tar}}}}");
    let place = Place::new(&scenario("one")).with("c.yaml", &format!("services: {{one: {{image: '{pinned}'}}}}"));
    let place = place.with("bin/unused", "");
    assert!(Command::new("sh").args(["-ec", SAVE]).current_dir(&place.0).output().unwrap().status.success());

    assert_has(&place.exits(2, "run s.yaml"), &["sha256:aaaa"]);
    place.with("s.yaml", &scenario(&pinned)).exits(0, "run s.yaml");
}
