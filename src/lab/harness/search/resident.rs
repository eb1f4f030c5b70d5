//! A process that answers many questions, each with one line. It keeps a booted simulation between two runs.

use std::any::Any;
use std::io::{self, BufRead, BufReader, PipeReader, PipeWriter, Write};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// A process has this long to end after its input has.
const TIME_TO_END: Duration = Duration::from_secs(5);

/// Asks a booted process for a copy of itself. The copy uses the pipes at these paths as its input and its output.
#[derive(Serialize, Deserialize)]
pub struct CopyRequest {
    /// The pipe that the copy reads.
    pub questions: String,
    /// The pipe that the copy writes to.
    pub answers: String,
}

impl CopyRequest {
    /// The line by which a process says that it has booted, and takes these requests.
    pub const READY: &str = "stormglass: the boot is ready";
    /// The reply to a request that was carried out. Any other reply says why there is no copy.
    pub const DONE: &str = "done";
    /// The last line on a copy's output is these words and the copy's raw status. The original writes it.
    pub const ENDED: &str = "stormglass: the copy has ended with ";
}

/// The process must end when its input does.
pub struct Resident {
    process: Process,
    questions: Option<PipeWriter>,
    answers: Receiver<String>,
}

enum Process {
    Child(Child),
    /// A copy ends with its original, so it keeps the owner of that original alive.
    Copy {
        _owner: Arc<dyn Any + Send + Sync>,
    },
}

/// Why a question has no answer. The process has ended then.
pub enum Unanswered {
    /// It was stopped after the time that it had.
    TooLate,
    /// It has ended by itself.
    Ended(io::Result<ExitStatus>),
}

impl Drop for Resident {
    fn drop(&mut self) {
        // A process that ends by itself collects its own children, so that their CPU time counts as this program's.
        drop(self.questions.take());
        let has_ended = self.wait_for_end(TIME_TO_END);

        if let Process::Child(child) = &mut self.process {
            if !has_ended {
                let _ = child.kill();
            }
            let _ = child.wait();
        }
    }
}

fn lines_of(output: PipeReader) -> Receiver<String> {
    let (send, lines) = channel();
    let mut output = BufReader::new(output).split(b'\n').map_while(Result::ok);

    std::thread::spawn(move || output.try_for_each(|line| send.send(String::from_utf8_lossy(&line).into())));
    lines
}

/// The path by which another process can open a pipe of this one.
fn path_of(pipe: &impl AsRawFd) -> String {
    format!("/proc/{}/fd/{}", std::process::id(), pipe.as_raw_fd())
}

impl Resident {
    /// # Errors
    /// If the command cannot be started.
    pub fn start(command: &mut Command) -> io::Result<Self> {
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let input = OwnedFd::from(child.stdin.take().ok_or(io::ErrorKind::BrokenPipe)?);
        let output = OwnedFd::from(child.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?);

        Ok(Self { process: Process::Child(child), questions: Some(input.into()), answers: lines_of(output.into()) })
    }

    /// Asks a process that is [ready](CopyRequest::READY) for a copy, which runs beside it.
    pub(super) fn copy(&mut self, owner: Arc<dyn Any + Send + Sync>, within: Duration) -> io::Result<Self> {
        let (input_of_copy, questions) = io::pipe()?;
        let (answers, output_of_copy) = io::pipe()?;
        let request = CopyRequest { questions: path_of(&input_of_copy), answers: path_of(&output_of_copy) };

        match self.ask(&json!(request), within) {
            Ok(reply) if reply == CopyRequest::DONE => {}
            Ok(why) => return Err(io::Error::other(why)),
            Err(Unanswered::TooLate) => return Err(io::ErrorKind::TimedOut.into()),
            Err(Unanswered::Ended(status)) => {
                return Err(io::Error::other(format!("the booted process has ended with {}", status?)));
            }
        }
        Ok(Self { process: Process::Copy { _owner: owner }, questions: Some(questions), answers: lines_of(answers) })
    }

    /// Sends a line that has no answer.
    ///
    /// # Errors
    /// If the process has ended.
    pub fn tell(&self, line: &Value) -> io::Result<()> {
        let mut input = self.questions.as_ref().ok_or(io::ErrorKind::BrokenPipe)?;
        input.write_all(format!("{line}\n").as_bytes())
    }

    /// # Errors
    /// Why there was no answer `within` that time.
    pub fn ask(&mut self, question: &Value, within: Duration) -> Result<String, Unanswered> {
        // A process that has ended gives no answer, and its status then says why.
        let _ = self.tell(question);
        self.next_line(within)
    }

    /// What follows the marker in the next line that has it. It is for a process in which a user's code may print too.
    pub(crate) fn line_after(&mut self, marker: &str, within: Duration) -> Result<String, Unanswered> {
        let begun = Instant::now();

        loop {
            if let Some((_, rest)) = self.next_line(within.saturating_sub(begun.elapsed()))?.split_once(marker) {
                return Ok(rest.into());
            }
        }
    }

    fn next_line(&mut self, within: Duration) -> Result<String, Unanswered> {
        match self.answers.recv_timeout(within) {
            Ok(line) => match line.strip_prefix(CopyRequest::ENDED).and_then(|status| status.parse().ok()) {
                Some(status) => Err(Unanswered::Ended(Ok(ExitStatus::from_raw(status)))),
                None => Ok(line),
            },
            Err(RecvTimeoutError::Timeout) => {
                drop(self.questions.take());
                Err(Unanswered::TooLate)
            }
            Err(RecvTimeoutError::Disconnected) => Err(Unanswered::Ended(match &mut self.process {
                Process::Child(child) => child.wait(),
                // Linux kills a copy whose original has ended.
                Process::Copy { .. } => Ok(ExitStatus::from_raw(libc::SIGKILL)),
            })),
        }
    }

    /// Waits for a process that is on its way out, for at most this long.
    pub fn see_off(self, within: Duration) {
        if self.questions.is_some() {
            self.wait_for_end(within);
        }
    }

    /// Returns whether its output has ended.
    fn wait_for_end(&self, within: Duration) -> bool {
        loop {
            if let Err(error) = self.answers.recv_timeout(within) {
                return error == RecvTimeoutError::Disconnected;
            }
        }
    }
}
