"""Runs a whole application beside a scenario."""

import contextlib
import socket
import subprocess
import tempfile


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


@contextlib.contextmanager
def running(command, environment=None):
    """Kills the process at the end. After a failure, it prints the end of its output."""
    with tempfile.TemporaryFile() as log:
        with subprocess.Popen(command, env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log) as process:
            try:
                yield process
            except BaseException:
                log.seek(0)
                print(*log.read().decode(errors="replace").splitlines()[-30:], sep="\n")
                raise
            finally:
                process.kill()
