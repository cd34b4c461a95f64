"""A folder and a server for the trials of backups. Their first argument is the program."""

import contextlib
import json
import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path

TROIKA = Path(sys.argv[1]).resolve()
WAIT_SECONDS_MAX = 120


@contextlib.contextmanager
def own_folder():
    with tempfile.TemporaryDirectory() as folder:
        os.chdir(folder)
        os.mkdir("bin")
        os.symlink(TROIKA, "bin/troika")
        os.environ["PATH"] = os.pathsep.join([f"{folder}/bin", *sys.argv[2:], os.environ["PATH"]])
        yield


def attempt(script):
    return subprocess.run(["bash", "-ec", script], capture_output=True, text=True, check=False)


def run(script):
    done = attempt(script)
    assert done.returncode == 0, done
    return done.stdout


def until(script):
    end = time.monotonic() + WAIT_SECONDS_MAX
    while (done := attempt(script)).returncode != 0:
        assert time.monotonic() < end, done
        time.sleep(0.2)


@contextlib.contextmanager
def server(data_dir="troika-data"):
    """Yields None once the server is ready, or else its reason to refuse."""
    with tempfile.TemporaryFile("w+") as log:
        command = [TROIKA, "serve", "--data-dir", data_dir]
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=log, text=True) as process:
            try:
                if process.stdout.readline().startswith("troika ready"):
                    yield None
                else:
                    process.wait()
                    log.seek(0)
                    yield log.read()
            finally:
                process.terminate()


def send(body):
    run(f"troika queue declare orders; troika send queue://orders --body {body}")


def bodies(data_dir="troika-data"):
    """The messages of the server that runs."""
    rows = json.loads(run(f"troika queue peek orders --json --data-dir {data_dir}"))
    return [row["payload"] for row in rows]
