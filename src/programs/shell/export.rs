//! Copies files and processes of a simulated host to this machine.
//!
//! Every file is new, so nothing is replaced and no link is followed. Only the user can read it, since it may have secrets.

use std::collections::BTreeSet;
use std::fs::{DirBuilder, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, symlink};
use std::path::Path;

use stormglass_kernel::inspect::{Found, Inspector};
use stormglass_lab::__private::driver::shell_word;

/// Bytes of one copy.
const LARGEST: u64 = 4 << 30;
/// Where an image has separate debug symbols.
const SYMBOLS: &str = "/usr/lib/debug";

fn create(path: &Path) -> io::Result<File> {
    OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)
}

fn create_directory(path: &Path) -> io::Result<()> {
    DirBuilder::new().mode(0o700).create(path)
}

/// Returns the number of files, and their bytes.
fn copy_tree(inspector: &dyn Inspector, from: String, to: &Path) -> io::Result<(u64, u64)> {
    let mut files = 0;
    let mut bytes = 0;

    let mut left = vec![(from, to.to_owned())];
    while let Some((from, to)) = left.pop() {
        match inspector.find(&from)? {
            Found::Directory(_) if ["/dev", "/proc", "/sys"].contains(&from.as_str()) => {}
            Found::Directory(names) => {
                create_directory(&to)?;
                left.extend(names.iter().map(|name| (format!("{}/{name}", from.trim_end_matches('/')), to.join(name))));
            }
            Found::File { len } if bytes + len > LARGEST => {
                return Err(io::Error::other("one copy takes at most 4 GiB"));
            }
            Found::File { len } => {
                create(&to)?.write_all(&inspector.read(&from)?)?;
                files += 1;
                bytes += len;
            }
            Found::Link(target) => symlink(target, &to)?,
            Found::Other => {}
        }
    }
    Ok((files, bytes))
}

/// As `cp -r`. Returns what to tell the user.
pub fn copy(inspector: &dyn Inspector, from: &str, to: &Path) -> Result<String, String> {
    let name = Path::new(from).file_name().filter(|_| to.is_dir());
    let to = name.map_or_else(|| to.to_owned(), |name| to.join(name));

    let copied = inspector.resolve(from).and_then(|from| copy_tree(inspector, from, &to));
    let (files, bytes) = copied.map_err(|error| format!("cannot copy {from} to {}: {error}", to.display()))?;
    Ok(format!("{}: {bytes} bytes in {files} {}\n", to.display(), if files == 1 { "file" } else { "files" }))
}

/// Writes the core file of a process, its program and its libraries, and the commands that open them. Returns what to tell the user.
pub fn core(inspector: &dyn Inspector, index: usize, to: &Path) -> Result<String, String> {
    write_core(inspector, index, to)
        .map_err(|error| format!("cannot write the new directory {}: {error}", to.display()))?;
    Ok(format!("gdb -cd {} -x gdbinit\n", shell_word(&to.to_string_lossy())))
}

fn write_core(inspector: &dyn Inspector, index: usize, to: &Path) -> io::Result<()> {
    let process = inspector.processes().swap_remove(index);
    create_directory(to)?;
    inspector.write_core(index, &mut create(&to.join("core"))?)?;
    copy_tree(inspector, process.program, &to.join("program"))?;

    // The loader knows a library by the name of a link to it, such as `libssl.so.3`. gdb finds it by that name.
    let libraries = to.join("lib");
    create_directory(&libraries)?;
    for directory in BTreeSet::from_iter(process.libraries.iter().filter_map(|path| Some(path.rsplit_once('/')?.0))) {
        let Ok(Found::Directory(names)) = inspector.find(&format!("{directory}/")) else { continue };
        for name in names.iter().filter(|name| name.contains(".so") && !libraries.join(name).exists()) {
            if let Ok(path) = inspector.resolve(&format!("{directory}/{name}"))
                && process.libraries.contains(&path)
            {
                copy_tree(inspector, path, &libraries.join(name))?;
            }
        }
    }
    if let Ok(Found::Directory(_)) = inspector.find(SYMBOLS) {
        copy_tree(inspector, SYMBOLS.into(), &to.join("debug"))?;
    }

    // No name from the image is in these commands.
    let commands = format!(
        "set sysroot lib\nset solib-search-path lib\nset debug-file-directory debug:{SYMBOLS}\nfile program\ncore-file core\n"
    );
    create(&to.join("gdbinit"))?.write_all(commands.as_bytes())
}
