//! How the kernel of executables and a Kubernetes node share FUSE mounts. Neither package depends on the other.

/// A mount of a FUSE file system.
pub struct FuseMount {
    /// A path of the container.
    pub at: String,
    /// The kernel's number of the file system.
    pub session: u64,
    /// The directory of the file system that it shows.
    pub directory: String,
    /// Whether it refuses writes.
    pub read_only: bool,
}

/// The FUSE mounts of a node, as the volumes of one container reach them.
pub trait Propagation {
    /// Those that the container sees, oldest first, each with a number that no other of them ever has.
    fn mounts(&self) -> Vec<(u64, FuseMount)>;

    /// Passes a new mount on to the node. False if it stays in the container.
    fn mount(&self, mount: &FuseMount) -> bool;

    /// Passes the removal of a mount on to the node, if its volume does that.
    fn unmount(&self, at: &str);

    /// Whether the node has any mount of a file system.
    fn is_mounted(&self, session: u64) -> bool;

    /// The daemon of a file system has gone.
    fn disconnect(&self, session: u64);
}
