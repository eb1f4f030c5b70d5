//! Keeps `std::random_device` of libstdc++ from `rdrand` and `rdseed`. No kernel can trap those, and many machines
//! cannot hide them either. RocksDB, for example, would write other bytes in each run.
//!
//! The library uses those instructions only if `cpuid` names Intel or AMD. So its code gets other names to compare
//! with, and it then asks the kernel.

use memchr::memmem;

use crate::image::Opened;
use crate::linux::Result;
use crate::real::{Mapping, Space};

/// What `cpuid` returns in `ebx` for those two vendors.
const VENDORS: [&[u8; 4]; 2] = [b"Genu", b"Auth"];
const NO_VENDOR: &[u8; 4] = b"None";
/// The bytes of an instruction that compares with one. The pieces that are read overlap, so that none is cut.
const COMPARISON: usize = 6;
const PIECE: usize = 64 << 10;

pub fn is_its_library(path: &str) -> bool {
    path.rsplit('/').next().is_some_and(|name| name.starts_with("libstdc++.so"))
}

/// Changes a private mapping of the library's code, which begins at this offset of its file. That copies only the pages
/// that name a vendor, and a health check may load the library every second.
pub fn hide_vendors(space: &Space, library: &Opened, offset: usize, code: Mapping, protection: i32) -> Result<()> {
    let protect =
        |protection: i32| space.call(libc::SYS_mprotect, [code.start, code.len(), protection as usize, 0, 0, 0]);
    protect(protection | libc::PROT_WRITE)?;

    let mut buffer = vec![0; PIECE + COMPARISON - 1];
    for start in (0..code.len()).step_by(PIECE) {
        let len = library.read_at((offset + start) as u64, &mut buffer)?.min(code.len() - start);
        let bytes = &buffer[..len];

        for place in VENDORS.iter().flat_map(|vendor| memmem::find_iter(bytes, vendor)) {
            // This is `cmp` of a 32-bit register with a constant.
            if let [.., 0x81, 0xf8..=0xff] = bytes[..place] {
                space.poke(code.start + start + place, NO_VENDOR)?;
            }
        }
    }
    protect(protection).map(drop)
}
