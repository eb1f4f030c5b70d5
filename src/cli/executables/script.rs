//! `stormglass script` on the plan of a compose file.

use std::path::Path;
use std::time::Duration;

use stormglass_programs::{DockerScript, Scenario};

use super::{OnExecutables, require_platform};
use crate::base::visible_line;
use crate::cli::os;
use crate::cli::system::Ended;
use crate::driver::shell_word;
use crate::harness::search::files;

pub fn write_script(plan: &Path, out: &Path, timeout: Duration) -> Ended {
    let path = plan.to_string_lossy().into_owned();
    if !Scenario::is_at(plan) {
        return Err(format!("{path} is no scenario of a compose file; name a failure folder or its shrunk plan"));
    }
    if out.exists() && !DockerScript::is_at(out) {
        return Err(format!("{} already exists; choose another name with --out", out.display()));
    }
    require_platform(&path)?;

    let named = OnExecutables::new(vec![path.clone()])?.load(timeout, None)?.remove(0);
    let scenario = named.system.scenario();
    let in_plan = |why| format!("{path}: {why}");
    DockerScript::check(scenario).map_err(in_plan)?;

    // The run tells which hosts the faults have hit, and what the script must look for.
    let (_, outcome) = named.failure(None)?;
    let stem = out.file_stem().unwrap_or_default().to_string_lossy();
    let script = DockerScript::new(scenario, &outcome, &stem).map_err(in_plan)?;

    let folder = out.parent().unwrap_or(Path::new(""));
    let archives = match files::write(out, &script.text).and_then(|()| script.write_images(folder)) {
        Ok(archives) => archives,
        Err(error) => {
            os::lost(&out.display().to_string(), &error);
            return Ok(0);
        }
    };

    for note in &script.notes {
        os::out(&format!("{}\n", visible_line(note)));
    }
    for archive in archives {
        os::out(&format!(
            "an image that is not from Docker: {}\n",
            shell_word(&folder.join(archive).to_string_lossy())
        ));
    }
    os::out(&format!("on real Docker: python3 {}\n", shell_word(&out.to_string_lossy())));
    Ok(0)
}
