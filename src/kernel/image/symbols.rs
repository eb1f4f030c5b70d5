//! The sections and the names of functions in an ELF file, to say where a program has crashed.

use super::Opened;
use super::elf::{number, text};

const SECTION_HEADER: u64 = 64;
const SYMBOL: usize = 24;
/// The type of a symbol that is a function.
const FUNCTION: u8 = 2;
/// The most bytes of a section that are read.
const LARGEST: u64 = 1 << 28;

pub struct Section {
    /// Where it is in memory, as the file counts addresses.
    pub address: u64,
    pub bytes: Vec<u8>,
}

/// The section of this name.
pub fn section(file: &Opened, name: &str) -> Option<Section> {
    let head = file.bytes(0, 64).ok()?;
    let table = file.bytes(number(&head, 40, 8)?, SECTION_HEADER * number(&head, 60, 2)?).ok()?;
    let headers = Vec::from_iter(table.chunks(SECTION_HEADER as usize));

    let content = |header: &[u8]| file.bytes(number(header, 24, 8)?, number(header, 32, 8)?.min(LARGEST)).ok();
    let names = content(headers.get(number(&head, 62, 2)? as usize)?)?;
    let name_of = |header: &[u8]| text(names.get(number(header, 0, 4)? as usize..)?);

    let header = headers.into_iter().find(|header| name_of(header).is_some_and(|own| own == name))?;
    Some(Section { address: number(header, 16, 8)?, bytes: content(header)? })
}

/// The function that has this address, and the offset of the address in it.
pub fn function_at(file: &Opened, address: u64) -> Option<(String, u64)> {
    [(".symtab", ".strtab"), (".dynsym", ".dynstr")].into_iter().find_map(|(symbols, names)| {
        let table = section(file, symbols)?;
        let (entries, _) = table.bytes.as_chunks::<SYMBOL>();
        let (name, offset) = entries.iter().find_map(|symbol| {
            let offset = address.checked_sub(number(symbol, 8, 8)?)?;
            (symbol[4] & 0xf == FUNCTION && offset < number(symbol, 16, 8)?).then_some((number(symbol, 0, 4)?, offset))
        })?;
        Some((readable(&text(section(file, names)?.bytes.get(name as usize..)?)?), offset))
    })
}

/// The identifiers of a C++ or Rust symbol. Rust's hash is left out, since it changes with each build.
fn readable(symbol: &str) -> String {
    let Some(mut rest) = symbol.strip_prefix("_Z") else { return symbol.into() };
    rest = rest.trim_start_matches(|letter: char| !letter.is_ascii_digit());

    let mut path = Vec::new();
    while let Some(digits) = rest.find(|letter: char| !letter.is_ascii_digit()).filter(|digits| *digits > 0) {
        let len = rest[..digits].parse().unwrap_or(usize::MAX);
        let Some((identifier, after)) = rest[digits..].split_at_checked(len) else { break };

        let is_hash = len == 17 && identifier.starts_with('h');
        path.extend((!is_hash).then_some(identifier));
        rest = after;
    }
    if path.is_empty() { symbol.into() } else { path.join("::") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mangled_name_keeps_its_path() {
        for (symbol, want) in [
            ("replay", "replay"),
            ("_ZN5store3Log6replayEPi", "store::Log::replay"),
            ("_ZN2db5flush17h0123456789abcdefE", "db::flush"),
        ] {
            assert_eq!(readable(symbol), want);
        }
    }
}
