//! Reads the program's own x86-64 code: where instructions begin, and where jumps lead.
//!
//! `hints` overwrites the instructions that are found here, so an unknown encoding gives `None`, never a guess.

use std::ffi::c_void;

use libc::{Elf64_Ehdr, Elf64_Phdr};

/// The instruction of `std::hint::spin_loop`.
const PAUSE: [u8; 2] = [0xf3, 0x90];
const PREFIXES: [u8; 11] = [0x26, 0x2e, 0x36, 0x3e, 0x64, 0x65, 0x66, 0x67, 0xf0, 0xf2, 0xf3];

unsafe extern "C" {
    static __ehdr_start: Elf64_Ehdr;
    /// The start of the function that has the byte before `address`; null without unwind tables.
    fn _Unwind_FindEnclosingFunction(address: *const c_void) -> *const c_void;
}

/// The address at which the program is loaded.
pub(super) fn base() -> usize {
    &raw const __ehdr_start as usize
}

/// The segments of the program that hold code. They must not be used once one of their instructions is overwritten.
fn segments() -> Vec<&'static [u8]> {
    // SAFETY: the linker maps the ELF header, and the program headers after it.
    let headers = unsafe {
        let first = base() + __ehdr_start.e_phoff as usize;
        std::slice::from_raw_parts(first as *const Elf64_Phdr, __ehdr_start.e_phnum.into())
    };
    let loaded = || headers.iter().filter(|header| header.p_type == libc::PT_LOAD);
    let lowest = loaded().map(|header| header.p_vaddr).min().unwrap_or_default();

    let mut segments = Vec::new();
    for header in loaded().filter(|header| header.p_flags & libc::PF_X != 0) {
        let start = base() + (header.p_vaddr - lowest) as usize;
        // SAFETY: the segment is mapped and readable.
        segments.push(unsafe { std::slice::from_raw_parts(start as *const u8, header.p_filesz as usize) });
    }
    segments
}

/// The addresses of all `pause` instructions in the program.
pub(super) fn pauses() -> Vec<usize> {
    let mut found = Vec::new();
    for mut rest in segments() {
        loop {
            // SAFETY: it reads the slice. glibc's search is fast in a debug build too.
            let address = unsafe { libc::memchr(rest.as_ptr().cast(), PAUSE[0].into(), rest.len()) } as usize;
            if address == 0 {
                break;
            }

            let offset = address - rest.as_ptr() as usize;
            if offset + 1 < rest.len() && rest[offset + 1] == PAUSE[1] && instruction_at(address).is_some() {
                found.push(address);
            }
            rest = &rest[offset + 1..];
        }
    }
    found
}

/// The instruction that begins at this address, if one does. The same bytes can also be part of a longer instruction, so this decodes
/// their function from its start.
pub(super) fn instruction_at(address: usize) -> Option<&'static [u8]> {
    let segment = segments().into_iter().find(|segment| segment.as_ptr_range().contains(&(address as *const u8)))?;
    // SAFETY: it only searches the unwind tables.
    let function = unsafe { _Unwind_FindEnclosingFunction((address + 1) as *const c_void) } as usize;

    let wanted = address - segment.as_ptr() as usize;
    let mut offset = function.checked_sub(segment.as_ptr() as usize)?;
    while offset < wanted {
        offset += length(&segment[offset..])?;
    }
    if offset != wanted {
        return None;
    }
    segment.get(offset..offset + length(&segment[offset..])?)
}

/// What follows an opcode.
enum Operands {
    /// So many bytes.
    Immediate(usize),
    /// A ModRM byte with its address, and then so many bytes.
    ModRm(usize),
}

/// The length of the first instruction.
fn length(code: &[u8]) -> Option<usize> {
    let mut at = 0;
    while PREFIXES.contains(code.get(at)?) {
        at += 1;
    }
    let prefixes = &code[..at];

    let has_rex = code[at] & 0xf0 == 0x40;
    let is_wide = has_rex && code[at] & 8 != 0;
    at += usize::from(has_rex);

    let (opcode_length, operands) = match code[at..] {
        [0x0f, 0x38, ..] => (3, Operands::ModRm(0)),
        [0x0f, 0x3a, ..] => (3, Operands::ModRm(1)),
        [0x0f, opcode, ..] => (2, two_byte_operands(opcode)),
        // VEX with two and with three bytes, and EVEX.
        [0xc5, _, opcode, ..] => (3, vector_operands(1, opcode)?),
        [0xc4, map, _, opcode, ..] => (4, vector_operands(map & 0x1f, opcode)?),
        [0x62, map, _, _, opcode, ..] => (5, vector_operands(map & 7, opcode)?),
        [opcode, ..] => (1, one_byte_operands(opcode, code.get(at + 1).copied(), prefixes, is_wide)?),
        [] => return None,
    };
    at += opcode_length;

    match operands {
        Operands::Immediate(bytes) => Some(at + bytes),
        Operands::ModRm(bytes) => Some(at + address_length(code.get(at..)?)? + bytes),
    }
}

fn one_byte_operands(opcode: u8, modrm: Option<u8>, prefixes: &[u8], is_wide: bool) -> Option<Operands> {
    use Operands::{Immediate, ModRm};

    let word = if !is_wide && prefixes.contains(&0x66) { 2 } else { 4 };
    // In some groups, these bits select the operation.
    let operation = modrm.unwrap_or_default() >> 3 & 7;

    Some(match opcode {
        0x00..=0x3f if opcode & 7 < 4 => ModRm(0),
        0x00..=0x3f if opcode & 7 == 4 => Immediate(1),
        0x00..=0x3f if opcode & 7 == 5 => Immediate(word),
        0x50..=0x5f | 0x6c..=0x6f | 0x90..=0x99 | 0x9b..=0x9f | 0xa4..=0xa7 | 0xaa..=0xaf => Immediate(0),
        0xc3 | 0xc9 | 0xcb | 0xcc | 0xcf | 0xd7 | 0xec..=0xef | 0xf1 | 0xf4 | 0xf5 | 0xf8..=0xfd => Immediate(0),
        0x6a | 0x70..=0x7f | 0xa8 | 0xb0..=0xb7 | 0xcd | 0xe0..=0xe7 | 0xeb => Immediate(1),
        0xc2 | 0xca => Immediate(2),
        0xc8 => Immediate(3),
        0xe8 | 0xe9 => Immediate(4),
        0xa0..=0xa3 => Immediate(if prefixes.contains(&0x67) { 4 } else { 8 }),
        0xb8..=0xbf if is_wide => Immediate(8),
        0x68 | 0xa9 | 0xb8..=0xbf => Immediate(word),
        0x6b | 0x80 | 0x83 | 0xc0 | 0xc1 | 0xc6 => ModRm(1),
        0x69 | 0x81 | 0xc7 => ModRm(word),
        0xf6 if operation < 2 => ModRm(1),
        0xf7 if operation < 2 => ModRm(word),
        0x8f if operation == 0 => ModRm(0),
        0x63 | 0x84..=0x8e | 0xd0..=0xd3 | 0xd8..=0xdf | 0xf6 | 0xf7 | 0xfe | 0xff => ModRm(0),
        _ => return None,
    })
}

/// For the opcodes after 0x0f.
const fn two_byte_operands(opcode: u8) -> Operands {
    match opcode {
        0x05..=0x09 | 0x0b | 0x0e | 0x30..=0x37 | 0x77 | 0xa0..=0xa2 | 0xa8..=0xaa | 0xc8..=0xcf => {
            Operands::Immediate(0)
        }
        0x80..=0x8f => Operands::Immediate(4),
        0x0f | 0x70..=0x73 | 0xa4 | 0xac | 0xba | 0xc2 | 0xc4..=0xc6 => Operands::ModRm(1),
        _ => Operands::ModRm(0),
    }
}

const fn vector_operands(map: u8, opcode: u8) -> Option<Operands> {
    match map {
        1 => Some(two_byte_operands(opcode)),
        2 => Some(Operands::ModRm(0)),
        3 => Some(Operands::ModRm(1)),
        _ => None,
    }
}

/// The length of a ModRM byte with its SIB byte and its displacement.
fn address_length(code: &[u8]) -> Option<usize> {
    let modrm = *code.first()?;
    let mode = modrm >> 6;
    let has_sib = mode != 3 && modrm & 7 == 4;
    let base_register = if has_sib { code.get(1)? & 7 } else { modrm & 7 };

    let displacement = match (mode, base_register) {
        (0, 5) | (2, _) => 4,
        (1, _) => 1,
        _ => 0,
    };
    Some(1 + usize::from(has_sib) + displacement)
}

/// A `jmp` or a conditional jump to a fixed address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Jump {
    /// As the low four bits of the opcode have it.
    condition: Option<u8>,
    length: usize,
    /// From the next instruction.
    distance: i32,
}

impl Jump {
    /// A `pause` has the effect of this jump.
    pub const PAUSE: Self = Self { condition: None, length: PAUSE.len(), distance: 0 };

    /// The jump, if the instruction is one. `byte` reads only as far as the instruction goes.
    pub fn decode(byte: impl Fn(usize) -> u8) -> Option<Self> {
        let near = |at: usize| i32::from_le_bytes([byte(at), byte(at + 1), byte(at + 2), byte(at + 3)]);
        let (condition, length, distance) = match byte(0) {
            0xeb => (None, 2, byte(1).cast_signed().into()),
            0xe9 => (None, 5, near(1)),
            0x70..=0x7f => (Some(byte(0) & 0xf), 2, byte(1).cast_signed().into()),
            0x0f if byte(1) & 0xf0 == 0x80 => (Some(byte(1) & 0xf), 6, near(2)),
            _ => return None,
        };
        Some(Self { condition, length, distance })
    }

    /// What the jump adds to the instruction pointer under these flags.
    pub fn offset(self, flags: i64) -> i64 {
        let is_taken = self.condition.is_none_or(|condition| holds(condition, flags));
        self.length as i64 + if is_taken { i64::from(self.distance) } else { 0 }
    }
}

fn holds(condition: u8, flags: i64) -> bool {
    let [carry, parity, zero, sign, overflow] = [0, 2, 6, 7, 11].map(|bit| flags >> bit & 1 == 1);
    let tested = match condition >> 1 {
        0 => overflow,
        1 => carry,
        2 => zero,
        3 => carry || zero,
        4 => sign,
        5 => parity,
        6 => sign != overflow,
        _ => zero || sign != overflow,
    };
    let is_negated = condition & 1 == 1;
    tested != is_negated
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn instructions_have_their_lengths() {
        for (text, code) in [
            ("pause", &PAUSE[..]),
            ("call", &[0xe8, 0xf3, 0x90, 0, 0]),
            ("mov rax, imm64", &[0x48, 0xb8, 1, 2, 3, 4, 5, 6, 7, 8]),
            ("mov word [rsp + 8], imm16", &[0x66, 0xc7, 0x44, 0x24, 8, 1, 2]),
            ("lea rdi, [rip + disp32]", &[0x48, 0x8d, 0x3d, 0xf3, 0x90, 0, 0]),
            ("mov rax, fs:0", &[0x64, 0x48, 0x8b, 0x04, 0x25, 0, 0, 0, 0]),
            ("test cl, 1", &[0xf6, 0xc1, 1]),
            ("neg cl", &[0xf6, 0xd9]),
            ("lock cmpxchg [rdi], esi", &[0xf0, 0x0f, 0xb1, 0x37]),
            ("palignr xmm0, xmm1, 8", &[0x66, 0x0f, 0x3a, 0x0f, 0xc1, 8]),
            ("vzeroupper", &[0xc5, 0xf8, 0x77]),
            ("vpbroadcastb ymm0, xmm0", &[0xc4, 0xe2, 0x7d, 0x78, 0xc0]),
            ("vmovups zmm0, [rdi + 64]", &[0x62, 0xf1, 0x7c, 0x48, 0x10, 0x47, 1]),
        ] {
            assert_eq!(length(code), Some(code.len()), "{text}");
        }
        assert_eq!(length(&[0x06]), None);
    }

    #[test]
    fn the_bytes_of_a_pause_within_another_instruction_are_none() {
        #[unsafe(naked)]
        extern "C" fn sample() {
            std::arch::naked_asm!(".cfi_startproc", "mov eax, 0x90f3", "pause", "ret", ".cfi_endproc")
        }
        let start = sample as *const () as usize;

        let mut found = pauses();
        found.retain(|address| (start..start + 8).contains(address));
        assert_eq!(found, [start + 5]);
    }

    #[test]
    fn a_jump_follows_the_flags() {
        const ZERO: i64 = 1 << 6;
        const SIGN: i64 = 1 << 7;

        for (text, code, flags, offset) in [
            ("jmp", &[0xeb, 0xfe][..], 0, 0),
            ("jne", &[0x75, 0xf0], 0, -14),
            ("jne", &[0x75, 0xf0], ZERO, 2),
            ("jl", &[0x0f, 0x8c, 0, 0xff, 0xff, 0xff], SIGN, -250),
            ("jg", &[0x0f, 0x8f, 0, 0xff, 0xff, 0xff], SIGN, 6),
        ] {
            assert_eq!(Jump::decode(|at| code[at]).unwrap().offset(flags), offset, "{text}");
        }
        assert_eq!(Jump::decode(|_| 0xc3), None);
    }
}
