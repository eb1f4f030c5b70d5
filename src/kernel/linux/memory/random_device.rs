//! Keeps `std::random_device` of libstdc++ from `rdrand` and `rdseed`. No kernel can trap those, and many machines
//! cannot hide them either. RocksDB, for example, would write other bytes in each run.
//!
//! The library uses those instructions only if `cpuid` names Intel or AMD. So its code gets other names to compare
//! with, and it then asks the kernel.

use std::io;
use std::ops::Range;

use crate::image::Opened;

/// What `cpuid` returns in `ebx` for those two vendors.
const VENDORS: [&[u8; 4]; 2] = [b"Genu", b"Auth"];
const NO_VENDOR: &[u8; 4] = b"None";

pub fn is_its_library(path: &str) -> bool {
    path.rsplit('/').next().is_some_and(|name| name.starts_with("libstdc++.so"))
}

/// A copy of the library, whose `code` knows no vendor.
pub fn without_vendors(library: &Opened, code: Range<usize>) -> io::Result<Opened> {
    let mut bytes = library.bytes(0, library.len())?;

    for start in code {
        // This is `cmp` of a 32-bit register with a constant.
        if let Some([0x81, 0xf8..=0xff, constant @ ..]) = bytes.get_mut(start..start + 6)
            && VENDORS.iter().any(|vendor| *constant == **vendor)
        {
            constant.copy_from_slice(NO_VENDOR);
        }
    }
    Ok(Opened::Memory(bytes.into()))
}
