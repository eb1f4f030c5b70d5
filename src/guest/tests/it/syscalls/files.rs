//! Files, names, locks and mappings.

use std::fs::{self, File, OpenOptions};
use std::io::{IoSlice, IoSliceMut, Read, Seek, SeekFrom, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt, PermissionsExt, symlink};
use std::path::Path;
use std::time::SystemTime;

use crate::SEC;

fn open(path: &Path) -> File {
    OpenOptions::new().read(true).write(true).create(true).truncate(false).open(path).unwrap()
}

fn names(path: &Path) -> Vec<(String, bool, bool)> {
    let describe = |entry: fs::DirEntry| {
        let kind = entry.file_type().unwrap();
        (entry.file_name().into_string().unwrap(), kind.is_dir(), kind.is_symlink())
    };
    let mut names: Vec<_> = fs::read_dir(path).unwrap().map(|entry| describe(entry.unwrap())).collect();
    names.sort();
    names
}

/// A lock command of `fcntl`, and the type, start and length that it leaves in its argument.
fn lock(file: &File, command: i32, kind: i32, start: i64, len: i64) -> std::io::Result<(i16, i64, i64)> {
    let mut lock = libc::flock { l_type: kind as i16, l_whence: 0, l_start: start, l_len: len, l_pid: 0 };
    // SAFETY: the command takes a `flock`.
    let answer = unsafe { libc::fcntl(file.as_raw_fd(), command, &mut lock) };
    if answer < 0 { Err(std::io::Error::last_os_error()) } else { Ok((lock.l_type, lock.l_start, lock.l_len)) }
}

super::cases! {
    fn offsets_holes_and_lengths(dir, seen) {
        let mut file = open(&dir.join("f"));
        seen.result(file.write_vectored(&[IoSlice::new(b"ab"), IoSlice::new(b"cd")]));
        seen.result(file.write_at(b"z", 7));
        seen.result(file.stream_position());
        seen.result(file.seek(SeekFrom::End(-7)));
        seen.result(file.seek(SeekFrom::Current(-2)));
        let (mut one, mut two) = ([9; 2], [9; 9]);
        seen.result(file.read_vectored(&mut [IoSliceMut::new(&mut one), IoSliceMut::new(&mut two)]));
        seen.value((one, two));
        seen.result(file.read_at(&mut one, 100));
        seen.result(file.set_len(3));
        seen.result(file.try_clone().unwrap().write(b"!"));
        seen.result(file.stream_position());
        seen.result(fs::read(dir.join("f")));
    }

    fn open_flags(dir, seen) {
        let path = dir.join("f");
        seen.outcome(File::open(&path));
        seen.outcome(File::create(dir.join("no/f")));
        fs::write(&path, "abc").unwrap();
        seen.outcome(File::create_new(&path));
        seen.outcome(File::open(path.join("below")));
        seen.outcome(File::open(dir.join("f/")));
        seen.outcome(File::create(dir));
        seen.outcome(File::create(dir.join("x".repeat(300))));
        seen.outcome(File::open(""));
        seen.outcome(OpenOptions::new().read(true).custom_flags(libc::O_DIRECTORY).open(&path));
        seen.result(File::open(dir).unwrap().read(&mut [0]));
        seen.result(File::open(dir).unwrap().sync_all());
        seen.result(File::open(&path).unwrap().write(b"x"));
        seen.result(File::open(&path).unwrap().set_len(1));
        let mut appending = OpenOptions::new().append(true).open(&path).unwrap();
        seen.result(appending.read(&mut [0]));
        seen.result(appending.write_at(b"d", 0));
        seen.result(fs::read_to_string(&path));
        seen.result(File::create(&path).unwrap().metadata().map(|file| file.len()));
        seen.result(fs::read("/dev/null"));
    }

    fn renames_and_removals(dir, seen) {
        let [file, full, empty] = ["file", "full", "empty"].map(|name| dir.join(name));
        fs::create_dir_all(full.join("a/b")).unwrap();
        fs::create_dir(&empty).unwrap();
        fs::write(&file, "old").unwrap();
        seen.result(fs::create_dir(&file));
        for (from, to) in [(&file, &empty), (&empty, &file), (&empty, &full), (&full, &full.join("a/c")), (&dir.join("no"), &file)] {
            seen.result(fs::rename(from, to));
        }
        seen.result(fs::remove_dir(&full));
        seen.result(fs::remove_dir(&file));
        seen.result(fs::remove_file(&empty));
        let mut unlinked = File::open(&file).unwrap();
        seen.result(fs::copy(&file, dir.join("copy")));
        seen.result(fs::rename(dir.join("copy"), full.join("a/../../file")));
        seen.result(unlinked.metadata().map(|file| file.nlink()));
        seen.result(unlinked.read_to_end(&mut Vec::new()));
        seen.result(fs::rename(&full, &empty));
        seen.value(names(dir));
        seen.result(fs::remove_dir_all(&empty));
        (0..1500).for_each(|number| fs::write(dir.join(format!("a-long-name-for-number-{number}")), "").unwrap());
        seen.value(names(dir).len());
    }

    fn links(dir, seen) {
        let [file, hard, soft, round] = ["file", "hard", "soft", "round"].map(|name| dir.join(name));
        fs::write(&file, "one").unwrap();
        seen.result(fs::hard_link(&file, &hard));
        seen.result(fs::hard_link(&file, &hard));
        seen.result(fs::hard_link(dir, dir.join("d")));
        seen.result(symlink("hard", &soft));
        seen.result(symlink("round", &round));
        seen.result(symlink(dir, dir.join("here")));
        fs::write(dir.join("here/here/soft"), "two").unwrap();
        seen.result(fs::read_to_string(&file));
        seen.value((fs::metadata(&file).unwrap().nlink(), fs::metadata(&file).unwrap().ino() == fs::metadata(&soft).unwrap().ino()));
        seen.result(fs::symlink_metadata(&soft).map(|link| (link.is_symlink(), link.len())));
        seen.result(fs::read_link(&soft));
        seen.result(fs::read_link(&file));
        seen.result(fs::read(&round));
        seen.outcome(OpenOptions::new().read(true).custom_flags(libc::O_NOFOLLOW).open(&soft));
        seen.value(fs::canonicalize(dir.join("here/soft")).unwrap() == fs::canonicalize(dir).unwrap().join("hard"));
        seen.result(fs::remove_file(&hard));
        seen.result(fs::exists(&soft));
        seen.outcome(File::create_new(&soft));
        seen.value(names(dir));
    }

    fn modes_and_times(dir, seen) {
        let path = dir.join("f");
        let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path).unwrap();
        seen.value(file.metadata().unwrap().mode());
        seen.result(fs::set_permissions(&path, fs::Permissions::from_mode(0o751)));
        let then = SystemTime::UNIX_EPOCH + 1000 * SEC;
        seen.result(file.set_modified(then));
        seen.result(fs::metadata(&path).map(|file| (file.mode(), file.modified().unwrap())));
        file.write_at(b"x", 0).unwrap();
        seen.value(file.metadata().unwrap().modified().unwrap().elapsed().unwrap_or_default() < 60 * SEC);
    }

    fn locks(dir, seen) {
        let (one, two) = (open(&dir.join("f")), open(&dir.join("f")));
        seen.value((one.try_lock_shared().is_ok(), two.try_lock_shared().is_ok(), two.try_lock().is_ok()));
        seen.result(one.unlock());
        seen.value((two.try_lock().is_ok(), one.try_lock_shared().is_ok()));
        seen.result(lock(&one, libc::F_OFD_SETLK, libc::F_WRLCK, 10, 10));
        seen.result(lock(&two, libc::F_OFD_SETLK, libc::F_RDLCK, 19, 1));
        seen.result(lock(&one, libc::F_OFD_SETLK, libc::F_UNLCK, 12, 2));
        seen.result(lock(&two, libc::F_OFD_GETLK, libc::F_RDLCK, 12, 0));
        seen.result(lock(&two, libc::F_SETLK, libc::F_WRLCK, 12, 2));
        seen.result(lock(&one, libc::F_OFD_GETLK, libc::F_RDLCK, 0, 0));
        // Closing any descriptor releases the process's locks.
        drop(open(&dir.join("f")));
        seen.result(lock(&one, libc::F_OFD_GETLK, libc::F_RDLCK, 0, 0));
        let waits = std::thread::spawn(move || one.lock());
        super::settle();
        seen.value(waits.is_finished());
        drop(two);
        seen.result(waits.join().unwrap());
    }

    fn mappings(dir, seen) {
        let file = open(&dir.join("f"));
        file.set_len(8192).unwrap();
        // SAFETY: each access is within a mapping of the file's 8,192 bytes.
        unsafe {
            let map = |file: &File, flags| libc::mmap(std::ptr::null_mut(), 8192, libc::PROT_READ | libc::PROT_WRITE, flags, file.as_raw_fd(), 0);
            let [one, two, private] = [libc::MAP_SHARED, libc::MAP_SHARED, libc::MAP_PRIVATE].map(|flags| map(&file, flags).cast::<u8>());
            seen.call(map(&File::open(dir.join("f")).unwrap(), libc::MAP_SHARED) as isize);
            one.add(5000).write_volatile(1);
            private.write_volatile(2);
            file.write_at(&[3], 1).unwrap();
            let content = fs::read(dir.join("f")).unwrap();
            seen.value([two.add(5000).read_volatile(), two.read_volatile(), two.add(1).read_volatile(), content[5000], content[0]]);
            seen.call(libc::msync(one.cast(), 8192, libc::MS_SYNC));
            drop(file);
            two.add(2).write_volatile(4);
            [one, two, private].into_iter().for_each(|at| seen.call(libc::munmap(at.cast(), 8192)));
        }
        seen.value(&fs::read(dir.join("f")).unwrap()[..3]);
    }
}
