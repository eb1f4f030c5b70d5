//! What the simulator must do as Docker does. None of these tests needs Docker.

use std::process::Command;

use super::Place;
use super::containers::services;

/// Makes `image.tar`, whose one layer has two names for a file, in the image and below its volume.
const ARCHIVE: &str = r#"
mkdir -p files/srv files/data
for folder in srv data; do echo text >files/$folder/a; ln files/$folder/a files/$folder/b; done
tar -cf layer -C files srv data
echo '{"config": {"Volumes": {"/data": {}}, "StopSignal": "SIGRTMIN+3"}}' >config
echo '[{"Config": "config", "RepoTags": ["box:latest"], "Layers": ["layer"]}]' >manifest.json
tar -cf image.tar manifest.json config layer
"#;

fn with_archive(scenario: &str, compose: &str) -> Place {
    let images = "images: {box: {archive: image.tar, packages: [busybox], entrypoint: [sh, -ec]}}";
    let place = Place::new(&format!("name: s\ncompose: c.yaml\n{images}\nfor: 5s\n{scenario}")).with("c.yaml", compose);

    assert!(Command::new("sh").args(["-ec", ARCHIVE]).current_dir(&place.0).status().unwrap().success());
    place
}

#[cfg_attr(feature = "all-tests", test)]
fn each_case_of_the_table_prints_what_docker_has_printed() {
    let mut command = Command::new(".ci/docker/docker-cases");
    command.args(["--without-docker", "--jobs", "1", env!("CARGO_BIN_EXE_stormglass")]);

    Place::ends(0, command);
}

#[cfg_attr(feature = "all-tests", test)]
fn the_runner_takes_neither_silence_nor_a_failure_for_agreement() {
    for (command, output) in [("[echo]", ""), ("[missing]", "a"), ("[sh, -c, echo a; exit 1]", "a"), ("[echo, b]", "a")]
    {
        let compose = format!("services:\n  app: {{image: stormglass-box, command: {command}}}");
        let place =
            Place::new("").with("table", &format!("=== a\n--- compose.yaml\n{compose}\n--- output\n{output}\n"));

        let mut runner = Command::new(".ci/docker/docker-cases");
        runner.args(["--without-docker", env!("CARGO_BIN_EXE_stormglass")]).arg(place.0.path().join("table"));
        assert!(Place::ends(1, runner).contains("0 of 1 cases agree"), "{command}");
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn the_hard_links_of_an_image_are_one_file_also_in_a_lent_volume() {
    let compose = r#"
services:
  db: {image: box, command: [echo more >>/data/a; sleep 999]}
  app: {image: box, command: [sleep 999], volumes_from: [db]}
"#;
    let script = "test /srv/a -ef /srv/b; test $(stat -c %h /srv/a) = 2; grep more /data/b";
    let place = with_archive(&format!("checks: [{{hosts: [app], command: [sh, -exc, '{script}']}}]"), compose);

    // The runs of a range get their image from the process that has read it.
    place.exits(0, "run s.yaml");
    place.exits(0, "run s.yaml --seeds 0..2");
}

#[cfg_attr(feature = "all-tests", test)]
fn an_image_may_stop_on_a_real_time_signal() {
    let compose =
        "services: {app: {image: box, command: [trap 'touch /stopped; exit 0' 37; while sleep 0.1; do true; done]}}";
    let steps = "steps: [terminate: {target: app, for: 2s}]\nchecks: [{hosts: [app], command: [test, -e, /stopped]}]";

    with_archive(steps, compose).exits(0, "run s.yaml");
}

#[cfg_attr(feature = "all-tests", test)]
fn a_name_without_a_tag_saves_only_the_latest_image() {
    let tool = "#!/bin/sh\necho \"$*\" >>calls; test $1 = image\n";

    for (name, saved) in [("one", "one:latest"), ("host:5000/one", "host:5000/one:latest"), ("one:1", "one:1")] {
        let compose = format!("services: {{one: {{image: '{name}'}}}}");
        let place = Place::new("name: s\ncompose: c.yaml\nfor: 1s").with("c.yaml", &compose).with("bin/tool", tool);
        assert!(Command::new("chmod").args(["+x", "bin/tool"]).current_dir(&place.0).status().unwrap().success());

        let mut command = place.command("run s.yaml");
        command.env("STORMGLASS_DOCKER", "bin/tool");
        Place::ends(2, command);
        assert_eq!(place.read("calls"), format!("image inspect {name}\nsave {saved}\n"));
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn a_moment_may_spell_out_a_masked_value() {
    let compose = "services: {app: {image: box, command: [while sleep 1; do echo became primary; done], env_file: e}}";
    let steps = "steps: [moment: {says: became primary}, kill: {target: app, restart_after: 1s}]";
    let place = services(steps, compose).with("e", "MODE=primary");

    place.exits(0, "run s.yaml --trace trace");
    assert!(!place.read("trace").contains("primary"));
}
