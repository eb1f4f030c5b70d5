//! Each Rust name of `stormglass-lab` and `stormglass-guest` that the manual shows. Users rely on these names and on their types.
//!
//! A name that is removed or retyped breaks the build of this file. Other tests check what the names do. `rt::raft::Seam` needs a feature,
//! so `examples/openraft-log` names it.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use stormglass_guest::{self as guest, Executable, FileSystemKind, Guest, Image};
use stormglass_lab::history::{History, Map, Model, NoOrder, Queue, Register, Value};
use stormglass_lab::io::{AsyncReadExt, AsyncWriteExt};
use stormglass_lab::sim::{Fault, Kind};
use stormglass_lab::{self as lab, Seeds, Sim, always, reachable, sometimes};

use crate::SEC;

#[test]
fn the_settings_of_seeds() {
    let _: fn(std::ops::Range<u64>) -> Seeds = lab::seeds;
    let _: fn(std::ops::Range<u64>) -> Seeds = guest::seeds;
    let _: [fn(Seeds, Duration) -> Seeds; 3] = [Seeds::hunt_for, Seeds::timeout, Seeds::shrink_for];
    let _: [fn(Seeds, PathBuf) -> Seeds; 3] = [Seeds::corpus, Seeds::failures, Seeds::plans];
    let _: fn(Seeds, &str) -> Seeds = Seeds::known;
    let _: [fn(Seeds, &'static str) -> Seeds; 3] = [Seeds::corpus, Seeds::failures, Seeds::must_reach];
    let _: fn(Seeds) -> Seeds = Seeds::enumerate;
    let _: fn(Seeds, fn(&Sim)) -> Seeds = Seeds::boot;
}

#[test]
fn catch_takes_any_failure_and_catch_failure_the_named_one() {
    let seeds = || lab::seeds(0..1).shrink_for(Duration::ZERO);
    let fails = |_: &Sim| Err::<(), _>("a planted bug");

    seeds().catch(fails);
    seeds().catch_failure("a planted bug", fails);
}

#[test]
fn storms_and_faults() {
    let _: [fn(&Sim, Duration); 2] = [Sim::full_storm, Sim::storm];
    let _: [fn(&Sim, &[&str], Duration); 2] = [Sim::full_storm_without, Sim::storm_named];
    let _: fn(&Sim, &[Kind], Duration) = Sim::storm_of;
    let _: fn(&Sim, &[&str]) = Sim::add_to_storms;
    let _: [for<'s> fn(&'s Sim, &str) -> Fault<'s>; 3] = [Sim::kill, Sim::power_loss, Sim::disk_sync_error];
}

#[test]
fn the_settings_of_a_simulation() {
    let _: fn(&Sim, &str) = Sim::may_crash;
    let _: [fn(&Sim); 2] = [Sim::allow_real_io, Sim::must_survive_disk_loss];
    let _: fn(&Sim, &str) = Sim::steps;
    let _: fn(&Sim, &str, &str) = Sim::role;
    let _: fn(&Sim, &str) -> Option<String> = Sim::holder;
    let _: fn(&Sim, &str, &str) = Sim::add_disk;
}

#[test]
fn assertions_and_coverage_markers() {
    lab::seeds(0..1).must_reach("the test ran").must_reach("time has passed").run(|sim| {
        sim.run_for(SEC);
        always!(sim.now() >= SEC, "the clock stands still");
        reachable!("the test ran");
        sometimes!(sim.now() >= SEC, "time has passed");
    });
}

#[test]
fn the_lab_in_place_of_tokio() {
    async fn serve() -> io::Result<()> {
        let listener = lab::net::TcpListener::bind("0.0.0.0:7000").await?;
        loop {
            let (mut stream, _) = listener.accept().await?;
            let number = stream.read_u8().await?;

            let mut file = lab::fs::File::create("/last").await?;
            file.write_u8(number).await?;
            file.sync_all().await?;
            stream.write_u8(number).await?;
        }
    }
    async fn send(number: u8) -> io::Result<u8> {
        let mut stream = lab::net::TcpStream::connect("db:7000").await?;
        stream.write_u8(number).await?;
        stream.read_u8().await
    }

    lab::seeds(0..1).run(|sim| {
        sim.filesystem(FileSystemKind::Ext4);
        sim.host("db", serve);
        sim.run_for(SEC);
        sim.run(send(7))?;
        sim.power_loss("db").lasts(5 * SEC);
        sim.run_for(10 * SEC);

        assert_eq!(sim.run_on("db", lab::fs::read("/last"))?, [7]);
        io::Result::Ok(())
    });
}

#[test]
fn what_only_production_can_use_is_tokio_itself() {
    let _: fn(lab::net::UdpSocket) -> tokio::net::UdpSocket = std::convert::identity;
    let _: fn(lab::net::UnixStream) -> tokio::net::UnixStream = std::convert::identity;
    let _: fn(lab::net::TcpSocket) -> tokio::net::TcpSocket = std::convert::identity;
    let _: fn(lab::process::Command) -> tokio::process::Command = std::convert::identity;
    let _: fn(lab::runtime::Runtime) -> tokio::runtime::Runtime = std::convert::identity;
    let _: fn() -> tokio::io::Stdin = lab::io::stdin;
}

#[test]
fn the_functions_of_guests() {
    guest::seeds(0..1).run(|sim| {
        guest::server(sim, "db", || {
            println!("up");
            std::thread::park();
        });
        guest::background(sim, "client", || guest::remember("answer", &7));
        sim.run_for(SEC);

        let output: String = guest::output(sim, "db");
        assert_eq!(output, "up\n");
        assert_eq!(guest::recall::<u8>("answer"), Some(7));
        assert_eq!(guest::call(sim, |number: u8| number + 1, 1), 2);
        assert_eq!(guest::call_on(sim, "db", |name: String| std::env::var(name).unwrap(), "HOSTNAME".into()), "db");
    });
}

#[test]
fn the_settings_and_methods_of_a_guest() {
    fn describe((): ()) -> String {
        let argument = std::env::args().nth(1).unwrap();
        let mode = std::env::var("MODE").unwrap();
        let config = std::fs::read_to_string("config").unwrap();
        let hostname = std::env::var("HOSTNAME").unwrap();
        let cpus = std::thread::available_parallelism().unwrap();
        format!("{argument} {mode} {config} {hostname} {cpus}")
    }

    guest::seeds(0..1).run(|sim| {
        let guest = Guest::new()
            .args(["bank"])
            .env("MODE", "fast")
            .file("/etc/app/config", "x=1")
            .current_dir("/etc/app")
            .hostname("vault")
            .cpus(2)
            .spin_limit(20 * SEC)
            .allow_unsupported("fork");

        guest.server(sim, "db", std::thread::park);
        guest.background(sim, "client", || drop(describe(())));
        assert_eq!(guest.call(sim, describe, ()), "bank fast x=1 vault 2");
        assert_eq!(guest.call_on(sim, "db", describe, ()), "bank fast x=1 vault 2");
    });
}

#[test]
fn histories() {
    fn is_model<M: Model>() {}
    is_model::<Map<u8, u8>>();
    is_model::<Queue<u8>>();

    guest::seeds(0..1).run(|_| -> Result<(), NoOrder<Value<u8>, u8>> {
        let history: History<Value<u8>, u8> = guest::history("register");
        history.call(1, Value::Read).returned(0);
        history.check(&Register(0))
    });
}

#[test]
fn executables() -> io::Result<()> {
    let image: Image = Image::from_paths(["/bin/sh", "/bin/sleep"])?;

    guest::seeds(0..1).run(|sim| {
        Executable::new(&image, ["sh", "-c", "echo up; sleep 99"]).strict_files().server(sim, "db");
        sim.run_for(SEC);
        assert_eq!(guest::output(sim, "db"), "up\n");
    });
    Ok(())
}
