//! Where the pods of a run are, and what keeps them off a node: the part of Kubernetes that reports follow.

/// The nodes, the pods and the dataset at one time.
#[derive(Debug, Default, Clone)]
pub struct Placement {
    pub nodes: Vec<NodeState>,
    /// Those in the dataset's namespace.
    pub pods: Vec<PodState>,
    pub dataset: DatasetState,
    /// Whether the dataset has a `dataRestoreLocation`.
    pub restores_a_backup: bool,
    /// The DataLoads and DataBackups that have ended, each as its kind with its name, and its phase.
    pub operations: Vec<(String, String)>,
}

#[derive(Debug, Default, Clone)]
pub struct NodeState {
    pub name: String,
    /// As `key=value:Effect`. The taints that only repeat the two fields below are left out.
    pub taints: Vec<String>,
    pub is_cordoned: bool,
    pub is_ready: bool,
}

#[derive(Debug, Default, Clone)]
pub struct PodState {
    pub uid: String,
    pub name: String,
    pub purpose: Purpose,
    /// The UID of its ReplicaSet, which gives the successor of a pod another name.
    pub replica_set: Option<String>,
    pub node: Option<String>,
    pub is_deleting: bool,
    /// Its containers have ended for good, as those of a job do.
    pub is_finished: bool,
    /// How often its containers were started again.
    pub restarts: u64,
    /// The scheduler's message, while it finds no node.
    pub unschedulable: Option<String>,
}

/// What a pod is to the cache.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// A master, a worker or a FUSE process.
    Cache,
    /// It mounts the dataset.
    Application,
    #[default]
    Other,
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub enum DatasetState {
    /// It or its runtime does not exist, or is being deleted.
    #[default]
    Absent,
    NotBound,
    Bound,
}
