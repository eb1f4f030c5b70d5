//! An HDFS inside the world, as WebHDFS shows it: a namenode and a datanode on one host.
//!
//! | file | what it is |
//! |---|---|
//! | `tree.rs` | names, files, and who writes which |
//! | `answer.rs` | one request and the tree in, one answer out |
//! | `server.rs` | the program, its faults and what they did |
//!
//! What was written is on the disks of several datanodes: it outlives the host. Others than Hadoop's: a lease ends with the
//! connection that held it, not a minute later; nobody proves who he is; there are no blocks, quotas and permissions.

mod answer;
mod server;
mod tree;

pub use server::{DATANODE_PORT, HdfsCounters, HdfsFaults, HdfsServer, NAMENODE_PORT};
pub use tree::{HdfsTree, Refusal};
