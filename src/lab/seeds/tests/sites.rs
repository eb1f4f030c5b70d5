//! The sites of a small server, and the tries at them.

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use crate::base::Seed;
use crate::harness::sites::{Harm, Small, Survey, Terms, Try};
use crate::names::fs::{OpenOptions, read, rename, write};
use crate::names::io::{AsyncReadExt, AsyncWriteExt};
use crate::names::net::{TcpListener, TcpStream};
use crate::names::task::spawn;
use crate::names::time::sleep;
use crate::seeds::session::{Answer, Session};
use crate::seeds::steering::Listeners;
use crate::sim::Sim;
use crate::sim::enumerated::steps_of;
use crate::sim::step::{Planned, StepKind};

const LOAD: Duration = Duration::from_secs(10);

/// Logs each number, and replaces a snapshot after every fourth one. It goes on after any error.
async fn serve() -> io::Result<()> {
    let listener = TcpListener::bind("0.0.0.0:7000").await?;
    let _may_fail = write("/pid", "1").await;
    sleep(Duration::from_millis(1)).await;
    let _may_be_missing = read("/data.snapshot").await;

    loop {
        let (stream, _) = listener.accept().await?;
        let _is_retried = answer(stream).await;
    }
}

async fn answer(mut stream: TcpStream) -> io::Result<()> {
    let number = stream.read_u8().await?;
    let mut log = OpenOptions::new().create(true).append(true).open("/data.log").await?;
    log.write_all(&[number]).await?;
    log.flush().await?;
    log.sync_data().await?;

    if number % 4 == 3 {
        write(format!("/new-{number}"), [number]).await?;
        rename(format!("/new-{number}"), "/data.snapshot").await?;
    }
    stream.write_u8(number).await
}

async fn ask(server: &str) {
    for number in 0..40 {
        sleep(Duration::from_millis(200)).await;
        if let Ok(mut stream) = TcpStream::connect(server).await {
            let _may_be_lost = stream.write_u8(number).await;
        }
    }
}

/// Three servers, each of which asks the next.
fn ring(sim: &Sim) {
    for (name, next) in [("n1", "n2:7000"), ("n2", "n3:7000"), ("n3", "n1:7000")] {
        sim.host(name, move || async move {
            let _asks = spawn(ask(next));
            serve().await
        });
    }
    sim.client("client", ask("n1:7000"));
}

fn one_server(sim: &Sim) {
    sim.host("db", serve);
    sim.client("client", ask("db:7000"));
}

fn run(small: &Small, added_after: Option<Duration>) -> Answer {
    run_on(one_server, small, added_after)
}

/// With `added_after`, the faults are added at that time of the load. Without it, the plan has them from the start.
fn run_on(hosts: fn(&Sim), small: &Small, added_after: Option<Duration>) -> Answer {
    let simulate = || {
        let listeners = Listeners { has_report: false, gives_feedback: false, surveys: added_after.is_some() };
        let mut session = Session::start(Seed(1), None, listeners, |_| {});
        hosts(&session.sim);

        let steps = steps_of(small).unwrap();
        session.follow(if added_after.is_some() { &[] } else { &steps });
        session.survey_next_storm(StepKind::all().iter().map(|kind| kind.name.to_owned()).collect());
        session.sim.full_storm(LOAD);

        if let Some(time) = added_after {
            session.sim.run_for(time);
            session.add_faults(small, steps);
        }
        session.sim.run_for(LOAD - added_after.unwrap_or_default());
        session.finish().unwrap();
        session.conclude(None)
    };

    // A session needs a thread of its own.
    std::thread::scope(|scope| scope.spawn(simulate).join().unwrap())
}

fn survey(small: &Small) -> Survey {
    run(small, Some(Duration::ZERO)).take_survey().unwrap()
}

#[test]
fn calls_that_differ_only_in_numbers_share_a_site() {
    let calm = survey(&Small::Calm {});
    let texts = Vec::from_iter(calm.sites.iter().map(|site| site.text.as_str()));

    for site in [
        "db: disk write /data.log, after disk sync /data.log",
        "db: disk write /data.log, after disk rename /data.snapshot",
        "db: disk sync /data.log, after disk write /data.log",
        "db: disk rename /data.snapshot, after disk write /new-*",
        "client: message to db, below 8 bytes",
    ] {
        assert!(texts.contains(&site), "{site} is not among {texts:#?}");
    }
    assert!(texts.len() < 12, "{texts:#?}");
}

#[test]
fn every_fault_of_a_disk_acts_at_its_site_and_a_plan_gives_the_same_run() {
    let calm = survey(&Small::Calm {});
    let mut tried = 0;

    for site in calm.sites.iter().filter(|site| site.text.starts_with("db: disk") && !site.text.contains("/pid")) {
        for harm in site.harms(&calm.terms) {
            let small = Small::Try(site.try_with(harm, &calm.terms, Seed(1)).unwrap());
            let mut added = run(&small, Some(small.calm_for() / 2));
            let planned = run(&small, None);

            assert!(added.take_survey().unwrap().has_struck, "{harm} at {}", site.text);
            assert_eq!(added.steps(), planned.steps());
            assert_eq!(added.trace_hash, planned.trace_hash, "{harm} at {}", site.text);
            tried += 1;
        }
    }
    assert!(tried >= 25, "{tried}");
}

#[test]
fn a_recovery_has_sites_that_the_calm_run_lacks() {
    let calm = survey(&Small::Calm {});
    let rename = calm.sites.iter().find(|site| site.text.starts_with("db: disk rename")).unwrap();
    let first = rename.try_with(Harm::Kill, &calm.terms, Seed(1)).unwrap();

    let after_kill = survey(&Small::Try(Try { surveys: true, ..first.clone() }));
    let read = after_kill.sites.iter().find(|site| site.text.starts_with("db: disk read /data.snapshot")).unwrap();
    assert!(calm.sites.iter().all(|site| site.id != read.id));

    let second = read.try_with(Harm::ErrorOnce, &calm.terms, Seed(1)).unwrap();
    assert!(survey(&Small::Try(first.followed_by(&second).unwrap())).has_struck);
}

#[test]
fn a_site_gets_only_the_kinds_that_the_storm_has() {
    let calm = survey(&Small::Calm {});
    let terms = Terms { kinds: ["kill".to_owned()].into(), ..calm.terms };

    assert!(calm.sites.iter().flat_map(|site| site.harms(&terms)).all(|harm| harm == Harm::Kill));
}

#[test]
fn a_cut_from_peers_takes_each_link_to_a_server_and_none_to_a_client() {
    let calm = run_on(ring, &Small::Calm {}, Some(Duration::ZERO)).take_survey().unwrap();
    let cut_at = |text: &str| {
        let site = calm.sites.iter().find(|site| site.text.starts_with(text));
        let site = site.unwrap_or_else(|| panic!("{text} is not among {:#?}", calm.sites));
        site.try_with(Harm::CutFromPeers, &calm.terms, Seed(1))
    };
    assert_eq!(cut_at("client: message to n"), None);

    let small = Small::Try(cut_at("n: message to n").unwrap());
    let answer = run_on(ring, &small, Some(Duration::ZERO));
    let cuts = Vec::from_iter(answer.planned().iter().filter_map(Planned::act));

    assert_eq!(cuts.len(), 2, "{small}");
    let ends = BTreeSet::from_iter(cuts.iter().flat_map(|cut| cut.names()).map(String::as_str));
    assert_eq!(ends, ["n1", "n2", "n3"].into());
    assert_eq!(cuts[0].target, cuts[1].target);
    assert!(answer.results().iter().all(|result| result.has_acted), "{small}");
    assert_eq!(answer.trace_hash, run_on(ring, &small, None).trace_hash);
}
