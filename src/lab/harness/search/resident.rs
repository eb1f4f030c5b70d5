//! A child process that answers many questions, each with one line. It keeps a booted simulation between two runs.

use std::io::{self, BufRead, BufReader, Write};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::Duration;

use serde_json::Value;

/// The child must end when its standard input does.
pub struct Resident {
    child: Child,
    answers: Receiver<String>,
}

/// Why a question has no answer. The child has ended then.
pub enum Unanswered {
    /// It was killed after the time that it had.
    TooLate,
    /// It has ended by itself.
    Ended(io::Result<ExitStatus>),
}

impl Drop for Resident {
    fn drop(&mut self) {
        // A child that ends by itself collects its own children, so that their CPU time counts as this program's.
        drop(self.child.stdin.take());
        let _ = self.child.wait();
    }
}

impl Resident {
    /// # Errors
    /// If the command cannot be started.
    pub fn start(command: &mut Command) -> io::Result<Self> {
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let output = BufReader::new(child.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?);

        let (send, answers) = channel();
        std::thread::spawn(move || output.lines().map_while(Result::ok).try_for_each(|line| send.send(line)));
        Ok(Self { child, answers })
    }

    /// Sends a line that has no answer.
    ///
    /// # Errors
    /// If the child has ended.
    pub fn tell(&self, line: &Value) -> io::Result<()> {
        let mut input = self.child.stdin.as_ref().ok_or(io::ErrorKind::BrokenPipe)?;
        input.write_all(format!("{line}\n").as_bytes())
    }

    /// # Errors
    /// Why there was no answer `within` that time.
    pub fn ask(&mut self, question: &Value, within: Duration) -> Result<String, Unanswered> {
        // A child that has ended gives no answer, and its status then says why.
        let _ = self.tell(question);

        self.answers.recv_timeout(within).map_err(|error| match error {
            RecvTimeoutError::Timeout => {
                let _ = self.child.kill();
                Unanswered::TooLate
            }
            RecvTimeoutError::Disconnected => Unanswered::Ended(self.child.wait()),
        })
    }

    /// Waits for a child that is on its way out, for at most this long.
    pub fn see_off(self, within: Duration) {
        let _ = self.answers.recv_timeout(within);
    }
}
