//! The prompt on a terminal: what is typed goes through a pseudo-terminal, as from a person.

#![expect(clippy::disallowed_types, reason = "a pseudo-terminal is a file")]

use std::fs::File;
use std::io::{ErrorKind, Read, Write};
use std::process::Child;

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::pty::{Winsize, openpty};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::cli::program;

/// Longer than any of these steps takes, in milliseconds.
const PATIENCE: u16 = 60_000;

/// A person at a terminal of 100 columns.
pub struct Person {
    terminal: File,
    shell: Child,
    /// All that the terminal was sent, and how much of it was read.
    seen: String,
    read: usize,
}

impl Person {
    fn at(scenario: &str, state: &std::path::Path) -> Self {
        Self::running(&["shell", scenario], state)
    }

    pub fn running(args: &[&str], state: &std::path::Path) -> Self {
        let size = Winsize { ws_row: 40, ws_col: 100, ws_xpixel: 0, ws_ypixel: 0 };
        let ends = openpty(&size, None).expect("a pseudo-terminal");
        let end = || File::from(ends.slave.try_clone().expect("a descriptor"));
        let mut command = program();
        command.args(args).env("TERM", "xterm").env("NO_COLOR", "1").env("XDG_STATE_HOME", state);
        let shell = command.stdin(end()).stdout(end()).stderr(end()).spawn().expect("the program starts");
        Self { terminal: ends.master.into(), shell, seen: String::new(), read: 0 }
    }

    fn types(&mut self, keys: &str) {
        self.terminal.write_all(keys.as_bytes()).expect("it takes keys");
    }

    /// Reads on until `text` is there.
    fn sees(&mut self, text: &str) {
        let mut bytes = [0; 4096];
        loop {
            if let Some(at) = self.seen[self.read..].find(text) {
                self.read += at + text.len();
                return;
            }
            let mut ready = [PollFd::new(std::os::fd::AsFd::as_fd(&self.terminal), PollFlags::POLLIN)];
            let waiting = poll(&mut ready, PollTimeout::from(PATIENCE)) == Ok(0);
            assert!(!waiting, "`{text}` does not come:\n{}", self.seen);
            match self.terminal.read(&mut bytes) {
                Ok(count) if count > 0 => self.seen += &String::from_utf8_lossy(&bytes[..count]),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                ended => panic!("`{text}` did not come, and the terminal is closed: {ended:?}\n{}", self.seen),
            }
        }
    }

    /// Reads on until the program ends. Returns its exit code, and all that the terminal was sent.
    pub fn sees_all(mut self) -> (Option<i32>, String) {
        // Linux ends the output of a closed terminal with an error.
        let mut bytes = Vec::new();
        let _is_closed = self.terminal.read_to_end(&mut bytes);

        let seen = self.seen + &String::from_utf8_lossy(&bytes);
        (self.shell.wait().expect("it ends").code(), seen.replace('\r', ""))
    }

    fn prompted(&mut self) {
        self.sees(" s]> ");
    }
}

#[test]
fn a_passing_run_prints_one_screen_unless_all_is_asked_for() {
    let state = tempfile::tempdir().expect("a folder");
    for (flags, has_tables) in [(&[][..], false), (&["--full"], true)] {
        let mut person = Person::running(&[&["run", "goosefs-leader-crash"], flags].concat(), state.path());
        person.sees("seed 0: pass\r\ntrace ");
        assert!(person.shell.wait().expect("it ends").success());
        assert_eq!(person.seen.contains("VIOLATIONS"), has_tables, "{}", person.seen);
        let brief = person.seen.rsplit_once("simulated  ").map(|(_, rest)| rest.lines().count());
        assert!(has_tables || brief.is_some_and(|lines| lines < 24), "{}", person.seen);
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn a_hunt_ends_with_one_screen_and_the_next_command() {
    let state = tempfile::tempdir().expect("a folder");
    let folder = state.path().join("failures").display().to_string();
    let hunt = ["hunt", "planted-standby-reads", "--seeds", "0..1", "--plant", "late-pin", "--failures", &folder];

    let mut person = Person::running(&hunt, state.path());
    person.sees("1 storm in ");
    person.sees("\r\nnext: ");
    person.sees("\r\n");
    person.shell.wait().expect("it ends");

    let summary = &person.seen[person.seen.find(" in 1 run: ").expect("a summary")..];
    assert!(summary.lines().count() < 24 && !summary.contains("VERDICT"), "{summary}");
    assert!(summary.lines().last().is_some_and(|line| line.contains(&folder)), "{summary}");

    let mut person = Person::running(&["merge", &folder, "--full"], state.path());
    person.sees("VERDICT");
    person.sees("1 storm in ");
    person.shell.wait().expect("it ends");
}

#[cfg_attr(feature = "all-tests", test)]
fn a_shell_in_a_container_keeps_its_state_and_exit_leaves_only_that_shell() {
    let state = tempfile::tempdir().expect("a folder");
    let mut person = Person::at("jindo-writes-follow-the-master", state.path());
    person.prompted();
    person.types("run 30s\r");
    person.sees(" passed, ");
    person.prompted();

    for (line, answer, prompt) in [
        ("kubectl exec -it nobody -- sh", "not found", " s]> "),
        ("kubectl exec -it reader -- sh", "", "root@reader:/# "),
        ("cd /data && FILE=CHANGES.md", "", "root@reader:/data# "),
        ("du -h $FILE", "88K", "root@reader:/data# "),
        ("exit", "", " s]> "),
        ("kubectl exec -ti demo-jindofs-master-0 bash", "", "root@demo-jindofs-master-0:/# "),
        ("jindo fs -ls /", "CHANGES.md", "root@demo-jindofs-master-0:/# "),
        (":run 1s", "1.000 s passed", "root@demo-jindofs-master-0:/# "),
        ("exit", "", " s]> "),
    ] {
        person.types(&format!("{line}\r"));
        person.sees("\n");
        person.sees(answer);
        person.sees(prompt);
    }

    person.types("exit\r");
    let (code, seen) = person.sees_all();
    assert!(code == Some(0) && seen.contains("seed 0: pass"), "{seen}");
}

#[test]
fn a_person_edits_completes_remembers_interrupts_and_leaves() {
    let state = tempfile::tempdir().expect("a folder");
    let mut person = Person::at("goosefs-leader-crash", state.path());
    person.prompted();
    person.types("his\t");
    person.sees("history");
    // Cleared; then mended before it is done.
    person.types("\x15kill eader\x1b[D\x1b[D\x1b[D\x1b[D\x1b[Dl\r");
    person.sees("kill leader on hbase-master-");
    person.prompted();
    // The new leader is told of while time passes: then it surely does.
    person.types("run 25m\r");
    person.sees("leads after");
    kill(Pid::from_raw(person.shell.id().cast_signed()), Signal::SIGINT).expect("it runs");
    person.sees(" passed, ");
    person.prompted();
    // Ctrl-C drops a line, and the arrows bring back what was done.
    person.types("quit\x03");
    person.prompted();
    person.types("\x1b[A\x1b[A");
    person.sees("kill leader");
    person.types("\x15restart victim\r");
    person.sees("restart victim on hbase-master-");
    person.prompted();
    person.types("\x04");
    person.sees("goosefs-leader-crash, seed 0: pass");
    assert_eq!(person.shell.wait().expect("it ends").code(), Some(0), "{}", person.seen);
    // Another session remembers this one.
    let mut person = Person::at("goosefs-leader-crash", state.path());
    person.prompted();
    person.types("\x1b[A");
    person.sees("restart victim");
    person.types("\x15quit\r");
    person.sees("trace ");
    assert!(person.shell.wait().expect("it ends").code().is_some());
}
