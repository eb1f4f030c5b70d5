//! Pipes, `eventfd`, `timerfd`, `epoll`, clocks and threads.

use std::fs::File;
use std::io::{Read, Write};
use std::os::fd::{AsRawFd, FromRawFd};
use std::sync::{Condvar, Mutex};
use std::time::Instant;

use libc::{EPOLL_CTL_ADD, EPOLL_CTL_DEL, EPOLL_CTL_MOD, EPOLLET, EPOLLIN, EPOLLONESHOT};

use crate::MS;

fn owned(fd: i32) -> File {
    assert!(fd >= 0);
    // SAFETY: the descriptor is new.
    unsafe { File::from_raw_fd(fd) }
}

struct Epoll(File);

impl Epoll {
    fn new() -> Self {
        // SAFETY: takes only a number.
        Self(owned(unsafe { libc::epoll_create1(0) }))
    }

    fn change(&self, operation: i32, fd: &impl AsRawFd, events: i32) -> i32 {
        let mut event = libc::epoll_event { events: events as u32, u64: u64::MAX - 1 };
        // SAFETY: one event.
        unsafe { libc::epoll_ctl(self.0.as_raw_fd(), operation, fd.as_raw_fd(), &mut event) }
    }

    fn wait(&self) -> Vec<(u32, u64)> {
        let mut events = [libc::epoll_event { events: 0, u64: 0 }; 4];
        // SAFETY: four events.
        let count = unsafe { libc::epoll_wait(self.0.as_raw_fd(), events.as_mut_ptr(), 4, 20) };
        events[..count as usize].iter().map(|event| (event.events, event.u64)).collect()
    }
}

super::cases! {
    fn pipes(_, seen) {
        let (mut reader, mut writer) = std::io::pipe().unwrap();
        // SAFETY: takes only numbers.
        seen.call(unsafe { libc::fcntl(writer.as_raw_fd(), libc::F_SETFL, libc::O_NONBLOCK) });
        seen.events(&reader);
        seen.result(writer.write(&vec![1; 100_000]));
        seen.result(writer.write(&[1]));
        seen.events(&writer);
        drop(writer);
        seen.events(&reader);
        seen.result(reader.read_to_end(&mut Vec::new()));
        seen.events(&reader);
        let (_, mut writer) = std::io::pipe().unwrap();
        seen.events(&writer);
        seen.result(writer.write(&[1]));
    }

    fn counters_and_timers(_, seen) {
        // SAFETY: they take only numbers.
        let [mut event, mut timer] = unsafe { [libc::eventfd(2, libc::EFD_NONBLOCK), libc::timerfd_create(libc::CLOCK_MONOTONIC, 0)] }.map(owned);
        let mut count = [0; 8];
        seen.result(event.write(&3u64.to_ne_bytes()));
        seen.result(event.read(&mut count[..7]));
        seen.result(event.read(&mut count));
        seen.value(count);
        seen.result(event.read(&mut count));
        let (once, started) = ([0i64, 0, 0, 30_000_000], Instant::now());
        // SAFETY: four words are an `itimerspec`.
        seen.call(unsafe { libc::timerfd_settime(timer.as_raw_fd(), 0, once.as_ptr().cast(), std::ptr::null_mut()) });
        seen.result(timer.read(&mut count));
        seen.value((count, started.elapsed() >= 30 * MS));
        seen.events(&timer);
    }

    fn epoll_triggers(dir, seen) {
        for mode in [0, EPOLLET, EPOLLONESHOT] {
            let (epoll, (reader, mut writer)) = (Epoll::new(), std::os::unix::net::UnixStream::pair().unwrap());
            seen.call(epoll.change(EPOLL_CTL_MOD, &reader, EPOLLIN));
            seen.call(epoll.change(EPOLL_CTL_ADD, &reader, EPOLLIN | mode));
            seen.call(epoll.change(EPOLL_CTL_ADD, &reader, EPOLLIN));
            seen.value(epoll.wait());
            for _ in 0..2 {
                writer.write_all(b"x").unwrap();
                seen.events(&epoll.0);
                seen.value((epoll.wait(), epoll.wait()));
            }
            seen.call(epoll.change(EPOLL_CTL_MOD, &reader, EPOLLIN));
            drop(writer);
            seen.value(epoll.wait());
            let copy = reader.try_clone().unwrap();
            seen.call(epoll.change(EPOLL_CTL_DEL, &copy, 0));
            drop(reader);
            seen.value(epoll.wait());
            drop(copy);
            seen.value(epoll.wait());
        }
        seen.call(Epoll::new().change(EPOLL_CTL_ADD, &File::create(dir.join("f")).unwrap(), EPOLLIN));
    }

    fn sleeps_and_timeouts_last_long_enough(_, seen) {
        let started = Instant::now();
        std::thread::sleep(5 * MS);
        seen.value(started.elapsed() >= 5 * MS);
        let mutex = Mutex::new(());
        seen.value(Condvar::new().wait_timeout(mutex.lock().unwrap(), 5 * MS).unwrap().1.timed_out());
        seen.value(started.elapsed() >= 10 * MS);
        while started.elapsed() < 15 * MS {}
        seen.value(std::thread::scope(|scope| scope.spawn(|| 7).join().unwrap()));
    }
}
