//! A container as a host of the shell: builtins, redirections and files.
//!
//! Programs are functions of [`commands`](super::commands) and run in the shell's own process. `time` prints zero for `user`
//! and `sys`, because computing takes no simulated time.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::commands;
use super::errors::text_of;
use super::glob::glob;
use super::output::{Io, Out};
use super::tree::{FileTree, clean};
use crate::rt::chan;
use crate::rt::time::{Duration, Instant};
use crate::shell::{self, Field, Host, Later, Pipe, Redirect, RedirectTo, State, Stream};

/// How deep `sh` may call `sh`.
const DEPTH_MAX: usize = 32;

/// A container's shell.
#[derive(Clone)]
pub struct Shell {
    /// Its files.
    pub tree: Arc<dyn FileTree>,
    /// Its working directory.
    pub cwd: String,
    state: State,
    depth: usize,
}

impl Host for Shell {
    type Io = Io;

    fn state(&self) -> &State {
        &self.state
    }

    fn state_mut(&mut self) -> &mut State {
        &mut self.state
    }

    fn pipe(io: &Io) -> (Io, Pipe) {
        let pipe = Pipe::default();
        (Io { out: Out::Pipe(pipe.clone()), err: io.err.clone() }, pipe)
    }

    fn print<'a>(&'a self, io: &'a Io, stream: Stream, text: &'a str) -> Later<'a, ()> {
        let out = if stream == Stream::Out { &io.out } else { &io.err };
        Box::pin(async move {
            let _ = out.write(text.as_bytes()).await;
        })
    }

    fn glob<'a>(&'a self, field: &'a Field) -> Later<'a, Vec<String>> {
        Box::pin(glob(field, &*self.tree, &self.cwd))
    }

    fn program<'a>(&'a mut self, words: &'a [String], redirects: &'a [Redirect<String>], io: &'a Io) -> Later<'a, i32> {
        Box::pin(async move {
            let (io, opened) = match self.redirected(redirects, io).await {
                Ok(redirected) => redirected,
                Err(error) => {
                    io.complain(&error).await;
                    return 1;
                }
            };
            let mut code = self.run(words, &io).await;
            for out in opened {
                let Out::File(target) = out else { continue };
                let file = target.lock().await.take();
                if let Some(file) = file
                    && let Err(errno) = file.close().await
                {
                    io.complain(&format!("sh: write error: {}", text_of(errno))).await;
                    code = 1;
                }
            }
            code
        })
    }
}

impl Shell {
    /// A shell in the root directory, with this environment.
    pub fn new(tree: Arc<dyn FileTree>, variables: BTreeMap<String, String>) -> Self {
        Self { tree, cwd: "/".into(), state: State { variables, ..State::default() }, depth: 0 }
    }

    /// The absolute form of a path.
    pub fn path(&self, path: &str) -> String {
        clean(&self.cwd, path)
    }

    async fn redirected(&self, redirects: &[Redirect<String>], io: &Io) -> Result<(Io, Vec<Out>), String> {
        let (mut io, mut opened) = (io.clone(), Vec::new());
        for redirect in redirects {
            let out = match &redirect.to {
                RedirectTo::Stream(1) => io.out.clone(),
                RedirectTo::Stream(_) => io.err.clone(),
                RedirectTo::File { name, append } => match self.path(name).as_str() {
                    "/dev/null" => Out::Null,
                    "/dev/stdout" => io.out.clone(),
                    "/dev/stderr" => io.err.clone(),
                    path => {
                        let file = self.tree.create(path, *append).await;
                        let file = file.map_err(|e| format!("sh: can't create {name}: {}", text_of(e)))?;
                        let out = Out::File(Arc::new(chan::Mutex::new(Some(file))));
                        opened.push(out.clone());
                        out
                    }
                },
            };
            match redirect.stream {
                1 => io.out = out,
                2 => io.err = out,
                _ => (io.out, io.err) = (out.clone(), out),
            }
        }
        Ok((io, opened))
    }

    /// Runs a program, or what the shell does itself. Gives the exit code.
    pub fn run<'a>(&'a mut self, words: &'a [String], io: &'a Io) -> Later<'a, i32> {
        Box::pin(async move {
            let Some((name, args)) = words.split_first() else { return 0 };
            let name = name.strip_prefix("/bin/").or(name.strip_prefix("/usr/bin/")).unwrap_or(name);
            match name {
                "exit" => {
                    self.state.exited = true;
                    args.first().map_or(self.state.status, |code| code.parse::<u8>().map_or(2, i32::from))
                }
                "set" => self.set(args, io).await,
                "cd" => self.cd(args, io).await,
                "export" => {
                    for (name, value) in args.iter().filter_map(|arg| arg.split_once('=')) {
                        self.state.variables.insert(name.into(), value.into());
                    }
                    0
                }
                "unset" => {
                    args.iter().for_each(|name| drop(self.state.variables.remove(name)));
                    0
                }
                "time" => self.time(args, io).await,
                "exec" => {
                    let code = self.run(args, io).await;
                    self.state.exited |= !args.is_empty();
                    code
                }
                "sh" | "bash" | "ash" | "dash" => self.shell(name, args, io).await,
                _ => match commands::run(self, name, args, io).await {
                    Some(code) => code,
                    None => {
                        io.complain(&format!("sh: {name}: not found")).await;
                        127
                    }
                },
            }
        })
    }

    async fn set(&mut self, args: &[String], io: &Io) -> i32 {
        for arg in args {
            let on = arg.starts_with('-');
            for letter in arg.chars().skip(1) {
                match letter {
                    'x' => self.state.trace = on,
                    'e' => self.state.errexit = on,
                    'u' => {}
                    other => {
                        io.complain(&format!("sh: set: -{other}: invalid option")).await;
                        return 2;
                    }
                }
            }
        }
        0
    }

    async fn cd(&mut self, args: &[String], io: &Io) -> i32 {
        let name = args.first().map_or("/", String::as_str);
        let path = self.path(name);
        let why = match self.tree.stat(&path).await {
            Ok(found) if found.dir => {
                self.cwd = path;
                return 0;
            }
            Ok(_) => text_of(stormglass_cache::fuse::Errno::ENOTDIR),
            Err(errno) => text_of(errno),
        };
        io.complain(&format!("sh: cd: can't cd to {name}: {why}")).await;
        2
    }

    async fn time(&mut self, args: &[String], io: &Io) -> i32 {
        let began = Instant::now();
        let code = self.run(args, io).await;
        let none = Duration::ZERO;
        for (name, took) in [("real", began.elapsed()), ("user", none), ("sys", none)] {
            io.complain(&format!("{name}\t{}", minutes(took))).await;
        }
        code
    }

    /// `sh -c script`, `sh file`; without either it reads from a terminal that is not there, and ends.
    async fn shell(&mut self, name: &str, args: &[String], io: &Io) -> i32 {
        let mut inner = Self::new(self.tree.clone(), self.state.variables.clone());
        (inner.cwd, inner.depth) = (self.cwd.clone(), self.depth + 1);
        if inner.depth > DEPTH_MAX {
            io.complain(&format!("{name}: too many shells in shells")).await;
            return 2;
        }
        let (mut script, mut at) = (false, 0);
        while let Some(flags) = args.get(at).and_then(|arg| arg.strip_prefix(['-', '+'])) {
            for letter in flags.chars() {
                match letter {
                    'c' => script = true,
                    'x' => inner.state.trace = true,
                    'e' => inner.state.errexit = true,
                    _ => {}
                }
            }
            at += 1;
        }
        let Some(first) = args.get(at) else {
            if !script {
                return 0;
            }
            io.complain(&format!("{name}: -c requires an argument")).await;
            return 2;
        };
        if script {
            inner.state.arguments = args.get(at + 1..).map(<[String]>::to_vec).unwrap_or_default();
            return shell::script(&mut inner, first, io).await;
        }
        inner.state.arguments = args[at..].to_vec();
        match commands::whole(&*self.tree, &self.path(first)).await {
            Ok(text) => shell::script(&mut inner, &String::from_utf8_lossy(&text), io).await,
            Err(errno) => {
                io.complain(&format!("{name}: can't open '{first}': {}", text_of(errno))).await;
                127
            }
        }
    }
}

/// As busybox's `time` prints it: `0m 41.21s`.
fn minutes(took: Duration) -> String {
    let hundredths = took.as_millis() / 10;
    format!("{}m {}.{:02}s", hundredths / 6000, hundredths / 100 % 60, hundredths % 100)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_printed_as_busybox_does() {
        for (ms, want) in [(41_219, "0m 41.21s"), (400, "0m 0.40s"), (3_725_040, "62m 5.04s"), (0, "0m 0.00s")] {
            assert_eq!(minutes(Duration::from_millis(ms)), want);
        }
    }
}
