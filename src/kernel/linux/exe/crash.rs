//! The end of an executable's process: finds the place of a crash, and reports the crash of a child.
//!
//! The place is the innermost frame of the program's own code. A crash in `memcpy` or `abort` belongs to the caller.

use gimli::{BaseAddresses, CfaRule, EhFrame, LittleEndian, RegisterRule, UnwindContext, UnwindSection, X86_64};
use stormglass_lab::__private::{EndCause, Ended, Excuse, ProcessEnd};

use crate::Exit;
use crate::ending::{
    ChildCrashes, Trap, is_crash_of_child, is_crash_of_hook, is_crash_signal, is_helper, logged_runtime_error,
    recovered_go_error,
};
use crate::image::elf::Elf;
use crate::image::tree::Content;
use crate::image::{Opened, symbols};
use crate::linux::process::Process;
use crate::real::register::{RBP, RIP, RSP};

const MOST_FRAMES: usize = 32;
/// A handler's own frames take less of its stack than this. Beyond it, the handler was left with `longjmp`.
const HANDLER_STACK: u64 = 1 << 20;

/// The beginnings of the names of the libraries that only carry out their callers' mistakes.
const SYSTEM_LIBRARIES: [&str; 9] =
    ["libc.so", "libc-", "ld-", "libpthread", "libstdc++", "libc++", "libgcc", "libjemalloc", "libtcmalloc"];
/// The same for their functions, in a static program.
const SYSTEM_FUNCTION_STARTS: [&str; 5] = ["__", "_int_", "_IO_", "std::", "core::"];
/// The whole names of the others. A program's own function may begin with such a name.
const SYSTEM_FUNCTIONS: &str = "calloc cfree free gsignal kill malloc malloc_consolidate malloc_printerr memchr memcmp memcpy memmove \
    memset pthread_kill realloc strcat strchr strcmp strcpy strdup strlen strncmp strncpy strnlen strrchr strstr";

/// A crash signal whose handler runs now.
#[derive(Clone, Copy)]
pub struct Handled {
    pub signal: i32,
    /// The address of its signal frame.
    pub frame: u64,
    /// The registers that it has interrupted.
    pub registers: [u64; 18],
}

impl Handled {
    /// Whether a thread with this stack pointer is still in the handler.
    pub const fn is_running_at(&self, stack: u64) -> bool {
        self.frame.wrapping_sub(stack) < HANDLER_STACK
    }
}

/// The registers that unwinding needs.
#[derive(Clone, Copy)]
struct Frame {
    instruction: u64,
    stack: u64,
    base: u64,
}

/// An instruction in a mapped file.
struct Code {
    file_name: String,
    /// None for a file that is not in the image.
    file: Option<Opened>,
    /// As the file counts addresses.
    address: u64,
}

impl Process {
    /// The name that it was started under. Its program may be the target of a link with that name.
    pub(super) fn invoked_name(&self) -> String {
        self.program.borrow().args.first().map_or_else(|| self.program_name(), |first| file_name(first).into())
    }

    fn is_go_program(&self) -> bool {
        let file = self.file_of_image(&self.program.borrow().path);
        file.is_none_or(|file| symbols::section(&file, ".go.buildinfo").is_some())
    }

    fn file_of_image(&self, path: &str) -> Option<Opened> {
        let Content::File(data) = &self.settings.image.as_ref()?.tree().get(path)?.content else { return None };
        data.open().ok()
    }

    pub(super) fn program_name(&self) -> String {
        file_name(&self.program.borrow().path).into()
    }

    /// Call it before the process's memory goes.
    pub(in crate::linux) fn note_end(&self, exit: Exit) {
        let Some(capture) = self.as_exe().and(self.settings.capture.as_ref()) else { return };
        self.record_end(exit);

        let is_child = self.is_child();
        if is_child && capture.child_crashes == ChildCrashes::Ignored {
            return;
        }

        let trap = self.trap(exit);
        let has_trapped = trap.is_some();
        let words = if is_child { &self.own_words } else { &capture.recent };
        words.note_exit(self.kernel.world.world_now(), trap);

        let is_hook = capture.child_crashes == ChildCrashes::OfHook;
        if !is_child && !is_hook {
            return;
        }
        if exit == Exit::Code(0) && !has_trapped {
            return self.note_success_of_child();
        }

        let mut end = words.classify(exit, self.settings.stop_signal);
        let is_crash = if is_hook { is_crash_of_hook(&end) } else { is_crash_of_child(&end, has_trapped) };
        if !is_crash {
            if capture.child_crashes == ChildCrashes::Fail && end.cause == EndCause::Deliberate {
                // An uncaught error of the network is no crash, but a worker that has died of it is missing.
                if end.panic.is_some() && self.kernel.has_child_lost_peer(self.owner, &end) {
                    self.expect_successor(&ProcessEnd { child_program: Some(self.program_name()), ..end.clone() });
                }
                self.note_failure_of_child(end);
            }
            return;
        }

        let program = self.program_name();
        let host = self.host_name();
        if capture.child_crashes == ChildCrashes::Warn {
            return self.kernel.reporter.warn(format!("a child process `{program}` on `{host}` has crashed: {exit}"));
        }

        end.child_program = Some(program);
        let excuse = match capture.child_crashes {
            ChildCrashes::Excused => Some(Excuse::MayCrash),
            _ => self.kernel.has_child_lost_peer(self.owner, &end).then_some(Excuse::PeerDown),
        };
        if excuse == Some(Excuse::PeerDown) {
            self.expect_successor(&end);
        }

        let at = self.kernel.world.world_now();
        self.kernel.reporter.report_end(Ended { host, process: self.owner.process, at, end, excuse });
    }

    /// Call it after each line of standard error. A runtime error is a crash even if it ends only one thread or one request.
    pub(in crate::linux) fn note_dead_thread(&self, line: &str) {
        let Some(capture) = self.as_exe().and(self.settings.capture.as_ref()) else { return };
        let Some(mut end) = capture.recent.end_of_thread() else {
            // The program's own code has caught it, and may have meant to.
            if let Some(error) = logged_runtime_error(line).filter(|_| capture.child_crashes == ChildCrashes::Fail) {
                self.kernel.reporter.warn(format!("`{}` has logged the runtime error `{error}`", self.program_name()));
            }
            return;
        };

        let program = self.program_name();
        let host = self.host_name();
        let excuse = match capture.child_crashes {
            ChildCrashes::Ignored | ChildCrashes::Warn | ChildCrashes::OfHook => return,
            _ if recovered_go_error(line).is_some() && !self.is_go_program() => {
                return self.kernel.reporter.warn(format!("`{program}` has quoted a runtime error of Go"));
            }
            _ if end.cause != EndCause::RuntimeError => {
                let place = end.site.map(|site| site.place).unwrap_or_default();
                return self.kernel.reporter.warn(format!("a thread of `{program}` has panicked at {place}"));
            }
            ChildCrashes::Excused => Some(Excuse::MayCrash),
            ChildCrashes::Fail => None,
        };

        end.child_program = Some(program);
        let at = self.kernel.world.world_now();
        self.kernel.reporter.report_end(Ended { host, process: self.owner.process, at, end, excuse });
    }

    /// The crash signal that ends the process. A handler of it may end the process in any way.
    fn trap(&self, exit: Exit) -> Option<Trap> {
        let is_running =
            self.kernel.executables.current.borrow().upgrade().is_some_and(|current| current.id == self.id);
        let thread = self.exe().current.borrow().clone();
        let registers = thread.registers.get().general();

        let is_in_handler = |handled: &Handled| handled.is_running_at(registers[RSP]);
        let (signal, registers) = match (thread.handled_crash.get().filter(is_in_handler), exit) {
            (_, Exit::Signal(signal)) if !is_crash_signal(signal) => return None,
            _ if !is_running => return None,
            (Some(handled), _) => (handled.signal, handled.registers),
            (None, Exit::Signal(signal)) => (signal, registers),
            (None, Exit::Code(_)) => return None,
        };

        let innermost = Frame { instruction: registers[RIP], stack: registers[RSP], base: registers[RBP] };
        Some(Trap { signal, place: self.place_of(innermost) })
    }

    fn place_of(&self, mut frame: Frame) -> Option<String> {
        let mut first = None;

        for depth in 0..MOST_FRAMES {
            let Some(code) = self.code_at(frame.instruction) else {
                // After a call through a bad pointer, the return address is on top of the stack.
                let Some(caller) = self.word_at(frame.stack).filter(|_| depth == 0) else { break };
                frame = Frame { instruction: caller.wrapping_sub(1), stack: frame.stack + 8, ..frame };
                continue;
            };

            let function = code.file.as_ref().and_then(|file| symbols::function_at(file, code.address));
            let place = match &function {
                // A mangled name of Rust has the hashes of its crates, which differ between builds.
                Some((name, offset)) => format!("{} {:#}+{offset:#x}", code.file_name, rustc_demangle::demangle(name)),
                None => format!("{}+{:#x}", code.file_name, code.address),
            };

            let is_in_library = SYSTEM_LIBRARIES.iter().any(|start| code.file_name.starts_with(start));
            if !is_in_library && !function.is_some_and(|(name, _)| is_system(&name)) {
                return Some(place);
            }

            first.get_or_insert(place);
            let Some(caller) = self.caller_of(frame, &code) else { break };
            frame = caller;
        }
        first
    }

    fn code_at(&self, instruction: u64) -> Option<Code> {
        let (path, base) = self.memory().region_at(instruction as usize)?.label?;
        let offset = instruction.wrapping_sub(base as u64);

        let file = self.file_of_image(&path);
        let address = file.as_ref().and_then(Elf::read).and_then(|elf| {
            let segment =
                elf.loaded().find(|segment| (segment.offset..segment.offset + segment.stored).contains(&offset))?;
            Some(offset - segment.offset + segment.address)
        });
        Some(Code { file_name: file_name(&path).into(), file, address: address.unwrap_or(offset) })
    }

    pub(super) fn word_at(&self, address: u64) -> Option<u64> {
        let mut word = [0; 8];
        self.memory().space.as_ref()?.peek(address as usize, &mut word).ok()?;
        Some(u64::from_ne_bytes(word))
    }

    /// One step of unwinding, by the file's call frame information.
    fn caller_of(&self, frame: Frame, code: &Code) -> Option<Frame> {
        let section = symbols::section(code.file.as_ref()?, ".eh_frame")?;
        let table = EhFrame::new(&section.bytes, LittleEndian);
        let bases = BaseAddresses::default().set_eh_frame(section.address);

        let mut context = Box::new(UnwindContext::new());
        let row = table.unwind_info_for_address(&bases, &mut context, code.address, EhFrame::cie_from_offset).ok()?;

        let stack = match *row.cfa() {
            CfaRule::RegisterAndOffset { register: X86_64::RSP, offset } => frame.stack.wrapping_add_signed(offset),
            CfaRule::RegisterAndOffset { register: X86_64::RBP, offset } => frame.base.wrapping_add_signed(offset),
            _ => return None,
        };
        let saved = |register| match row.register(register) {
            Some(RegisterRule::Offset(offset)) => self.word_at(stack.wrapping_add_signed(offset)),
            _ => None,
        };

        // A return address may be the first instruction of the next function.
        let instruction = saved(X86_64::RA)?.wrapping_sub(1);
        Some(Frame { instruction, stack, base: saved(X86_64::RBP).unwrap_or(frame.base) })
    }
}

fn is_system(function: &str) -> bool {
    is_helper(function)
        || SYSTEM_FUNCTION_STARTS.iter().any(|start| function.starts_with(start))
        || SYSTEM_FUNCTIONS.split(' ').any(|name| name == function)
}

fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}
