//! One axum service and one hyper client: as guests, on real loopback, and on turmoil. Prints the ratios of one run.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_macros,
    clippy::disallowed_types,
    reason = "it measures the real machine"
)]

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use axum::serve::Listener;
use http_body_util::{BodyExt, Empty};
use hyper_util::rt::TokioIo;
use stormglass_guest as guest;
use tokio::io::{AsyncRead, AsyncWrite};

const SEC: Duration = Duration::from_secs(1);
const REQUESTS: u32 = 20_000;
const SECONDS: u32 = 1000;
const ROUNDS: usize = 5;

async fn serve(listener: impl Listener<Addr = SocketAddr>) -> io::Result<()> {
    axum::serve(listener, axum::Router::new().route("/", axum::routing::get(async || "hello"))).await
}

async fn ask(stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static, requests: u32, pause: Duration) {
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await.unwrap();
    tokio::spawn(connection);
    for _ in 0..requests {
        sender.ready().await.unwrap();
        let answer = sender.send_request(hyper::Request::new(Empty::<&[u8]>::new())).await.unwrap();
        assert_eq!(answer.collect().await.unwrap().to_bytes(), "hello");
        if !pause.is_zero() {
            tokio::time::sleep(pause).await;
        }
    }
}

#[tokio::main(flavor = "current_thread")]
async fn server(listener: std::net::TcpListener) -> io::Result<()> {
    listener.set_nonblocking(true)?;
    serve(tokio::net::TcpListener::from_std(listener)?).await
}

#[tokio::main(flavor = "current_thread")]
async fn client(to: &str, requests: u32, pause: Duration) {
    ask(tokio::net::TcpStream::connect(to).await.unwrap(), requests, pause).await;
}

struct OnTurmoil(turmoil::net::TcpListener);

impl Listener for OnTurmoil {
    type Io = turmoil::net::TcpStream;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Self::Io, SocketAddr) {
        self.0.accept().await.unwrap()
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
    }
}

fn on_turmoil() {
    let mut sim =
        turmoil::Builder::new().simulation_duration(2 * SECONDS * SEC).max_message_latency(SEC / 1000).build();
    sim.host("web", || async { Ok(serve(OnTurmoil(turmoil::net::TcpListener::bind("0.0.0.0:80").await?)).await?) });
    sim.client("client", async {
        ask(turmoil::net::TcpStream::connect("web:80").await?, SECONDS, SEC).await;
        Ok(())
    });
    sim.run().unwrap();
}

/// The median CPU seconds of this process, in user and kernel mode, for some work.
fn cost(mut work: impl FnMut()) -> f64 {
    let used = || {
        let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
        // SAFETY: writes one `timespec`.
        unsafe { libc::clock_gettime(libc::CLOCK_PROCESS_CPUTIME_ID, &mut time) };
        time.tv_sec as f64 + time.tv_nsec as f64 / 1e9
    };
    let mut costs = [0.0; ROUNDS].map(|_| {
        let before = used();
        work();
        used() - before
    });
    costs.sort_by(f64::total_cmp);
    costs[ROUNDS / 2]
}

fn main() {
    // SAFETY: no other thread exists yet.
    unsafe { ["STORMGLASS_SEED", "STORMGLASS_IN_PROCESS"].into_iter().for_each(|name| std::env::set_var(name, "1")) };
    let simulated = std::sync::OnceLock::new();
    guest::seeds(1..2).run(|sim| {
        guest::server(sim, "web", || server(std::net::TcpListener::bind("0.0.0.0:80")?));
        let run = |requests, pause| {
            cost(|| guest::call(sim, |(requests, pause)| client("web:80", requests, pause), (requests, pause)))
        };
        simulated.get_or_init(|| (run(REQUESTS, Duration::ZERO), run(SECONDS, SEC)));
    });
    let (busy, idle) = *simulated.wait();
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    std::thread::spawn(|| server(listener));
    let (real, turmoil) = (cost(|| client(&address, REQUESTS, Duration::ZERO)), cost(on_turmoil));
    let (requests, seconds) = (f64::from(REQUESTS), f64::from(SECONDS));
    println!(
        "requests per CPU second: guest {:.0}, loopback {:.0}, ratio {:.2}",
        requests / busy,
        requests / real,
        real / busy
    );
    println!(
        "simulated seconds per CPU second: guest {:.0}, turmoil {:.0}, ratio {:.1}",
        seconds / idle,
        seconds / turmoil,
        turmoil / idle
    );
}
