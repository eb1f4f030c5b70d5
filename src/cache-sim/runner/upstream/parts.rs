//! Which parts of Alluxio a run has, and what of a scenario cannot run.

use stormglass_cache::wire::WriteType;

use super::settings::{Jvm, Written, has_read_only_mount};
use super::{Installation, backup, config, stores};
use crate::scenario::{Access, Role, Run, RuntimeManifest, Scenario, Step};
use crate::workload::programs::Program;
use crate::world::engine::EngineKind;

const MOST_SERVERS: u32 = 12;
const MOST_CLIENTS: usize = 50;
/// Of the files in the under-stores together, which are written before the run.
const MOST_STORED: u64 = 64 << 20;
const LARGEST_FILE: u64 = 8 << 20;

/// The scenarios that follow Fluid's guides have this, and usually no clients either.
const BY_HAND: &str = "its steps apply the manifests (`kubernetes.by_hand`), and real Alluxio must be installed before the \
    first step\n  = run it on the model, without --upstream; or copy examples/alluxio/leader-crash.yaml, and list your \
    manifests there";

const FUSE: &str = "alluxio-integration-fuse";
const JOB_SERVER: &str = "alluxio-job-server";
const SHELL: &str = "alluxio-shell";
const S3: &str = "alluxio-underfs-s3a";

/// What runs besides masters, workers and the Java client.
#[derive(Debug, Clone, Copy, Default)]
pub struct Parts {
    /// The simulated Kubernetes. The others need it.
    pub pods: bool,
    /// FUSE daemons, and an application on their mount.
    pub mount: bool,
    /// Job masters and job workers.
    pub jobs: bool,
    /// The simulated bucket behind each `s3://` mount.
    pub buckets: bool,
}

fn has_kind(scenario: &Scenario, kind: &str) -> bool {
    scenario.objects().iter().any(|object| object["kind"] == kind)
}

fn uploads_later(scenario: &Scenario) -> bool {
    scenario.spec.workload.writes() && config::write_type(scenario) == WriteType::AsyncThrough
}

impl Parts {
    /// What the scenario asks for.
    pub fn wanted(scenario: &Scenario, engine: EngineKind) -> Self {
        if scenario.spec.kubernetes.is_none() || engine != EngineKind::Glass {
            return Self::default();
        }
        Self {
            pods: true,
            mount: scenario.spec.access == Some(Access::Mount),
            jobs: uploads_later(scenario) || has_kind(scenario, "DataLoad"),
            buckets: scenario.dataset.spec.mounts.iter().any(stores::is_on_s3),
        }
    }

    /// A scenario of the Java client runs without the job service or the bucket if it must, and its report says so.
    ///
    /// # Errors
    /// The setting that needs an artifact which the installation lacks.
    pub fn of(scenario: &Scenario, installation: &Installation, engine: EngineKind) -> Result<Self, String> {
        let wanted = Self::wanted(scenario, engine);
        let loads = has_kind(scenario, "DataLoad");
        for (is_needed, setting, artifact) in [
            (wanted.mount, "`access: mount`", FUSE),
            (loads, "a DataLoad", JOB_SERVER),
            (loads, "a DataLoad", SHELL),
            (wanted.mount && wanted.jobs, "the write type ASYNC_THROUGH", JOB_SERVER),
            (wanted.mount && wanted.buckets, "a `mountPoint` on s3://", S3),
        ] {
            if is_needed && !installation.has(artifact) {
                return Err(format!(
                    "{} cannot run on this Alluxio {}: {setting} needs {artifact}\n  = `examples/alluxio/assemble DIR 2.9.3` has it",
                    scenario.spec.name, installation.version
                ));
            }
        }

        Ok(Self {
            jobs: wanted.jobs && installation.has(JOB_SERVER),
            buckets: wanted.buckets && installation.has(S3),
            ..wanted
        })
    }

    /// Whether the members of a role run, so that faults can hit them.
    pub const fn has(self, role: Role) -> bool {
        match role {
            Role::Master | Role::Worker => true,
            Role::Node | Role::Control => self.pods,
            Role::Fuse => self.mount,
            Role::UnderStore => self.buckets,
            Role::ZooKeeper => false,
        }
    }

    pub fn jvms(self) -> Vec<Jvm> {
        let mut all = vec![Jvm::Master, Jvm::Worker, if self.mount { Jvm::Fuse } else { Jvm::Client }];
        if self.jobs {
            all.extend([Jvm::JobMaster, Jvm::JobWorker]);
        }
        all
    }

    /// Why an `s3://` mount is a directory, if it is one.
    pub fn why_no_buckets(self) -> String {
        self.why_without(S3)
    }

    fn why_without(self, artifact: &str) -> String {
        if self.pods {
            format!("the installation lacks {artifact}")
        } else {
            "it needs the simulated Kubernetes".into()
        }
    }

    /// Whether a step runs as `kubectl`. Only the mount brings containers with a shell, and none has Alluxio's scripts.
    pub fn runs_kubectl(self, run: &Run) -> bool {
        let line = run.command.to_string();
        let has = |word: &str| line.split_whitespace().any(|own| own == word);
        self.pods && run.command.uses_kubectl() && (!has("exec") || self.mount && !has("alluxio"))
    }

    /// What a reader of the report should know: what is real, and what of the scenario is left out.
    pub fn notes(self, scenario: &Scenario, installation: &Installation, engine: EngineKind) -> Vec<String> {
        let spec = &scenario.spec;
        let is_live = engine == EngineKind::Live;
        let has_other_programs =
            spec.workload.all().any(|program| !matches!(program, Program::Mix | Program::Reads | Program::Writes));
        let jobs = if self.jobs { ", the job service" } else { "" };
        let clients = if self.mount { "FUSE daemons" } else { "the Java client" };

        let ran = format!("real Alluxio {} ran: masters, workers{jobs} and {clients}", installation.version);
        let no_jobs = format!(
            "the job service does not run, so no ASYNC_THROUGH file is uploaded: {}",
            self.why_without(JOB_SERVER)
        );
        let notes = [
            (true, &*ran),
            (uploads_later(scenario) && !self.jobs, &no_jobs),
            (
                self.pods && !spec.links.is_empty(),
                "`links` do not act on a directory that stands for an under-store, nor on the Java client",
            ),
            (!self.pods, "without the simulated Kubernetes, no `links` and no parameters of clocks and disks act"),
            (is_live, "a live run cannot be replayed, and a power loss in it loses no unsynced data"),
            (
                is_live && spec.access == Some(Access::Mount),
                "a live run has no mount, so `access: mount` has no effect",
            ),
            (has_other_programs, "clients run `mix` in place of programs other than `reads` and `writes`"),
            (
                is_live && spec.kubernetes.is_some(),
                "Kubernetes does not run: each pod is a host, on which a process that ends starts again",
            ),
            (
                self.mount,
                "Kubernetes and Fluid are our models; the clients are threads of an application on the dataset's claim",
            ),
            (self.pods && !self.mount, "Kubernetes and Fluid are our models; the clients run outside of the cluster"),
        ];
        notes.into_iter().filter(|(applies, _)| *applies).map(|(_, note)| note.to_owned()).collect()
    }
}

/// Whether the FUSE mount allows all that the clients do.
pub fn can_use_mount(scenario: &Scenario) -> bool {
    !(has_read_only_mount(scenario) && scenario.spec.workload.writes())
}

/// Whether the Java client carries the step out.
pub fn runs_on_hosts(scenario: &Scenario, run: &Run) -> bool {
    backup::is_recovery(run) || scenario.spec.kubernetes.is_none() && backup::is_supported(run)
}

/// Why a scenario cannot run on any real Alluxio, if it cannot.
pub fn refusal(scenario: &Scenario, engine: EngineKind) -> Option<String> {
    let parts = Parts::wanted(scenario, engine);
    let why = refused_course(scenario, engine, parts).map(String::from);
    let why = why.or_else(|| refused_setting(scenario, parts)).or_else(|| exceeded_limit(scenario))?;
    Some(format!("{} cannot run on real Alluxio: {why}", scenario.spec.name))
}

fn refused_course(scenario: &Scenario, engine: EngineKind, parts: Parts) -> Option<&'static str> {
    let spec = &scenario.spec;
    let runs = |run: &Run| parts.runs_kubectl(run) || runs_on_hosts(scenario, run);
    let all_run = spec.steps.iter().all(|step| !matches!(step, Step::Run(run) if !runs(run)));
    let checks_output = |step: &Step| match step {
        Step::Expect(expect) => expect.output.is_some() && !all_run || expect.snapshots_installed.is_some(),
        _ => false,
    };
    let datasets = scenario.objects().iter().filter(|object| object["kind"] == "Dataset").count();

    let reasons = [
        (!matches!(engine, EngineKind::Glass | EngineKind::Live), "the engine must be glass or live"),
        (!matches!(scenario.runtime, RuntimeManifest::Alluxio(_)), "it needs an AlluxioRuntime"),
        (scenario.bugs().is_some(), "Alluxio has no planted bugs"),
        (spec.kubernetes.as_ref().is_some_and(|own| own.by_hand), BY_HAND),
        (
            spec.steps.iter().any(checks_output),
            "a step expects snapshots, or the output of a command that does not run",
        ),
        (datasets > 1 || has_kind(scenario, "DataBackup"), "its manifests have a second Dataset or a DataBackup"),
        (!parts.pods && has_kind(scenario, "DataLoad"), "a DataLoad needs the simulated Kubernetes"),
        (
            !spec.workload.has_clients(),
            "it has no clients, so nothing would be checked; write `workload: {clients: 1}`",
        ),
    ];
    reasons.into_iter().find(|(applies, _)| *applies).map(|(_, why)| why)
}

fn refused_setting(scenario: &Scenario, parts: Parts) -> Option<String> {
    const NO_BACKUP: &str =
        "names a backup that the run does not have; remove it, and see examples/alluxio/backup-restore.yaml";

    if scenario.dataset.spec.data_restore_location.is_some() {
        return Some(format!("`dataRestoreLocation` {NO_BACKUP}"));
    }
    if parts.mount && !can_use_mount(scenario) {
        return Some(
            "its clients write, and the mount is read-only; write `accessModes: [ReadWriteMany]`, and no `ro` in `fuse.args`".into(),
        );
    }

    for jvm in parts.jvms() {
        for (name, value) in Written::of(scenario, jvm).properties {
            let why = match name.as_str() {
                "alluxio.master.journal.init.from.backup" => NO_BACKUP,
                "alluxio.zookeeper.enabled" if value == "true" => "needs ZooKeeper, which does not run; remove it",
                "alluxio.worker.fuse.enabled" if value == "true" => {
                    "is not supported; remove it, and write `access: mount`"
                }
                _ => continue,
            };
            return Some(format!("`{name}` {why}"));
        }
    }
    None
}

fn exceeded_limit(scenario: &Scenario) -> Option<String> {
    let workload = &scenario.spec.workload;
    let stored = || scenario.spec.under_stores.iter().flat_map(|store| &store.files);
    let mounts = Vec::from_iter(scenario.dataset.spec.mounts.iter().map(|mount| mount.path()));
    let mut paths = stored().map(|file| &file.path).chain([&workload.root]).chain(&mounts);

    if workload.all().count() > MOST_CLIENTS {
        Some(format!("it has more than {MOST_CLIENTS} clients"))
    } else if scenario.runtime.masters() + scenario.runtime.workers() > MOST_SERVERS {
        Some(format!("it has more than {MOST_SERVERS} masters and workers"))
    } else if stored().map(|file| file.size.get()).sum::<u64>() > MOST_STORED {
        Some(format!("its under-stores hold more than {} MiB", MOST_STORED >> 20))
    } else if workload.file_size.max.get().max(workload.read_size.max.get()) > LARGEST_FILE {
        Some(format!("its clients write or read more than {} MiB at once", LARGEST_FILE >> 20))
    } else if paths.any(|path| path.contains(char::is_control) || path.split('/').any(|part| part == "..")) {
        Some("a path has a control character or `..`".into())
    } else {
        None
    }
}
