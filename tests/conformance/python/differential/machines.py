"""Two machines on a cable, as network namespaces that nothing else can reach."""

import contextlib
import ctypes
import os
import socket
import subprocess
from collections.abc import Iterator

# The address at which each place reaches the server.
SERVER = {"here": "127.0.0.1", "elsewhere": "10.77.0.1"}
CLIENT = "10.77.0.2"

CLONE_NEWNET = 0x40000000
LIBC = ctypes.CDLL(None, use_errno=True)


def checked(result: int) -> None:
    if result != 0:
        raise OSError(ctypes.get_errno(), "cannot use a network namespace")


def new_namespace() -> int:
    """Moves this thread into one, and returns its descriptor."""
    checked(LIBC.unshare(CLONE_NEWNET))
    return os.open("/proc/thread-self/ns/net", os.O_RDONLY)


def ip(*commands: str, passed: tuple[int, ...] = ()) -> None:
    subprocess.run(["ip", "-batch", "-"], input="\n".join(commands), text=True, check=True, pass_fds=passed)


class Machines:
    """The thread that creates them stays on the server's machine, and so do the threads and programs that it starts."""

    def __init__(self) -> None:
        other = new_namespace()
        self.namespaces = {"elsewhere": other, "here": new_namespace()}
        ip(f"link add cable type veth peer name cable netns /proc/self/fd/{other}", passed=(other,))
        for place, address in [("here", SERVER["elsewhere"]), ("elsewhere", CLIENT)]:
            with self.at(place):
                ip(f"address add {address}/24 dev cable", "link set lo up", "link set cable up")

    @contextlib.contextmanager
    def at(self, place: str) -> Iterator[None]:
        checked(LIBC.setns(self.namespaces[place], CLONE_NEWNET))
        try:
            yield
        finally:
            checked(LIBC.setns(self.namespaces["here"], CLONE_NEWNET))

    def connect(self, place: str, port: int, seconds: float) -> socket.socket:
        with self.at(place):
            return socket.create_connection((SERVER[place], port), seconds)

    def close(self) -> None:
        for namespace in self.namespaces.values():
            os.close(namespace)
