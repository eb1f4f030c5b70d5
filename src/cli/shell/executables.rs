//! The shell on a scenario of executables: a prompt on one of its hosts.

use std::sync::atomic::Ordering;

use stormglass_programs::shell::{Output, Shell};

use super::input::Input;
use crate::base::visible_line;
use crate::cli::os;
use crate::cli::system::Ended;

pub fn show(output: Output<'_>) {
    match output {
        // A damaged file must not garble the terminal.
        Output::Stdout(bytes) if os::out_is_terminal() => {
            os::out(&String::from_utf8_lossy(bytes).replace("\r\n", "\n"))
        }
        Output::Stdout(bytes) => os::out_bytes(bytes),
        Output::Stderr(bytes) => os::err(&String::from_utf8_lossy(bytes)),
        Output::Answer(text) => os::out(text),
        Output::Notice(text) => os::err(text),
    }
}

/// Returns the status of the last line.
pub fn run(mut shell: Shell, mut input: Input) -> Ended {
    if input.is_terminal() {
        os::err("This is a fork of the run, so nothing that you type changes the run. `:help` lists the commands.\n");
    }

    loop {
        let prompt = format!("{} {:.3}s$ ", visible_line(&shell.position.host), shell.position.at.as_secs_f64());
        let Some(line) = input.line(&prompt).filter(|line| !["exit", "quit"].contains(&line.trim())) else {
            return Ok(input.status);
        };

        input.stop.store(false, Ordering::Relaxed);
        input.status = shell.run(&line, &|| input.stop.load(Ordering::Relaxed) || os::is_unread())?;
        input.stop.store(true, Ordering::Relaxed);
    }
}
