//! The images that a test has registered, and the processes that they start.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::time::Duration;

use stormglass_kernel::Exit;
use stormglass_kernel::linux::Kernel;
use stormglass_kernel::settings::Settings;
use stormglass_kube::runtime::ContainerSpec;
use stormglass_lab::Sim;
use stormglass_lab::rt::time::sleep;
use stormglass_lab::sim::mistake;

pub type Process = Pin<Box<dyn Future<Output = Exit>>>;

type Start = dyn Fn(&Sim, Launch) -> Process;

/// The start of a container whose image is a Rust function.
pub struct Launch {
    pub settings: Settings,
    /// The first word of its command.
    pub name: Option<String>,
    pub may_crash: bool,
}

pub enum Program {
    Linked(Settings, Box<Start>),
    /// Its arguments are those for a container without `command` and `args`.
    Executable(Settings),
    /// Its containers only become ready.
    StandIn,
}

pub struct Image {
    pub program: Program,
    pub may_crash: bool,
}

/// By name.
#[derive(Default)]
pub struct Images(pub BTreeMap<String, Image>);

impl Images {
    pub fn named(&self, image: &str) -> Option<&Image> {
        let name = image.split('@').next().unwrap_or_default();
        let untagged = name.rsplit_once(':').filter(|(_, tag)| !tag.contains('/')).map_or(name, |(name, _)| name);
        self.0.get(image).or_else(|| self.0.get(untagged))
    }

    pub fn of(&self, spec: &ContainerSpec) -> &Image {
        self.named(&spec.image).unwrap_or_else(|| {
            let how = "add it to the scenario's `images`, where `{stand_in: true}` gives a container that only becomes \
                       ready; in a Rust test, register it with `cluster.register` or `cluster.register_executable`";
            mistake(&format!("pod {} runs the image `{}`; {how}", spec.pod, spec.image))
        })
    }
}

pub fn kernel(sim: &Sim) -> std::rc::Rc<Kernel> {
    Kernel::of(sim).unwrap_or_else(|why| mistake(&why))
}

fn execute(sim: &Sim, settings: Settings) -> Process {
    let stop_signal = settings.stop_signal;
    let process = kernel(sim).execute(settings);
    Box::pin(async move {
        match process.await {
            // A JVM and a shell exit with 128 and the signal's number.
            (Exit::Code(code), true) if i32::from(code) == 128 + stop_signal => Exit::Signal(15),
            (exit, _) => exit,
        }
    })
}

impl Image {
    pub const fn is_stand_in(&self) -> bool {
        matches!(self.program, Program::StandIn)
    }

    /// What a container of it starts with, before its mounts.
    pub fn settings(&self, spec: &ContainerSpec) -> Settings {
        let (Program::Executable(settings) | Program::Linked(settings, _)) = &self.program else {
            return Settings::default();
        };
        let mut settings = settings.clone();
        match settings.image.as_ref().map(|image| image.command()) {
            None => settings.add_args(spec.command.iter().skip(1)),
            Some(_) if !spec.command.is_empty() => settings.args.clone_from(&spec.command),
            Some([entrypoint, usual]) if !spec.args.is_empty() && settings.args == [entrypoint, usual].concat() => {
                settings.args = entrypoint.into()
            }
            Some(_) => {}
        }
        settings.add_args(&spec.args);
        settings
    }

    pub fn start(&self, sim: &Sim, spec: &ContainerSpec, settings: Settings) -> Process {
        let Program::Linked(_, start) = &self.program else { return execute(sim, settings) };
        start(sim, Launch { settings, name: spec.command.first().cloned(), may_crash: self.may_crash })
    }
}

/// Another process in a container. An image that is a Rust function has only `sleep` and `true`.
pub fn exec(sim: &Sim, settings: Settings) -> Process {
    if settings.image.is_some() {
        return execute(sim, settings);
    }
    let program = settings.args.first().and_then(|path| path.rsplit('/').next()).unwrap_or_default();
    let seconds = match (program, settings.args.get(1..).unwrap_or_default()) {
        ("true", _) => Some(0.0),
        ("sleep", [seconds]) => seconds.parse().ok(),
        _ => None,
    };
    let Some(time) = seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok()) else {
        let advice = "and its image is a Rust function; register the real programs with `cluster.register_executable`";
        mistake(&format!("a probe, a hook or `kubectl exec` runs `{program}` in a container, {advice}"))
    };
    Box::pin(async move {
        sleep(time).await;
        Exit::Code(0)
    })
}
