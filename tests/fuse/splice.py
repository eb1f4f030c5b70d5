"""A FUSE daemon that sends each answer through a pipe, with `vmsplice` and `splice`. It is a part of calls.sh."""

import ctypes
import errno
import os
import struct

libc = ctypes.CDLL(None, use_errno=True)
device = os.open("/dev/fuse", os.O_RDWR)
reader, writer = os.pipe()


def fill_pipe(message):
    buffer = ctypes.create_string_buffer(message)
    vector = struct.pack("PN", ctypes.addressof(buffer), len(message))
    assert libc.vmsplice(writer, vector, ctypes.c_size_t(1), 0) == len(message)
    # On Linux, the pipe refers to these very pages.
    return buffer


def splice(length):
    try:
        return os.splice(reader, device, length)
    except OSError as error:
        return errno.errorcode[error.errno]


def answer(name, body):
    unique = struct.unpack_from("Q", os.read(device, 1 << 17), 8)[0]
    length = 16 + len(body)
    buffer = fill_pipe(struct.pack("IiQ", length, 0, unique) + body)

    print(f"{name}: too long: {splice(length + 1)}; whole: {splice(length)}", flush=True)
    del buffer


os.mkdir("spliced")
options = f"fd={device},rootmode=40000,user_id=0,group_id=0"
assert libc.mount(b"spliced", b"spliced", b"fuse", ctypes.c_ulong(0), options.encode()) == 0
answer("INIT", struct.pack("IIIIHHI40x", 7, 31, 0, 0, 0, 0, 4096))

if os.fork() == 0:
    os._exit(os.statvfs("spliced").f_blocks)
answer("STATFS", struct.pack("5Q3I28x", 77, 0, 0, 0, 0, 4096, 255, 4096))
print("blocks:", os.waitstatus_to_exitcode(os.wait()[1]))

junk = fill_pipe(b"no answer at all, but long")
print("junk:", splice(26), "; unmounted:", libc.umount2(b"spliced", 2))
