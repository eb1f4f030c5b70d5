//! Lines that a person types: edited, completed and remembered by rustyline.
//!
//! It works on a thread of its own, so that nothing which it draws or keeps for a thread meets the world on ours.

use std::io;
use std::path::PathBuf;

use rustyline::completion::{Completer, Pair};
use rustyline::error::ReadlineError;
use rustyline::highlight::Highlighter;
use rustyline::hint::Hinter;
use rustyline::history::FileHistory;
use rustyline::validate::Validator;
use rustyline::{Behavior, CompletionType, Config, Context, Editor, Helper};

use crate::cli::os;

/// Somebody at a terminal.
pub struct Typist {
    editor: Editor<Words, FileHistory>,
    /// Where lines are kept for the next session; nowhere if there is no place for it.
    kept: Option<PathBuf>,
}

impl Typist {
    /// # Errors
    /// When the terminal cannot be asked.
    pub fn new(complete: Complete) -> io::Result<Self> {
        // Answers may go to a file: the prompt stays where somebody types.
        let behavior = if os::out_is_terminal() { Behavior::Stdio } else { Behavior::PreferTerm };
        let config = Config::builder().auto_add_history(true).completion_type(CompletionType::List);
        let config = config.behavior(behavior).build();
        let kept = os::history_file();
        let editor = os::apart(|| -> rustyline::Result<_> {
            let mut editor = Editor::with_config(config)?;
            editor.set_helper(Some(Words(complete)));
            if let Some(path) = &kept {
                // What cannot be read is not remembered; that is no reason to refuse anybody.
                let _ = editor.load_history(path);
            }
            Ok(editor)
        });
        Ok(Self { editor: editor.map_err(plain)?, kept })
    }

    /// The next line; none after Ctrl-D. Ctrl-C begins the line anew.
    ///
    /// # Errors
    /// When the terminal is gone.
    pub fn line(&mut self, prompt: &str) -> io::Result<Option<String>> {
        loop {
            match os::apart(|| self.editor.readline(prompt)) {
                Ok(line) => {
                    self.keep();
                    return Ok(Some(line));
                }
                Err(ReadlineError::Interrupted) => {}
                Err(ReadlineError::Eof) => return Ok(None),
                Err(error) => return Err(plain(error)),
            }
        }
    }

    fn keep(&mut self) {
        let Some(path) = self.kept.clone() else { return };
        if let Err(error) = os::apart(|| self.editor.append_history(&path)) {
            os::lost(&path.display().to_string(), &plain(error));
            self.kept = None;
        }
    }
}

fn plain(error: ReadlineError) -> io::Error {
    match error {
        ReadlineError::Io(error) => error,
        other => io::Error::other(other),
    }
}

/// What a begun line may become.
pub type Complete = fn(&str) -> Vec<String>;

struct Words(Complete);

impl Completer for Words {
    type Candidate = Pair;

    fn complete(&self, line: &str, at: usize, _: &Context<'_>) -> rustyline::Result<(usize, Vec<Pair>)> {
        let pair = |replacement: String| {
            let word = replacement.trim_end().rsplit([' ', ',']).next().unwrap_or_default().to_owned();
            Pair { display: word, replacement }
        };
        Ok((0, self.0(&line[..at]).into_iter().map(pair).collect()))
    }
}

impl Hinter for Words {
    type Hint = String;
}

impl Highlighter for Words {}

impl Validator for Words {}

impl Helper for Words {}
