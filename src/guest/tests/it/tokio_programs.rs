//! Programs on the real tokio, with its worker threads.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use stormglass_guest::{self as guest, seeds};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{sleep, timeout};

use crate::{MS, SEC};

#[tokio::main]
async fn echo() -> std::io::Result<()> {
    let (listener, mut terminated) = (TcpListener::bind("[::]:7").await?, signal(SignalKind::terminate())?);
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            tokio::spawn(async move {
                let (mut reader, mut writer) = stream.split();
                tokio::io::copy(&mut reader, &mut writer).await
            });
        }
    });
    terminated.recv().await;
    tokio::fs::write("/goodbye", "clean").await
}

async fn round_trip(len: usize) -> std::io::Result<()> {
    let (mut reader, mut writer) = TcpStream::connect("echo:7").await?.into_split();
    let sent: Vec<u8> = (0..251).cycle().take(len).collect();
    let (copy, mut got) = (sent.clone(), vec![0; len]);
    tokio::spawn(async move { writer.write_all(&copy).await });
    reader.read_exact(&mut got).await?;
    assert!(got == sent);
    Ok(())
}

#[cfg_attr(feature = "all-tests", test)]
fn a_server_outlasts_a_storm_and_shuts_down_cleanly() {
    #[tokio::main]
    async fn client() {
        for _ in 0..20 {
            let _ = timeout(SEC, round_trip(1000)).await;
            sleep(500 * MS).await;
        }
        sleep(30 * SEC).await;
        round_trip(1 << 20).await.unwrap();
    }
    seeds(0..10).run(|sim| {
        guest::server(sim, "echo", echo);
        sim.storm(20 * SEC);
        guest::call_on(sim, "client", |()| client(), ());
        sim.terminate("echo");
        sim.run_for(SEC);
        assert_eq!(guest::call_on(sim, "echo", |()| std::fs::read_to_string("/goodbye").unwrap(), ()), "clean");
    });
}

#[test]
fn busy_loops_and_blocking_work_let_time_pass() {
    #[tokio::main(flavor = "current_thread")]
    async fn main() {
        let done = Arc::new(AtomicBool::new(false));
        let set = done.clone();
        tokio::spawn(async move {
            sleep(10 * MS).await;
            set.store(true, SeqCst);
        });
        while !done.load(SeqCst) {
            tokio::task::yield_now().await;
        }
        assert!(timeout(10 * MS, tokio::task::spawn_blocking(|| std::thread::sleep(300 * MS))).await.is_err());
    }
    seeds(0..3).run(|sim| guest::call(sim, |()| main(), ()));
}
