//! A cluster of Tachyon 0.5, formed from its `tachyon-env.sh`.
//!
//! The simulated shell runs the file, as on a Linux host. Its
//! `-D` options are looked at like the fields of a manifest: known and acting, or noted as without effect, or a mistake with its
//! place.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stormglass_cache::zookeeper::is_path;
use stormglass_kube::fluid::api::{
    ApiVersion, DatasetSpec, Level, Manifest, MediumType, Mount, ObjectMeta, TieredStore, VolumeType,
};
use stormglass_kube::quantity::Quantity;

use super::diagnostic::{Diagnostic, closest};
use super::runtime::RuntimeManifest;
use super::world::{StoreKind, UnderStore};
use super::yaml::Document;
use super::{Spec, url_host};
use crate::shell::{LineError, variables_of};

/// What the cluster, its dataset and its hosts are called.
const NAME: &str = "tachyon";
/// Where the files of the under-store are seen.
const MOUNTED: &str = "/underfs";
/// `tachyon.zookeeper.election.path`, if it is not set.
const ELECTION: &str = "/election";

/// A Tachyon cluster, in place of Fluid's manifests.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TachyonSpec {
    /// Its `tachyon-env.sh`, relative to this file.
    pub env: String,
    /// How many masters are started: one leads, the others stand by.
    #[serde(default = "two")]
    pub masters: u32,
    /// How many workers; one on each node if not given.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub workers: Option<u32>,
}

const fn two() -> u32 {
    2
}

/// What the file comes to.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Tachyon {
    /// Its name.
    #[serde(skip)]
    pub metadata: ObjectMeta,
    /// Masters and workers.
    #[serde(skip)]
    pub count: (u32, u32),
    /// Where workers keep blocks: the ram disk.
    pub tieredstore: TieredStore,
    /// `tachyon.master.journal.folder`.
    #[serde(skip)]
    pub journal: String,
    /// `tachyon.zookeeper.address`: servers with their ports.
    #[serde(skip)]
    pub zookeeper: Vec<String>,
    /// `tachyon.zookeeper.election.path`.
    #[serde(skip)]
    pub election: String,
}

/// Options that act.
const ACTING: [&str; 7] = [
    "tachyon.usezookeeper",
    "tachyon.zookeeper.address",
    "tachyon.zookeeper.election.path",
    "tachyon.master.journal.folder",
    "tachyon.underfs.address",
    "tachyon.worker.memory.size",
    "tachyon.worker.data.folder",
];

/// A value, and the line where it was set.
type Set = (String, usize);

/// The `-D` options of a script, as Tachyon's programs get them.
fn options(script: &str) -> Result<BTreeMap<String, Set>, LineError> {
    let all = variables_of(script)?.remove("TACHYON_JAVA_OPTS").unwrap_or_default();
    let line = |key: &str| {
        let sets =
            |(_, line): &(usize, &str)| !line.trim_start().starts_with('#') && line.contains(&format!("-D{key}="));
        (1..).zip(script.lines()).filter(sets).last().map_or(1, |(number, _)| number)
    };
    let options = all.split_whitespace().filter_map(|word| word.strip_prefix("-D")?.split_once('='));
    Ok(options.map(|(key, value)| (key.to_owned(), (value.to_owned(), line(key)))).collect())
}

/// Reads the file: dataset, runtime, and what has no effect.
pub(super) fn read(
    spec: &TachyonSpec,
    around: &Spec,
    file: &Document,
) -> Result<(Manifest<DatasetSpec>, RuntimeManifest, Vec<String>), Diagnostic> {
    let options = options(&file.text).map_err(|error| {
        let before: String = file.text.chars().take(error.column - 1).collect();
        let column = before.rsplit('\n').next().unwrap_or_default().chars().count() + 1;
        file.mistake(before.matches('\n').count() + 1, column, error.wrong, error.help)
    })?;
    let lacks = |key: &str, help: &str| {
        let known = options.keys().map(String::as_str).filter(|known| !ACTING.contains(known));
        let help = match closest(key, known) {
            Some(typed) if typed.starts_with("tachyon.") => format!("did you mean it by `{typed}`?"),
            _ => help.to_owned(),
        };
        file.mistake(1, 1, format!("`{key}` is not set"), help)
    };
    let get = |key: &str, help: &str| {
        let set = options.get(key).filter(|(value, _)| !value.is_empty());
        set.cloned().ok_or_else(|| lacks(key, help))
    };
    let bad = |line: usize, message: String, help: &str| file.mistake(line, 1, message, help.to_owned());
    let (used, line) = get("tachyon.usezookeeper", "add -Dtachyon.usezookeeper=true to TACHYON_JAVA_OPTS")?;
    if used != "true" {
        return Err(bad(line, format!("`tachyon.usezookeeper` is `{used}`"), "write true: several masters need it"));
    }
    let (servers, line) = get("tachyon.zookeeper.address", "add -Dtachyon.zookeeper.address=HOST:2181")?;
    let zookeeper: Vec<String> = servers.split(',').map(str::to_owned).collect();
    let fine = |server: &String| server.split_once(':').is_some_and(|(host, port)| !host.is_empty() && port == "2181");
    if let Some(server) = zookeeper.iter().find(|server| !fine(server)) {
        return Err(bad(line, format!("`{server}` is not a valid ZooKeeper address"), "write HOST:2181"));
    }
    let hdfs = |key: &str, help: &str| {
        let (url, line) = get(key, help)?;
        match url.parse::<stormglass_cache::ufs::hdfs::HdfsUrl>() {
            Ok(_) => Ok((url, line)),
            Err(error) => {
                Err(bad(line, format!("`{key}`: {error}"), "all masters must reach it: write hdfs://HOST:9000/..."))
            }
        }
    };
    let (journal, line) =
        hdfs("tachyon.master.journal.folder", "add -Dtachyon.master.journal.folder=hdfs://HOST:9000/tachyon/journal/")?;
    let (underfs, _) = hdfs("tachyon.underfs.address", "add -Dtachyon.underfs.address=$TACHYON_UNDERFS_ADDRESS")?;
    let serves = |store: &UnderStore| store.kind() == StoreKind::Hdfs && store.host() == url_host(&journal);
    if !around.under_stores.iter().any(serves) {
        let message = format!("the journal is on `{}`, where no HDFS runs", url_host(&journal));
        return Err(bad(line, message, "let `under_stores` of the scenario have one with an hdfs:// url of that host"));
    }
    let (memory, line) = get("tachyon.worker.memory.size", "add -Dtachyon.worker.memory.size=1GB")?;
    let quota: Quantity = memory
        .trim_end_matches(['B', 'b'])
        .parse::<Quantity>()
        .and_then(|quota| if memory.ends_with('B') { format!("{quota}i").parse() } else { Ok(quota) })
        .map_err(|error| bad(line, format!("`tachyon.worker.memory.size`: {error}"), "write one such as 1GB"))?;
    let (folder, _) =
        get("tachyon.worker.data.folder", "add -Dtachyon.worker.data.folder=/mnt/ramdisk/tachyonworker/")?;
    let level = Level {
        mediumtype: MediumType::Mem,
        volume_type: VolumeType::HostPath,
        path: folder.trim_end_matches('/').to_owned(),
        quota: Some(quota),
        quota_list: None,
        high: None,
        low: None,
    };
    let metadata = ObjectMeta { name: NAME.into(), namespace: "default".into() };
    let mount = Mount {
        mount_point: format!("{}/", underfs.trim_end_matches('/')),
        name: NAME.into(),
        path: Some(MOUNTED.into()),
        read_only: true,
        ..Mount::default()
    };
    let dataset = Manifest {
        api_version: ApiVersion::V1Alpha1,
        kind: "Dataset".into(),
        metadata: metadata.clone(),
        spec: DatasetSpec { mounts: vec![mount], ..DatasetSpec::default() },
    };
    let tachyon = Tachyon {
        metadata,
        count: (spec.masters, spec.workers.unwrap_or(u32::try_from(around.nodes.len()).unwrap_or(u32::MAX))),
        tieredstore: TieredStore { levels: vec![level] },
        journal,
        zookeeper,
        election: get("tachyon.zookeeper.election.path", "").map_or_else(|_| ELECTION.into(), |(path, _)| path),
    };
    if !is_path(&tachyon.election) {
        let (path, line) = &options["tachyon.zookeeper.election.path"];
        return Err(bad(*line, format!("`{path}` is not a valid ZooKeeper path"), "write one such as /election"));
    }
    let idle: BTreeSet<&str> = options.keys().map(String::as_str).filter(|key| !ACTING.contains(key)).collect();
    let idle: Vec<&str> = idle.into_iter().collect();
    let mut notes =
        vec![format!("ZooKeeper runs on {servers}, and {} is formatted before the masters start", tachyon.journal)];
    if !idle.is_empty() {
        notes.push(format!("without effect here: {}", idle.join(", ")));
    }
    Ok((dataset, RuntimeManifest::Tachyon(tachyon), notes))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ENV: &str = include_str!("../../../scenarios/manifests/tachyon/tachyon-env.sh");

    fn reads(script: &str) -> Result<Tachyon, String> {
        let spec = TachyonSpec { env: "tachyon-env.sh".into(), masters: 2, workers: None };
        let file = Document::whole("tachyon-env.sh", script.to_owned());
        let around = "{name: t, about: t, nodes: [a, b, c], steps: [], \
                      under_stores: [{url: 'hdfs://cluster04:9000/data/', files: []}]}";
        match read(&spec, &serde_saphyr::from_str(around).unwrap(), &file) {
            Ok((_, RuntimeManifest::Tachyon(tachyon), _)) => Ok(tachyon),
            Ok(_) => Err("another runtime".into()),
            Err(mistake) => Err(mistake.render(false)),
        }
    }

    #[test]
    fn a_script_is_read_as_a_shell_would() {
        let script = "A=1\nexport B=\"$A/${A}x\"\nexport TACHYON_JAVA_OPTS=\"-Dgone=1\"\nTACHYON_JAVA_OPTS=\"\n  -Dk=$B \
                      -Dl=$NONE\n\"\nexport TACHYON_JAVA_OPTS+=\" -Dm=2\"\n# -Dn=3\n";
        let found: Vec<(String, Set)> = options(script).unwrap().into_iter().collect();
        let want = [("k", "1/1x", 5), ("l", "", 5), ("m", "2", 7)];
        assert_eq!(found, want.map(|(key, value, line)| (key.to_owned(), (value.to_owned(), line))));
    }

    #[test]
    fn branches_and_defaults_have_the_values_that_bash_gives() {
        for (script, want) in [
            ("if [[ `uname -a` == Darwin* ]]; then V=mac; else V=linux; fi", "linux"),
            ("if [[ $(uname) == Lin* ]]; then V=linux; else V=mac; fi", "linux"),
            ("V=a; if [ -z \"$V\" ]; then export V=b; fi", "a"),
            ("E=; V=${E:-${NONE:-\"x\"}y}${E-z}", "xy"),
            ("V='$A'; V+=\\\nb # c", "$Ab"),
            ("V=a; unset V; [ -n \"$V\" ] || V=b", "b"),
        ] {
            let found = options(&format!("{script}\nTACHYON_JAVA_OPTS=-Dk=$V")).unwrap();
            assert_eq!(found["k"].0, want, "{script}");
        }
        for script in [". other.sh", "while true; do A=1; done", "A=$(cat size)"] {
            assert_eq!(options(script).unwrap_err().help, "write the values out", "{script}");
        }
    }

    #[test]
    fn the_documents_settings_make_a_cluster() {
        let tachyon = reads(ENV).unwrap_or_else(|mistake| panic!("{mistake}"));
        assert_eq!(tachyon.count, (2, 3));
        assert_eq!(tachyon.journal, "hdfs://cluster04:9000/tachyon/journal/");
        assert_eq!(tachyon.tieredstore.levels[0].quota.as_ref().map(Quantity::get), Some(1 << 30));
    }

    #[test]
    fn mistakes_are_told_with_what_to_write() {
        for (old, new, want) in [
            ("usezookeeper=true", "usezookeeper=false", "`tachyon.usezookeeper` is `false`"),
            ("-Dtachyon.usezookeeper", "-Dtachyon.usezookeper", "did you mean it by `tachyon.usezookeper`?"),
            (":2181", ":2182", "is not a valid ZooKeeper address"),
            ("journal.folder=hdfs://cluster04:9000", "journal.folder=/home/journal", "all masters must reach it"),
            (
                "journal.folder=hdfs://cluster04",
                "journal.folder=hdfs://cluster06",
                "on `cluster06`, where no HDFS runs",
            ),
            (
                "-Dtachyon.usez",
                "-Dtachyon.zookeeper.election.path=/e/ -Dtachyon.usez",
                "`/e/` is not a valid ZooKeeper path",
            ),
            ("MEMORY_SIZE=1GB", "MEMORY_SIZE=much", "write one such as 1GB"),
        ] {
            let script = ENV.replace(old, new);
            assert_ne!(script, ENV, "{old}");
            let told = reads(&script).expect_err(new);
            assert!(told.contains(want), "{new}: {told}");
        }
    }
}
