//! Written steps in scenarios of executables: moments, and a storm after them.

use super::{LOG, Place};

/// The server writes a file, says so, and makes another one. The check wants both files or none.
fn with_steps(steps: &str) -> Place {
    let server = "[ -e /first ] || { sleep 1; echo data > /first; echo half done; : > /second; }; sleep 9999";
    let check = "[ -e /second ] || ! [ -e /first ] || { echo torn; exit 1; }";

    Place::new(&format!(
        "name: s\nimage: {{paths: [/bin/sh, /bin/sleep]}}\nservers: [{{hosts: [db], command: [sh, -c, '{server}']}}]\nfor: 5s\n\
         checks: [{{hosts: [db], command: [sh, -c, '{check}']}}]\nsteps: [{steps}]\n"
    ))
}

#[test]
fn a_fault_comes_right_at_a_log_line_or_a_disk_call() {
    let kill = "{kill: {target: db, restart_after: 1s}}";

    for steps in [
        format!("{{moment: {{says: half done, on: db, then: {kill}}}}}"),
        format!("{{moment: {{says: 'log * half done'}}}}, {kill}"),
        format!("{{moment: {{says: 'disk write *first', then: {kill}}}}}"),
    ] {
        assert!(with_steps(&steps).exits(10, "run s.yaml").contains("torn"), "{steps}");
    }

    // A moment earlier or later, the files agree.
    with_steps(&format!("{{wait: 900ms}}, {kill}")).exits(0, "run s.yaml");
    with_steps(&format!("{{moment: {{says: half done}}}}, {{wait: 100ms}}, {kill}")).exits(0, "run s.yaml");
}

#[test]
fn a_moment_that_never_comes_is_no_pass() {
    let told = with_steps("{moment: {says: elected, within: 2s}}, {kill: db}").exits(13, "run s.yaml");

    with_steps("{moment: {says: elected}}").exits(13, "hunt s.yaml --seeds 0..2");

    assert!(told.contains("the moment `elected` did not come within 2s"), "{told}");
}

#[test]
fn a_step_that_a_moment_delays_beyond_the_end_is_no_pass() {
    let steps = "{freeze: {target: db, for: 10ms}}, {moment: {says: half done}}, {wait: 4500ms}, {kill: db}";

    assert!(with_steps(steps).exits(13, "run s.yaml").contains("beyond the end of the faults"));
}

#[test]
fn a_storm_follows_the_steps_and_its_plan_has_both() {
    let scenario = LOG.replace(
        "storm: {only: [power_loss, freeze]}",
        "steps: [{kill: db}, {wait: 2s}, {restart: db}]\nstorm: {faults: [freeze, power_loss], for: 20s}",
    );
    let place = Place::new(&scenario);

    let first = place.exits(0, "run s.yaml --seed 3 --write-plan plan.yaml --quiet");
    let plan = place.read("plan.yaml");
    assert!(
        plan.contains("steps:\n  - kill: {target: db, restart_after: 2s}\n  - wait: 2s\n")
            && plan.matches("target: db").count() > 1,
        "{plan}"
    );
    assert_eq!(place.exits(0, "run plan.yaml --quiet"), first);
}

#[test]
fn the_schema_has_every_key_of_the_starter() {
    let place = Place::new(LOG);
    place.exits(0, "new db --executables");

    let schema: serde_json::Value = serde_json::from_str(&place.exits(0, "schema executables")).unwrap();
    assert_eq!(
        serde_json::from_str::<serde_json::Value>(&place.read("scenarios/executables.schema.json")).unwrap(),
        schema
    );

    let starter: serde_json::Value = serde_saphyr::from_str(&place.read("scenarios/db.yaml")).unwrap();
    for key in starter.as_object().unwrap().keys() {
        assert!(schema["properties"][key]["description"].is_string(), "{key}");
    }
    assert!(place.exits(2, "new db --executables").contains("already exists"));
}
