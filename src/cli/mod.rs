//! The command line: one file per subcommand, and the only place that prints.
//!
//! `system` picks the system under test of a command. `cache/` and `executables/` then call the driver, and print what it finds.
//!
//! Reports go to standard output, progress and mistakes to standard error. Colours and the live view appear on a terminal
//! only, and not where `NO_COLOR` is set.

mod assess;
mod cache;
mod check;
mod compare;
mod engines;
mod enumerate;
mod executables;
mod explain;
mod help;
mod hunt;
mod list;
mod live;
mod manual;
mod merge;
mod new;
mod os;
mod planted;
mod progress;
mod real;
mod run;
mod scenario;
mod schema;
mod script;
mod search;
mod seeds;
pub mod shell;
mod show;
mod shrink;
mod summary;
mod system;
mod timeout;
mod upstream;

use std::process::ExitCode;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use stormglass_cache_sim::search::children::UNWRITTEN;

use crate::rt::platform;

/// The program's allocator.
pub use crate::rt::alloc::Allocator;

const EXAMPLES: &str = "\
Examples:
  stormglass new shop --from compose.yaml --tests 'pytest tests'
  stormglass assess shop
  stormglass hunt shop --for 10m
  stormglass run goosefs-leader-crash --seed 7

`stormglass help manual` lists the manual, and `stormglass help verdicts` has the exit codes.";

/// Runs your programs, compose file or manifests under seeded faults, in a deterministic simulation.
#[derive(Parser)]
#[command(name = "stormglass", version = crate::driver::version(), after_help = EXAMPLES, max_term_width = 110)]
#[command(args_conflicts_with_subcommands = true, arg_required_else_help = true)]
#[command(override_usage = "stormglass <COMMAND>")]
struct Cli {
    /// Print the completions for a shell.
    #[arg(long, value_name = "SHELL", hide_possible_values = true)]
    completions: Option<clap_complete::Shell>,
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(Subcommand)]
enum Command {
    Run(run::Args),
    Assess(assess::Args),
    Check(check::Args),
    Hunt(hunt::Args),
    Enumerate(enumerate::Args),
    Shrink(shrink::Args),
    Explain(explain::Args),
    Script(script::Args),
    Planted(planted::Args),
    Merge(merge::Args),
    Compare(compare::Args),
    Engines(engines::Args),
    List(list::Args),
    New(new::Args),
    Show(show::Args),
    Shell(shell::Args),
    Schema(schema::Args),
    Up(real::Up),
    Serve(real::Serve),
    #[command(after_help = real::MOUNT)]
    Mount(real::Mount),
    Fs(real::Fs),
}

/// Exit code for input that cannot be used.
const BAD_INPUT: u8 = 2;

/// Runs the program with the arguments of its process, and with scenarios that come with it.
pub fn main_with(scenarios: &'static include_dir::Dir<'static>) -> ExitCode {
    stormglass_cache_sim::search::source::are(scenarios);
    main()
}

/// Gives `stormglass help` the pages of the manual.
#[doc(hidden)]
pub fn set_manual(pages: &'static include_dir::Dir<'static>) {
    manual::set(pages);
}

/// Runs the program with the arguments of its process.
pub fn main() -> ExitCode {
    ExitCode::from(exit_code())
}

/// As [`main`].
pub(crate) fn exit_code() -> u8 {
    stormglass_programs::serve_if_asked();
    upstream::serve_if_asked();
    let matches = help::with_groups(Cli::command()).try_get_matches();
    let code = match matches.and_then(|matches| Cli::from_arg_matches(&matches)) {
        Ok(Cli { command: Some(command), .. }) => carry_out(command),
        Ok(Cli { completions, .. }) => completions.map_or(BAD_INPUT, print_completions),
        Err(_) if let Some(page) = manual::page_asked_for(&Cli::command()) => {
            os::out(page);
            0
        }
        Err(mistake) if mistake.use_stderr() => mistake.exit(),
        // Help and the version are output like any other.
        Err(asked) => {
            let text = asked.render();
            os::painted(&if os::out_paint().on() { text.ansi().to_string() } else { text.to_string() });
            0
        }
    };
    if os::anything_lost() { UNWRITTEN } else { code }
}

fn print_completions(shell: clap_complete::Shell) -> u8 {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "stormglass", &mut script);
    os::out_bytes(&script);
    0
}

/// Runs a subcommand; gives its exit code.
fn carry_out(command: Command) -> u8 {
    let is_real = matches!(command, Command::Up(_) | Command::Serve(_) | Command::Mount(_) | Command::Fs(_));
    if is_real && os::or_error(platform::require_linux("the real cache")).is_none() {
        return BAD_INPUT;
    }

    match command {
        Command::Run(args) => run::run(&args),
        Command::Assess(args) => assess::run(&args),
        Command::Check(args) => check::run(&args),
        Command::Hunt(args) => hunt::run(&args),
        Command::Enumerate(args) => enumerate::run(args),
        Command::Shrink(args) => shrink::run(&args),
        Command::Explain(args) => explain::run(&args),
        Command::Script(args) => script::run(&args),
        Command::Planted(args) => planted::run(&args),
        Command::Merge(args) => merge::run(&args),
        Command::Compare(args) => compare::run(&args),
        Command::Engines(args) => engines::run(&args),
        Command::List(args) => list::run(&args),
        Command::New(args) => new::run(&args),
        Command::Show(args) => show::run(&args),
        Command::Shell(args) => shell::run(&args),
        Command::Schema(args) => schema::run(&args),
        Command::Up(args) => real::up(&args),
        Command::Serve(args) => real::serve(&args),
        Command::Mount(args) => real::mount(&args),
        Command::Fs(args) => real::fs(&args),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use stormglass_cache_sim::oracle::Verdict;

    #[test]
    fn the_arguments_are_consistent() {
        Cli::command().debug_assert();
    }

    #[test]
    fn the_manual_names_every_exit_code() {
        for verdict in Verdict::OF_RUNS {
            let row = format!("\n| {} | {verdict} |", verdict.exit_code());
            assert!(include_str!("../../docs/reference/verdicts.md").contains(&row), "{row}");
        }
    }

    #[test]
    fn every_subcommand_has_examples() {
        for command in Cli::command().get_subcommands() {
            let help = command.get_after_help().map(ToString::to_string).unwrap_or_default();
            assert!(help.contains(&format!("stormglass {}", command.get_name())), "{}", command.get_name());
        }
    }
}
