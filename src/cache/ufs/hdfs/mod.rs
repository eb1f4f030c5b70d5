//! HDFS, through WebHDFS: a namenode that knows names, and datanodes that give and take bytes.
//!
//! | file | what it is |
//! |---|---|
//! | `place.rs` | URLs |
//! | `client.rs` | the operations, as WebHDFS has them |
//! | `store.rs` | the `hdfs://` and `webhdfs://` under-stores, for reading |
//!
//! Differs: nobody proves who he is, as in a Hadoop without Kerberos.

mod client;
mod place;
mod store;

pub use client::{Hdfs, HdfsError, HdfsFile};
pub use place::HdfsUrl;
pub use store::HdfsStore;
