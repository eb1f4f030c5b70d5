//! The caches' own programs, as typed: `goosefs fs ls /`, `alluxio fsadmin report`, `jindo fs -ls /`, `tachyon tfs ls /`.
//!
//! | file | what |
//! |---|---|
//! | `args` | options and operands |
//! | `session` | one command at work: its client, and what it prints |
//! | `look` | `ls`, `du`, `count`, `stat` |
//! | `change` | `mkdir`, `rm`, `mv`, `touch`, `mount`, `unmount` |
//! | `data` | `cat`, `load`, `free`, `persist`, `checkConsistency` |
//! | `tachyon` | `tachyon tfs`, where it differs, `tachyon format`, `tachyon loadufs` |
//! | `admin` | `masterInfo`, `fsadmin journal`, `fsadmin backup`, `fsadmin report`, `jindo fs -report` |
//!
//! A command is a row of a program's table: its words, its usage, its function. Texts and exit codes are Alluxio 2.x's, with
//! GooseFS's name where the cache is named; JindoFS's are Hadoop's, whose shell its documents follow. Rule: what a command
//! changes goes through the client that it is given, as any other program's changes do.

mod admin;
mod args;
mod change;
mod data;
mod look;
mod session;
mod tachyon;

use std::future::Future;
use std::pin::Pin;
use std::str::FromStr;
use std::sync::Arc;

use self::args::Args;
use self::session::Session;
use super::core::FileSystemClient;
use crate::base::boxed::boxed_call;
use crate::base::visible_line;
use crate::master::screen::Flavour;
use crate::wire::FsResult;

/// Java's `exit(-1)`.
const FAILED: u8 = 255;

/// Turns a local path that a command names into the machine's: they differ in a container.
pub type Locate = Arc<dyn Fn(&str) -> Result<String, String> + Send + Sync>;

/// A command under way.
type Running<'a> = Pin<Box<dyn Future<Output = FsResult<()>> + Send + 'a>>;

/// One command of a program.
#[derive(Debug, Clone, Copy)]
struct Row {
    /// How it is typed, after the program's name.
    words: &'static str,
    /// What may follow.
    usage: &'static str,
    run: for<'a> fn(&'a mut Session) -> Running<'a>,
}

/// A row of a table.
macro_rules! row {
    ($words:literal, $usage:literal, $run:path) => {
        Row { words: $words, usage: $usage, run: |session| Box::pin($run(session)) }
    };
}

/// Of `alluxio` and `goosefs`.
const ALLUXIO: &[Row] = &[
    row!("fs cat", "<path>", data::cat),
    row!("fs checkConsistency", "[-r] <path>", data::check_consistency),
    row!("fs count", "[-h] <path>", look::count),
    row!("fs du", "[-h] [-s] <path>", look::du),
    row!("fs free", "<path>", data::free),
    row!("fs load", "<path>", data::load),
    row!("fs loadMetadata", "[-R] [-F] <path>", data::load_metadata),
    row!("fs ls", "[-d] [-h] [-R] <path> ...", look::ls),
    row!("fs masterInfo", "", admin::master_info),
    row!("fs mkdir", "<path> ...", change::mkdir),
    row!("fs mount", "[--readonly] [--option <key=val>] [<path> <ufsURI>]", change::mount),
    row!("fs mv", "<src> <dst>", change::mv),
    row!("fs persist", "<path> ...", data::persist),
    row!("fs rm", "[-R] [--alluxioOnly] <path>", change::rm),
    row!("fs stat", "[-f <format>] <path>", look::stat),
    row!("fs touch", "<path>", change::touch),
    row!("fs unmount", "[-f] <path>", change::unmount),
    row!("fs updateMount", "[--option <key=val>] <path>", change::update_mount),
    row!("fsadmin backup", "[--local] [<directory>]", admin::backup),
    row!("fsadmin journal checkpoint", "", admin::checkpoint),
    row!("fsadmin journal quorum elect", "[-address <HOSTNAME:PORT>]", admin::elect),
    row!("fsadmin journal quorum info", "[-domain <domain>]", admin::quorum_info),
    row!("fsadmin journal quorum remove", "[-address <HOSTNAME:PORT>] [-domain <domain>]", admin::remove),
    row!("fsadmin report", "", admin::report),
    row!("fsadmin report capacity", "[-live] [-lost] [-workers <names>]", admin::capacity),
    row!("fsadmin report summary", "", admin::report),
    row!("fsadmin report ufs", "", admin::ufs),
    // GooseFS' documents leave `fsadmin` out.
    row!("journal quorum info", "[-domain <domain>]", admin::quorum_info),
];

/// Of `jindo`.
const JINDO: &[Row] = &[
    row!("fs -cat", "<path>", data::cat),
    row!("fs -count", "[-h] <path>", look::count),
    row!("fs -du", "[-s] <path>", look::du),
    row!("fs -load", "[-meta] [-data] [-s] [-R] [-replica <value>] <path>", data::load),
    row!("fs -ls", "[-R] <path>", look::ls),
    row!("fs -mkdir", "<path>", change::mkdir),
    row!("fs -mount", "[<path> <realpath>]", change::mount),
    row!("fs -mv", "<src> <dst>", change::mv),
    row!("fs -report", "", admin::report),
    row!("fs -rm", "[-r] [-R] <path>", change::rm),
    row!("fs -stat", "<path>", look::stat),
    row!("fs -uncache", "<path>", data::free),
    row!("fs -unmount", "<path>", change::unmount),
];

/// Of `tachyon`.
const TACHYON: &[Row] = &[
    row!("format", "", tachyon::format),
    row!("loadufs", "<path> <ufsURI>", tachyon::load_ufs),
    row!("tfs cat", "<path>", data::cat),
    row!("tfs count", "<path>", tachyon::count),
    row!("tfs createLineage", "<inputFile1,...> <outputFile>", tachyon::create_lineage),
    row!("tfs du", "<path>", tachyon::du),
    row!("tfs free", "<path>", data::free),
    row!("tfs getCapacityBytes", "", tachyon::capacity),
    row!("tfs getUsedBytes", "", tachyon::used),
    row!("tfs leader", "", tachyon::leader),
    row!("tfs load", "<path>", data::load),
    row!("tfs location", "<path>", tachyon::location),
    row!("tfs ls", "<path>", tachyon::ls),
    row!("tfs lsr", "<path>", tachyon::lsr),
    row!("tfs mkdir", "<path>", change::mkdir),
    row!("tfs mv", "<src> <dst>", change::mv),
    row!("tfs rm", "<path>", tachyon::rm),
    row!("tfs rmr", "<path>", tachyon::rmr),
    row!("tfs touch", "<path>", change::touch),
];

/// A command line that can be run.
#[derive(Debug, Clone)]
pub struct OperatorCommand {
    flavour: Flavour,
    row: &'static Row,
    args: Args,
}

/// What a command printed, and its exit code.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Printed {
    /// Standard output; every line ends with a line feed.
    pub text: String,
    /// Exit code.
    pub status: u8,
}

/// Why a text is not a command.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CommandError {
    /// Nothing was typed.
    #[error("no command; write one such as `goosefs fs masterInfo`")]
    Empty,
    /// Another program.
    #[error("{0}: command not found; write `goosefs`, `alluxio`, `jindo` or `tachyon`")]
    Program(String),
    /// A command that the program does not have.
    #[error("{typed} is an unknown command; known are {known}")]
    Unknown {
        /// What was typed.
        typed: String,
        /// What would do.
        known: String,
    },
    /// A flag or argument that the command does not take.
    #[error("Unrecognized option: {0}")]
    Option(String),
    /// Too few operands, or too many.
    #[error("Command {name} does not take {given} arguments; usage: {name} {usage}")]
    Operands {
        /// The command.
        name: &'static str,
        /// How many were typed.
        given: usize,
        /// What would do.
        usage: &'static str,
    },
    /// An operand that is no path.
    #[error("{0}")]
    Path(String),
    /// A value that a flag does not take.
    #[error("{value} is not a value of {flag}: {why}")]
    Value {
        /// The flag.
        flag: &'static str,
        /// What was typed.
        value: String,
        /// What would do.
        why: &'static str,
    },
}

impl Flavour {
    /// The cache's program.
    const fn program(self) -> &'static str {
        match self {
            Self::Alluxio => "alluxio",
            Self::GooseFs => "goosefs",
            Self::Jindo => "jindo",
            Self::Tachyon => "tachyon",
        }
    }

    const fn rows(self) -> &'static [Row] {
        match self {
            Self::Alluxio | Self::GooseFs => ALLUXIO,
            Self::Jindo => JINDO,
            Self::Tachyon => TACHYON,
        }
    }
}

impl OperatorCommand {
    /// The names of all programs.
    pub const PROGRAMS: [&str; 4] =
        [Flavour::GooseFs.program(), Flavour::Alluxio.program(), Flavour::Jindo.program(), Flavour::Tachyon.program()];

    /// A command from its words, the program's name first.
    ///
    /// # Errors
    /// What is wrong, and after a semicolon what to write instead.
    pub fn parse(words: &[String]) -> Result<Self, CommandError> {
        let (program, words) = words.split_first().ok_or(CommandError::Empty)?;
        let flavours = Flavour::ALL;
        let flavour = flavours.into_iter().find(|flavour| flavour.program() == program);
        let flavour = flavour.ok_or_else(|| CommandError::Program(program.clone()))?;
        let typed = |row: &&Row| row.words.split(' ').eq(words.iter().take(row.length()).map(String::as_str));
        match flavour.rows().iter().filter(typed).max_by_key(|row| row.length()) {
            Some(row) => {
                let args = Args::parse(row.words, row.usage, &words[row.length()..])?;
                admin::check(&args)?;
                change::check(&args)?;
                Ok(Self { flavour, row, args })
            }
            None => {
                let typed = if words.is_empty() { program.clone() } else { words.join(" ") };
                Err(CommandError::Unknown { typed, known: known(flavour) })
            }
        }
    }

    /// Every command that can be typed, without its arguments.
    pub fn all() -> impl Iterator<Item = String> {
        let flavours = Flavour::ALL;
        let rows =
            |flavour: Flavour| flavour.rows().iter().map(move |row| format!("{} {}", flavour.program(), row.words));
        flavours.into_iter().flat_map(rows)
    }

    /// Runs it and prints. Takes as long as the client's budget if nobody leads.
    pub async fn run(self, client: &Arc<FileSystemClient>) -> Printed {
        self.run_in(client, as_named()).await
    }

    async fn run_in(self, client: &Arc<FileSystemClient>, locate: Locate) -> Printed {
        let command = self;
        boxed_call!(OperatorCommand::execute, (command: OperatorCommand, client: &'a Arc<FileSystemClient>, locate: Locate) -> Printed).await
    }

    async fn execute(self, client: &Arc<FileSystemClient>, locate: Locate) -> Printed {
        let mut session = Session::new(client, self.flavour, self.args, locate);
        if let Err(error) = (self.row.run)(&mut session).await {
            session.fail(&error);
        }
        session.end()
    }
}

impl Row {
    fn length(&self) -> usize {
        self.words.split(' ').count()
    }
}

/// The commands of a program, as a sentence has them.
fn known(flavour: Flavour) -> String {
    let all: Vec<String> = flavour.rows().iter().map(|row| format!("`{}`", row.words)).collect();
    all.join(", ")
}

impl FromStr for OperatorCommand {
    type Err = CommandError;

    /// Words are split at white space.
    fn from_str(line: &str) -> Result<Self, CommandError> {
        Self::parse(&line.split_whitespace().map(str::to_owned).collect::<Vec<_>>())
    }
}

/// Runs a command as a shell would; what cannot be parsed is printed, with exit code 255.
pub async fn run_words(words: &[String], client: &Arc<FileSystemClient>) -> Printed {
    run_words_in(words, client, as_named()).await
}

fn as_named() -> Locate {
    Arc::new(|path| Ok(path.to_owned()))
}

/// As [`run_words`], in a container.
pub async fn run_words_in(words: &[String], client: &Arc<FileSystemClient>, locate: Locate) -> Printed {
    match OperatorCommand::parse(words) {
        Ok(command) => command.run_in(client, locate).await,
        Err(error) => Printed { text: format!("{}\n", visible_line(&error.to_string())), status: FAILED },
    }
}

/// As [`run_words`], with words that are split at white space.
pub async fn run_line(line: &str, client: &Arc<FileSystemClient>) -> Printed {
    run_words(&line.split_whitespace().map(str::to_owned).collect::<Vec<_>>(), client).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_program_has_its_spellings() {
        for (line, flavour, words) in [
            ("goosefs fs masterInfo", Flavour::GooseFs, "fs masterInfo"),
            ("  alluxio  fs masterInfo ", Flavour::Alluxio, "fs masterInfo"),
            ("goosefs fsadmin journal quorum info", Flavour::GooseFs, "fsadmin journal quorum info"),
            ("goosefs journal quorum info", Flavour::GooseFs, "journal quorum info"),
            ("alluxio fsadmin journal quorum info -domain MASTER", Flavour::Alluxio, "fsadmin journal quorum info"),
            ("alluxio fsadmin report", Flavour::Alluxio, "fsadmin report"),
            ("goosefs fsadmin report summary", Flavour::GooseFs, "fsadmin report summary"),
            ("alluxio fsadmin report capacity -live", Flavour::Alluxio, "fsadmin report capacity"),
            ("alluxio fs ls -R /", Flavour::Alluxio, "fs ls"),
            ("jindo fs -ls -R /", Flavour::Jindo, "fs -ls"),
            ("jindo fs -load -meta -data -s -R /", Flavour::Jindo, "fs -load"),
        ] {
            let command: OperatorCommand = line.parse().unwrap_or_else(|error| panic!("{line}: {error}"));
            assert_eq!((command.flavour, command.row.words), (flavour, words), "{line}");
        }
    }

    #[test]
    fn refuses_the_rest_and_says_what_is_wrong() {
        for (line, word) in [
            ("", "no command"),
            ("hdfs dfs -ls", "hdfs: command not found"),
            ("goosefs", "unknown command"),
            (
                "goosefs fs masterinfo",
                "fs masterinfo is an unknown command; known are `fs cat`, `fs checkConsistency`, ",
            ),
            ("goosefs fs -ls /", "unknown command"),
            ("jindo fs ls /", "known are `fs -cat`, "),
            ("goosefs fs masterInfo -x", "Unrecognized option: -x"),
            ("goosefs fs ls", "does not take 0 arguments; usage: fs ls [-d]"),
            ("goosefs fs ls hbase", "path \"hbase\" is not absolute"),
            ("goosefs fsadmin report metrics", "Unrecognized option: metrics"),
            ("goosefs fsadmin journal quorum info -domain", "Unrecognized option: -domain"),
            ("goosefs fsadmin journal quorum info -domain JOB_MASTER", "no job masters"),
            ("goosefs fsadmin journal quorum info MASTER", "Unrecognized option: MASTER"),
        ] {
            let error = line.parse::<OperatorCommand>().map(drop).expect_err(line).to_string();
            assert!(error.contains(word), "{line}: {error}");
        }
    }

    #[test]
    fn a_command_stands_once_in_its_table() {
        let mut all: Vec<String> = OperatorCommand::all().collect();
        let count = all.len();
        all.sort();
        all.dedup();
        assert_eq!(all.len(), count);
    }
}
