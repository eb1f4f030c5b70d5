//! The simulated servers that the cache calls: its under-stores, and the ZooKeeper of Tachyon.
//!
//! They are apart from the lab, so that a user's Rust test does not compile them.

pub mod hdfs;
mod requests;
pub mod s3;
pub mod web;
pub mod zookeeper;

use stormglass_lab::world::store_log;
use stormglass_lab::{base, rt, trace};
