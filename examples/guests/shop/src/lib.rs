//! A shop and its bank, each an HTTP service on SQLite. Nothing here knows of the simulator.
//!
//! `shop bank` charges; `shop BANK_URL` takes orders, and has the bank charge each. With `SHOP_BUG` set, the shop makes a new idempotency key
//! for each attempt, so a retry after a lost answer charges twice.
#![allow(clippy::disallowed_methods, clippy::disallowed_macros, reason = "an ordinary program")]

use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use axum::Router;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::routing::{get, post};
use rusqlite::Connection;

/// Any error.
pub type Error = Box<dyn std::error::Error + Send + Sync>;

const ATTEMPTS: usize = 3;

#[derive(Clone)]
struct Database(Arc<Mutex<Connection>>);

impl Database {
    fn open() -> Result<Self, Error> {
        let connection = Connection::open("data.db")?;
        connection.execute_batch(
            "pragma journal_mode = wal; pragma synchronous = extra;
             create table if not exists charges (key text primary key, item text);
             create table if not exists orders (item text primary key);",
        )?;
        Ok(Self(Arc::new(Mutex::new(connection))))
    }

    async fn with<T: Send + 'static>(
        self,
        work: impl FnOnce(&Connection) -> rusqlite::Result<T> + Send + 'static,
    ) -> Result<T, StatusCode> {
        let done =
            tokio::task::spawn_blocking(move || work(&self.0.lock().unwrap_or_else(PoisonError::into_inner))).await;
        done.ok().and_then(Result::ok).ok_or(StatusCode::INTERNAL_SERVER_ERROR)
    }
}

async fn charge(State(database): State<Database>, Path((item, key)): Path<(String, String)>) -> Result<(), StatusCode> {
    println!("charging {item}");
    database.with(move |db| db.execute("insert or ignore into charges values (?1, ?2)", [key, item])).await.map(drop)
}

async fn charges(State(database): State<Database>, Path(item): Path<String>) -> Result<String, StatusCode> {
    let count = move |db: &Connection| {
        db.query_row("select count(*) from charges where item = ?1", [item], |row| row.get::<_, i64>(0))
    };
    database.with(count).await.map(|count| count.to_string())
}

#[derive(Clone)]
struct Shop {
    database: Database,
    client: reqwest::Client,
    bank: String,
    has_bug: bool,
}

async fn order(State(shop): State<Shop>, Path(item): Path<String>) -> Result<(), StatusCode> {
    for _ in 0..ATTEMPTS {
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        let key = if shop.has_bug { format!("{item}-{}", now.as_nanos()) } else { item.clone() };
        let answer = shop.client.post(format!("{}/charges/{item}/{key}", shop.bank)).send().await;
        match answer.and_then(reqwest::Response::error_for_status) {
            Ok(_) => {
                return shop
                    .database
                    .with(|db| db.execute("insert or ignore into orders values (?1)", [item]))
                    .await
                    .map(drop);
            }
            Err(error) => eprintln!("WARN the charge for {item} failed: {error}"),
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    Err(StatusCode::BAD_GATEWAY)
}

/// Runs the bank or the shop on port 8080.
///
/// # Errors
/// If the database or the port cannot be opened.
#[tokio::main]
pub async fn main() -> Result<(), Error> {
    let (database, role) = (Database::open()?, std::env::args().nth(1).ok_or("usage: shop bank | shop BANK_URL")?);
    let routes = if role == "bank" {
        Router::new()
            .route("/charges/{item}/{key}", post(charge))
            .route("/charges/{item}", get(charges))
            .with_state(database)
    } else {
        let client = reqwest::Client::builder().timeout(Duration::from_secs(1)).build()?;
        let shop = Shop { database, client, bank: role, has_bug: std::env::var_os("SHOP_BUG").is_some() };
        Router::new().route("/orders/{item}", post(order)).with_state(shop)
    };
    Ok(axum::serve(tokio::net::TcpListener::bind("[::]:8080").await?, routes).await?)
}
