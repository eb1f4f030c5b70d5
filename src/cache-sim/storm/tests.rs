//! What holds of every plan, whatever the seed.

use std::collections::BTreeSet;
use std::time::Duration;

use super::*;
use crate::harness::inject::kinds::REGISTRY;
use crate::scenario::Storm;

const PLAIN: &str = include_str!("../../../scenarios/storms/goosefs-storm.yaml");
const KUBERNETES: &str = include_str!("../../../scenarios/storms/goosefs-storm-on-kubernetes.yaml");

#[expect(clippy::disallowed_methods, reason = "the storms name many transcripts")]
fn storm(name: &str, text: &str) -> Scenario {
    let read = |path: &str| match path.rsplit('/').next() {
        Some("dataset-with-two-mounts.yaml") => {
            Ok(include_bytes!("../../../scenarios/manifests/goosefs/dataset-with-two-mounts.yaml").to_vec())
        }
        Some(file) if file.ends_with(".txt") => std::fs::read(path).map_err(|error| error.to_string()),
        Some("web-1.yaml") => Ok(include_bytes!("../../../scenarios/manifests/web/web-1.yaml").to_vec()),
        Some("web-2.yaml") => Ok(include_bytes!("../../../scenarios/manifests/web/web-2.yaml").to_vec()),
        Some("tachyon-env-three-zookeepers.sh") => {
            Ok(include_bytes!("../../../scenarios/manifests/tachyon/tachyon-env-three-zookeepers.sh").to_vec())
        }
        _ => Ok(include_bytes!("../../../scenarios/manifests/goosefs/runtime-with-two-tiers.yaml").to_vec()),
    };
    load::parse(&format!("../../scenarios/storms/{name}.yaml"), text.into(), &read)
        .unwrap_or_else(|error| panic!("{error}"))
}

fn both() -> [Scenario; 2] {
    [storm("goosefs-storm", PLAIN), storm("goosefs-storm-on-kubernetes", KUBERNETES)]
}

fn planned(scenario: &Scenario, seed: u64) -> Scenario {
    let plan = plan(scenario, Seed(seed)).unwrap_or_else(|error| panic!("seed {seed}: {error}"));
    plan.expect("a storm")
}

/// When faults strike, since the first step.
fn strikes(plan: &Scenario, name: &str) -> Vec<(Duration, String)> {
    let mut now = Duration::ZERO;
    let mut struck = Vec::new();
    for step in &plan.spec.steps {
        match step {
            Step::Wait(span) => now += span.0,
            step => {
                struck.extend(step.fault().filter(|fault| fault.name() == name).map(|fault| (now, fault.to_string())))
            }
        }
    }
    struck
}

#[cfg_attr(feature = "all-tests", test)]
fn every_seed_makes_a_legal_plain_scenario_that_reads_back_the_same() {
    let seeds = if std::env::var_os("STORMGLASS_WIDE").is_some() { 150 } else { 20 };
    for scenario in both() {
        for seed in 0..seeds {
            let plan = planned(&scenario, seed);
            assert_eq!((plan.spec.storm.as_ref(), plan.spec.seed), (None, Some(Seed(seed))));
            assert_eq!(read(&scenario, &plan.spec).as_ref(), Ok(&plan));
            let waits =
                plan.spec.steps.iter().map(|step| if let Step::Wait(span) = step { span.0 } else { Duration::ZERO });
            let (lasted, said) = (waits.sum::<Duration>(), Storm::default().lasting.0);
            assert!([said, said * LONG.1].contains(&lasted), "seed {seed}: {lasted:?}");
            let commands = plan.spec.steps.iter().filter(|step| matches!(step, Step::Run(_))).count() as u32;
            assert!(
                plan.spec.limits.time.0 >= Limits::default().time.0 + Step::COMMAND_BOUND * commands,
                "seed {seed}"
            );
        }
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn storms_bring_every_fault_and_no_storm_all_of_them() {
    for scenario in both() {
        let kinds = |seed| {
            let plan = planned(&scenario, seed);
            plan.spec
                .steps
                .iter()
                .filter_map(Step::fault)
                .filter(|fault| !fault.is_remedy())
                .map(Fault::name)
                .collect::<BTreeSet<_>>()
        };
        let each: Vec<BTreeSet<&str>> = (0..100).map(kinds).collect();
        let all: BTreeSet<&str> = each.iter().flatten().copied().collect();
        let on_kubernetes =
            |name: &&str| matches!(*name, "delete_pod" | "out_of_memory" | "drain" | "taint" | "api_fails");
        let wanted = names().filter(|name| scenario.spec.kubernetes.is_some() || !on_kubernetes(name));
        // Neither has disks of the cloud.
        assert_eq!(all, wanted.filter(|name| *name != "attach_fails").collect());
        assert!(each.iter().all(|one| one.len() < all.len()));
    }
}

#[test]
fn a_storm_can_name_every_fault_of_the_registry() {
    for (mut scenario, kind) in
        both().into_iter().flat_map(|scenario| REGISTRY.iter().map(move |kind| (scenario.clone(), kind)))
    {
        scenario.spec.storm.as_mut().unwrap().faults = vec![kind.name.into()];
        assert!((0..10).any(|seed| !strikes(&planned(&scenario, seed), kind.name).is_empty()), "{}", kind.name);
    }
}

#[test]
fn a_kind_that_is_left_out_changes_none_of_the_others() {
    let [mut whole, _] = both();
    let possible = names().filter(|name| Fault::has_target(&whole, name)).map(String::from).collect();
    whole.spec.storm.as_mut().unwrap().faults = possible;
    let mut fewer = whole.clone();
    fewer.spec.storm.as_mut().unwrap().faults = vec!["kill".into()];
    // Failovers and windows bring kills also to a storm that did not draw this kind.
    let draws_kills = |seed: &u64| chance(Seed(*seed).fork(&whole.spec.name, 0), "swarm kill", 0).ratio(1, 3);
    let seeds: Vec<u64> = (0..60).filter(draws_kills).collect();
    assert!(seeds.len() > 5);
    for seed in seeds {
        let struck = |scenario| strikes(&planned(scenario, seed), "kill");
        let (among, alone) = (struck(&whole), struck(&fewer));
        assert_eq!(
            among.iter().map(|(_, fault)| fault).collect::<Vec<_>>(),
            alone.iter().map(|(_, f)| f).collect::<Vec<_>>()
        );
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn a_branch_keeps_the_steps_before_it_and_every_command() {
    let commands =
        |steps: &[Step]| steps.iter().filter(|step| matches!(step, Step::Run(_))).cloned().collect::<Vec<_>>();
    let before = |steps: &[Step], at: Duration| {
        let mut now = Duration::ZERO;
        let early = |step: &&Step| {
            now += if let Step::Wait(span) = step { span.0 } else { Duration::ZERO };
            now < at
        };
        steps.iter().take_while(early).cloned().collect::<Vec<_>>()
    };
    for (scenario, seed) in both().iter().flat_map(|scenario| (0..12).map(move |seed| (scenario, seed))) {
        let branch = Branch { at: Span::secs(1 + seed * 7), seed: Seed(seed), layers: 2, adds: false, trigger: None };
        let (parent, at) = (planned(scenario, seed).spec.steps, branch.at.0);
        let child = varied(scenario, Seed(seed), &[branch]).unwrap().unwrap().spec.steps;
        assert_eq!((before(&child, at), commands(&child)), (before(&parent, at), commands(&parent)), "seed {seed}");
        assert_ne!(child, parent);
    }
}

#[test]
fn kubernetes_gets_half_the_layers() {
    for (scenario, halved) in both().iter().zip([false, true]) {
        let steps = |layers| {
            let branch = Branch { at: Span::secs(0), seed: Seed(1), layers, adds: true, trigger: None };
            varied(scenario, Seed(1), &[branch]).unwrap().unwrap().spec.steps
        };
        assert_eq!(steps(4) == steps(5), halved);
        assert_ne!(steps(4), steps(6));
    }
}

#[test]
fn added_faults_double_the_time_limit_unless_the_file_sets_it() {
    let mut scenario = planned(&both()[0], 1);
    let branch = [Branch { at: Span::secs(1), seed: Seed(1), layers: 0, adds: true, trigger: None }];
    let default = Limits::default().time;
    for (written, limit) in [(default, Span(default.0 * 2)), (Span::secs(4000), Span::secs(4000))] {
        scenario.spec.limits.time = written;
        assert_eq!(varied(&scenario, Seed(1), &branch).unwrap().unwrap().spec.limits.time, limit);
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn half_of_the_storms_destroy_nothing_whatever_their_layers() {
    let [_, scenario] = both();
    let layers = [Branch { at: Span::secs(0), seed: Seed(1), layers: 6, adds: true, trigger: None }];
    let destroys = |seed: &u64| {
        let plan = varied(&scenario, Seed(*seed), &layers).unwrap().unwrap();
        ["bit_rot", "drain", "restore_volumes"].iter().any(|kind| !strikes(&plan, kind).is_empty())
    };

    assert!((5..=20).contains(&(0..40).filter(destroys).count()));
}

#[cfg_attr(feature = "all-tests", test)]
fn storms_operate_on_the_quorum() {
    for scenario in both() {
        let plans: String = (0..40).map(|seed| text(&planned(&scenario, seed).spec)).collect();
        for command in ["quorum remove", "quorum elect", "journal checkpoint", "fsadmin backup"] {
            assert!(plans.contains(command), "{command}");
        }
    }
}

#[test]
fn now_and_then_a_leader_is_cut_off_while_its_shared_journal_is_slow() {
    let mut scenario = storm("tachyon-storm", include_str!("../../../scenarios/storms/tachyon-storm.yaml"));
    let together = |scenario: &Scenario| {
        let pair =
            |steps: &[Step]| matches!(steps, [Step::Fault(Fault::StoreFails(_)), Step::Fault(Fault::Partition(_))]);
        (0..60).filter(|seed| planned(scenario, *seed).spec.steps.windows(2).any(pair)).count()
    };
    assert!((1..15).contains(&together(&scenario)));
    scenario.spec.storm = Some(Storm { faults: vec!["partition".into()], ..Storm::default() });
    assert_eq!(together(&scenario), 0);
}

#[cfg_attr(feature = "all-tests", test)]
fn what_people_type_in_a_session_keeps_its_order() {
    let [_, mut scenario] = both();
    let lines = ["kubectl get pod", "kubectl get dataset", "kubectl scale goosefsruntime hbase --replicas=3"]
        .map(|line| line.parse().unwrap());
    let sessions = vec![lines.to_vec()];
    scenario.spec.storm = Some(Storm { sessions, ..Storm::default() });
    let mut typed = 0;
    // Most seeds leave out a session that scales.
    for seed in 0..130 {
        let plan = planned(&scenario, seed).spec.steps;
        let runs = plan.iter().filter_map(|step| if let Step::Run(run) = step { Some(&run.command) } else { None });
        for (line, wanted) in runs.filter(|line| line.uses_kubectl()).zip(lines.iter().cycle()) {
            assert_eq!(line, wanted, "seed {seed}");
            typed += 1;
        }
    }
    assert!(typed > 100);
}

#[test]
fn a_fault_that_is_named_and_has_nothing_to_hit_is_refused() {
    let [_, scenario] = both();
    let storm = Some(Storm { faults: vec!["api_fails".into(), "attach_fails".into()], ..Storm::default() });
    let refused = read(&scenario, &Spec { storm, ..scenario.spec.clone() }).unwrap_err();
    assert_eq!(refused.0.len(), 1, "{refused}");
    assert!(refused.to_string().contains("no target for `attach_fails`"), "{refused}");
}

#[cfg_attr(feature = "all-tests", test)]
fn what_the_file_sets_is_not_drawn() {
    let text = format!("{PLAIN}parameters: {{raft: {{snapshot_every: 777}}}}\nworkload: {{clients: 4}}\n");
    let scenario = storm("goosefs-storm", &text);
    for seed in 0..50 {
        let spec = planned(&scenario, seed).spec;
        assert_eq!((spec.parameters.raft.snapshot_every, spec.workload.clients), (777, 4));
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn storms_combine_write_types_and_wait_only_for_events_of_their_own_cache() {
    for scenario in both() {
        let plans: String = (0..60).map(|seed| text(&planned(&scenario, seed).spec)).collect();
        for name in crate::scenario::features::WRITE_TYPES {
            assert!(plans.contains(&format!(": {name}")), "{name}");
        }
        for drawn in ["nth: ", "after: stage intent", "from_protocol", "around_faults", "shared_mounts: true"] {
            assert!(plans.contains(drawn), "{drawn}");
        }
        for kind in ["PodDisruptionBudget", "DataLoad", "DataBackup"] {
            assert_eq!(plans.contains(kind), scenario.spec.kubernetes.is_some(), "{kind}");
        }
        assert!(plans.contains("moment:") && !plans.contains("jindo") && !plans.contains("globalmount"));
    }
}

#[test]
fn no_flaky_api_comes_before_steps_that_expect_something() {
    let is_disturbed = |own_step: &str| {
        let scenario = storm("goosefs-storm-on-kubernetes", &format!("{KUBERNETES}\nsteps:\n  - {own_step}\n"));
        let settings = scenario.spec.storm.as_ref().unwrap();

        (0..12).any(|seed| {
            let steps = timing::steps(settings, &scenario, false, Seed(seed), &[]);
            let mut earlier = steps.iter().take_while(|step| **step != scenario.spec.steps[0]);
            earlier.any(|step| matches!(step, Step::Fault(fault) if fault.name() == "api_fails"))
        })
    };

    assert!(is_disturbed("run: kubectl get pods"));
    assert!(!is_disturbed("expect: {leader: present, within: 40s}"));
}
