//! Loads a program into a new address space. The simulator does that itself, so it decides on addresses, `AT_RANDOM` and the vDSO.

use std::ops::Range;
use std::rc::Rc;

use libc::{PROT_READ, PROT_WRITE};
use stormglass_lab::trace::{Digest, Rolling};
use stormglass_lab::world::disk::Attributes;

use super::loaded::{Mapped, ThreadSetup};
use crate::image::Opened;
use crate::image::elf::Elf;
use crate::linux::credentials::Ids;
use crate::linux::memory::{Memory, PAGE};
use crate::linux::process::{Process, Program};
use crate::linux::{Errno, Error, Result, require};
use crate::real::register::{FLAGS, RIP, RSP};
use crate::real::{Context, LIMIT, Mapping, Space, VDSO};

const PROGRAM_AT: usize = 0x5555_5540_0000;
const HEAP_AT: usize = 0x5600_0000_0000;
const LOADER_AT: usize = 0x6fff_8000_0000;
const VDSO_AT: usize = 0x6fff_c000_0000;
const STACK_END: usize = 0x6fff_ff80_0000;
/// The addresses of the loader's code.
pub const LOADER: Range<usize> = LOADER_AT..VDSO_AT;
const RANDOM_BYTES: usize = 16;
/// The bytes of `AT_RANDOM` are the last text of the first stack. Their NUL and one word follow them.
pub const RANDOM_AT: usize = STACK_END - 8 - 1 - RANDOM_BYTES;
/// The stack has the size of its limit, within these bounds.
const STACK_SIZES: [u64; 2] = [8 << 20, 1000 << 20];
/// Scripts whose interpreter is a script.
const DEEPEST: usize = 4;
/// Interrupts are on, and bit 1 is always set.
const FIRST_FLAGS: u64 = 0x202;
const NO_PROGRAM: Error = Errno(libc::ENOEXEC);

struct File {
    path: String,
    data: Opened,
    /// The user and the group that its set-ID bits give to its process.
    set_ids: [Option<u32>; 2],
}

/// What a program starts with.
struct Start<'n> {
    name: &'n [u8],
    file: File,
    elf: Elf,
    loader: Option<(File, Elf)>,
    args: Vec<Vec<u8>>,
    environment: Vec<Vec<u8>>,
    /// Of its user and its group.
    ids: [Ids; 2],
}

fn with_elf(file: File) -> Result<(File, Elf)> {
    Elf::read(&file.data).map(|elf| (file, elf)).ok_or(NO_PROGRAM)
}

/// Maps the segments, and returns what was added to their addresses.
fn map(memory: &Memory, space: &Space, File { path, data, .. }: &File, elf: &Elf, at: usize) -> Result<u64> {
    let base = if elf.movable { at } else { 0 };
    let (file, start) = data.mappable()?;
    let data = Opened::File { file, start, len: data.len() };
    for segment in elf.loaded() {
        let (address, flags) = (base + segment.address as usize, segment.flags as i32);
        let (start, stored) = (address / PAGE * PAGE, address + segment.stored as usize);
        let end = (address + segment.len as usize).next_multiple_of(PAGE);
        let fits = segment.stored <= segment.len && segment.offset + segment.stored <= data.len() && end <= LIMIT;
        require(fits && (segment.stored == 0 || segment.offset as usize % PAGE == address % PAGE), libc::ENOEXEC)?;
        // ELF has read and execute the other way round.
        let protection = flags >> 2 & 1 | flags & 2 | (flags & 1) << 2;
        let zeros = if segment.stored == 0 { start } else { stored.next_multiple_of(PAGE) };
        if start < zeros {
            let offset = segment.offset - (address - start) as u64;
            memory.map_private(Mapping { start, end: zeros }, protection, Some((&data, offset)), Some(path))?;
            let _ = (segment.len > segment.stored).then(|| space.poke(stored, &vec![0; zeros - stored]));
        }
        if zeros < end {
            memory.map_private(Mapping { start: zeros, end }, protection, None, None)?;
        }
    }
    Ok(base as u64)
}

/// The first stack: the texts at the top, and below them `argc`, the lists, and the auxiliary vector. Returns the stack pointer.
fn write_stack(
    space: &Space,
    lists: [&[Vec<u8>]; 2],
    extra: [(u64, &[u8]); 3],
    mut auxiliary: Vec<[u64; 2]>,
) -> Result<u64> {
    let all = lists.into_iter().flatten().map(Vec::as_slice).chain(extra.iter().map(|(_, bytes)| *bytes));
    let start = STACK_END - 8 - all.map(|text| text.len() + 1).sum::<usize>();
    let (mut texts, mut words) = (Vec::new(), vec![lists[0].len() as u64]);
    let mut add = |text: &[u8]| {
        texts.extend(text.iter().chain(&[0]));
        (start + texts.len() - text.len() - 1) as u64
    };
    lists.into_iter().for_each(|list| words.extend(list.iter().map(|text| add(text)).chain([0])));
    auxiliary.extend(extra.map(|(kind, bytes)| [kind, add(bytes)]).into_iter().chain([[libc::AT_NULL, 0]]));
    let words: Vec<u8> = words.iter().chain(auxiliary.iter().flatten()).flat_map(|word| word.to_ne_bytes()).collect();
    let top = (start - words.len()) & !15;
    space.poke(start, &texts).and(space.poke(top, &words)).or(Err(Errno(libc::E2BIG))).map(|()| top as u64)
}

impl Process {
    async fn open_program(&self, path: &[u8]) -> Result<File> {
        if let Some((path, data)) = self.program_on_mount(path).await? {
            return Ok(File { path, data, set_ids: [None; 2] });
        }

        let path = self.resolve_at(libc::AT_FDCWD, path, true)?;
        let node = self.node_at(&path)?;
        require(node.kind() == libc::S_IFREG && node.attributes.mode & 0o111 != 0, libc::EACCES)?;
        require(!self.container.forbids_programs_at(&path), libc::EACCES)?;
        self.check_access(&node, &path, libc::X_OK)?;

        let Attributes { mode, owner: [user, group], .. } = node.attributes;
        let sets_group = mode & libc::S_ISGID != 0 && mode & libc::S_IXGRP != 0;
        let set_ids = [(mode & libc::S_ISUID != 0).then_some(user), sets_group.then_some(group)];
        Ok(File { data: self.content(&node)?, path, set_ids })
    }

    /// The program that runs a file, and its arguments. Those of a script are its interpreter's.
    async fn interpret(&self, mut path: Vec<u8>, mut args: Vec<Vec<u8>>) -> Result<(File, Vec<Vec<u8>>)> {
        for _ in 0..=DEEPEST {
            let file = self.open_program(&path).await?;
            let head = file.data.bytes(0, 256)?;
            let Some(line) = head.strip_prefix(b"#!").and_then(|rest| rest.split(|byte| *byte == b'\n').next()) else {
                return Ok((file, args));
            };
            let words =
                line.trim_ascii().splitn(2, |byte| b" \t".contains(byte)).map(|word| word.trim_ascii().to_vec());
            args = words.chain([path]).chain(args.into_iter().skip(1)).collect();
            path = args[0].clone();
        }
        Err(Errno(libc::ELOOP))
    }

    /// Replaces the memory of the process, and returns the context of its first thread, with what that thread has told
    /// the kernel. After an error the process is unchanged.
    pub(super) async fn load(
        &self,
        name: &[u8],
        args: Vec<Vec<u8>>,
        environment: Vec<Vec<u8>>,
    ) -> Result<(Context, ThreadSetup)> {
        let (file, args) = self.interpret(name.into(), args).await?;
        let (file, elf) = with_elf(file)?;
        let loader = match &elf.interpreter {
            Some(path) => Some(with_elf(self.open_program(path.as_bytes()).await?)?),
            None => None,
        };

        let credentials = self.credentials.borrow().after_exec(file.set_ids);
        let start = Start { name, file, elf, loader, args, environment, ids: credentials.ids };
        let mut random = [0; RANDOM_BYTES];
        self.entropy.borrow_mut().fill(&mut random);

        let digest = self.digest_of(&start);
        let (mapped, watch) = match self.copy_of_loaded(digest, &random)? {
            Some(copy) => (copy, None),
            None => {
                let files = start.loader.as_ref().map(|(loader, _)| [&*start.file.path, &loader.path]);
                (self.map_program(&start, &random)?, files.and_then(|files| self.watch_loader(digest, files)))
            }
        };

        let Start { file, args, environment, .. } = start;
        let args = args.iter().map(|arg| String::from_utf8_lossy(arg).into()).collect();
        let environment = environment.iter().flat_map(|entry| entry.iter().copied().chain([0])).collect();
        let name = String::from_utf8_lossy(name).rsplit('/').next().map(String::from);
        self.program.replace(Program { path: file.path, name, args, environment });
        self.credentials.replace(credentials);
        self.release_all_robust_futexes();
        self.memory.replace(Rc::new(mapped.memory));
        self.exe().watch.replace(watch);
        Ok((mapped.context, mapped.thread))
    }

    /// Two starts with the same digest give a loader the same inputs, apart from its files. Their devices depend on the host.
    fn digest_of(&self, start: &Start<'_>) -> Digest {
        let mut rolling = Rolling::default();
        rolling.word(self.host().0.into());
        rolling.bytes(start.name);
        rolling.bytes(start.file.path.as_bytes());
        rolling.bytes(start.loader.as_ref().map_or("", |(loader, _)| &loader.path).as_bytes());

        for list in [&start.args, &start.environment] {
            rolling.word(list.len() as u64);
            for text in list {
                rolling.bytes(text);
            }
        }
        for ids in start.ids {
            rolling.word(ids.real.into());
            rolling.word(ids.effective.into());
        }
        for resource in [libc::RLIMIT_STACK, libc::RLIMIT_AS, libc::RLIMIT_DATA, libc::RLIMIT_NOFILE] {
            for limit in self.limit(resource) {
                rolling.word(limit);
            }
        }
        rolling.digest()
    }

    /// A new address space, in which the program or its loader is about to begin.
    fn map_program(&self, start: &Start<'_>, random: &[u8]) -> Result<Mapped> {
        let Start { name, file, elf, loader, args, environment, ids } = start;
        let vdso = with_elf(File { path: "[vdso]".into(), data: Opened::Memory(VDSO.into()), set_ids: [None; 2] })?;

        let (space, mut context) = self.on_machine(Space::new())?;
        let memory = Memory::new(space);
        let space = memory.space.as_ref().ok_or(NO_PROGRAM)?;
        let base = map(&memory, space, file, elf, PROGRAM_AT)?;
        let loader_base =
            loader.as_ref().map(|(file, elf)| map(&memory, space, file, elf, LOADER_AT)).transpose()?.unwrap_or(0);
        map(&memory, space, &vdso.0, &vdso.1, VDSO_AT)?;
        let stack_size = self.limit(libc::RLIMIT_STACK)[0].clamp(STACK_SIZES[0], STACK_SIZES[1]) as usize;
        let stack = Mapping { start: STACK_END - stack_size.next_multiple_of(PAGE), end: STACK_END };
        memory.map_private(stack, PROT_READ | PROT_WRITE, None, Some("[stack]"))?;
        memory.heap_end.set(HEAP_AT);

        let holder =
            elf.loaded().find(|segment| (segment.offset..segment.offset + segment.stored).contains(&elf.headers));
        let headers = holder.map_or(0, |segment| base + segment.address + elf.headers - segment.offset);
        let entry = base.wrapping_add(elf.entry);
        let [user, group] = *ids;
        let auxiliary = vec![
            [libc::AT_SYSINFO_EHDR, VDSO_AT as u64],
            [libc::AT_PAGESZ, PAGE as u64],
            [libc::AT_CLKTCK, 100],
            [libc::AT_PHDR, headers],
            [libc::AT_PHENT, 56],
            [libc::AT_PHNUM, elf.segments.len() as u64],
            [libc::AT_BASE, loader_base],
            [libc::AT_ENTRY, entry],
            [libc::AT_UID, user.real.into()],
            [libc::AT_EUID, user.effective.into()],
            [libc::AT_GID, group.real.into()],
            [libc::AT_EGID, group.effective.into()],
            [libc::AT_SECURE, (user.real != user.effective || group.real != group.effective).into()],
        ];
        memory.auxiliary.replace(
            auxiliary.iter().chain(&[[libc::AT_NULL, 0]]).flatten().flat_map(|word| word.to_ne_bytes()).collect(),
        );
        // `RANDOM_AT` relies on this order.
        let extra = [(libc::AT_EXECFN, *name), (libc::AT_PLATFORM, b"x86_64"), (libc::AT_RANDOM, random)];
        context.registers[RSP] = write_stack(space, [args, environment], extra, auxiliary)?;
        context.registers[RIP] = loader.as_ref().map_or(entry, |(_, elf)| loader_base.wrapping_add(elf.entry));
        context.registers[FLAGS] = FIRST_FLAGS;
        Ok(Mapped { memory, context, thread: ThreadSetup::default() })
    }

    pub(super) fn brk(&self, wanted: usize) -> usize {
        let memory = self.memory();
        if (HEAP_AT..LOADER_AT).contains(&wanted) {
            let [old, new] = [memory.heap_end.get(), wanted].map(|end| end.next_multiple_of(PAGE));
            let range = Mapping { start: old.min(new), end: old.max(new) };
            let moved = match new.cmp(&old) {
                std::cmp::Ordering::Equal => true,
                std::cmp::Ordering::Less => memory.unmap(range).is_ok(),
                std::cmp::Ordering::Greater => {
                    memory.is_free(range) && memory.map_private(range, PROT_READ | PROT_WRITE, None, None).is_ok()
                }
            };
            moved.then(|| memory.heap_end.set(wanted));
        }
        memory.heap_end.get()
    }
}
