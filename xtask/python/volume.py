"""volume.py DIRECTORY MS,REQUESTS,MB: mounts a simulated cloud volume until standard input ends.

The volume is a real block device with ext4: a loop device over a FUSE file in memory. So the journal, the page cache
and reads count for any broker. Each request takes MS milliseconds, and the volume takes so many requests and MB a
second. Unused capacity is saved for 50 ms. The program prints the file with the kernel's counts for the device.
"""

import collections
import contextlib
import ctypes
import mmap
import os
import select
import signal
import struct
import subprocess
import sys
import tempfile
import time
from pathlib import Path

VOLUME_BYTES = 32 << 30
SAVED_SECONDS = 0.05
GETATTR, OPEN, READ, WRITE, INIT = 3, 14, 15, 16, 26
# FORGET, INTERRUPT and BATCH_FORGET.
UNANSWERED = (2, 36, 42)
ENOSYS = 38
PR_SET_PDEATHSIG = 1
CLONE_NEWNS = 0x20000
libc = ctypes.CDLL(None, use_errno=True)


def serve(fuse: int, delay_ms: float, requests_per_s: float, mb_per_s: float) -> None:
    """Answers the kernel's FUSE requests for one file. Reads and writes wait in one line."""
    image = os.memfd_create("volume")
    os.ftruncate(image, VOLUME_BYTES)
    data, request = memoryview(mmap.mmap(image, VOLUME_BYTES)), memoryview(bytearray(1 << 20))
    waiting: collections.deque[tuple[float, int, bytes | memoryview]] = collections.deque()
    free_at = 0.0

    def answer(unique: int, body: bytes | memoryview = b"", error: int = 0) -> None:
        os.writev(fuse, [struct.pack("IiQ", 16 + len(body), error, unique), body])

    while True:
        while waiting and waiting[0][0] <= time.monotonic():
            answer(*waiting.popleft()[1:])
        timeout = max(0, waiting[0][0] - time.monotonic()) if waiting else None
        if not select.select([fuse], [], [], timeout)[0]:
            continue
        os.readv(fuse, [request])
        _, kind, unique = struct.unpack_from("IIQ", request)
        if kind in (READ, WRITE):
            offset, size = struct.unpack_from("QI", request, 48)
            if kind == WRITE:
                data[offset : offset + size] = request[80 : 80 + size]
            now = time.monotonic()
            free_at = max(free_at, now - SAVED_SECONDS) + max(1 / requests_per_s, size / mb_per_s / 1e6)
            body = data[offset : offset + size] if kind == READ else struct.pack("II", size, 0)
            waiting.append((max(now, free_at) + delay_ms / 1000, unique, body))
        elif kind == INIT:
            # Asynchronous direct I/O: 64 requests at once, of at most 256 KB.
            flags = 1 | 1 << 5 | 1 << 15 | 1 << 22
            answer(unique, struct.pack("4I2H2IH34x", 7, 31, 0, flags, 64, 64, 256 << 10, 1, 64))
        elif kind == GETATTR:
            answer(unique, struct.pack("=Q8x2Q44x2I12xI4x", 86400, 1, VOLUME_BYTES, 0o100600, 1, 4096))
        elif kind == OPEN:
            answer(unique, bytes(16))
        elif kind not in UNANSWERED:
            answer(unique, error=-ENOSYS)


def mount_image(image: Path, model: str) -> int:
    """Returns the process that serves it."""
    fuse = os.open("/dev/fuse", os.O_RDWR)
    if libc.mount(b"volume", bytes(image), b"fuse", 0, b"fd=%d,rootmode=100000,user_id=0,group_id=0" % fuse):
        sys.exit("cannot mount FUSE: " + os.strerror(ctypes.get_errno()))
    server = os.fork()
    if server == 0:
        try:
            os.setsid()
            libc.prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
            # It must not be the last holder of the file system that it serves.
            libc.unshare(CLONE_NEWNS)
            serve(fuse, *map(float, model.split(",")))
        finally:
            os._exit(0)
    os.close(fuse)
    return server


def unmount(path: str) -> None:
    subprocess.run(["umount", "-l", path], check=False)


def main() -> None:
    directory, model = sys.argv[1:]
    with contextlib.ExitStack() as undo:
        image = Path(undo.enter_context(tempfile.TemporaryDirectory())) / "image"
        image.touch()
        server = mount_image(image, model)
        undo.callback(os.kill, server, signal.SIGKILL)
        undo.callback(unmount, str(image))
        attach = ["losetup", "-f", "--show", "--direct-io=on", str(image)]
        device = subprocess.check_output(attach, text=True).strip()
        try:
            lazy = "nodiscard,lazy_itable_init,lazy_journal_init"
            subprocess.check_call(["mkfs.ext4", "-q", "-J", "size=64", "-E", lazy, device])
            subprocess.check_call(["mount", "-o", "noinit_itable", device, directory])
        finally:
            # It takes effect when the device is unmounted.
            subprocess.run(["losetup", "-d", device], check=False)
        undo.callback(unmount, directory)
        print(f"/sys/block/{Path(device).name}/stat", flush=True)
        sys.stdin.read()


if __name__ == "__main__":
    main()
