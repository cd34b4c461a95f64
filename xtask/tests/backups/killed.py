"""killed.py TROIKA: kills `troika backup` and `troika restore` before each call that creates, moves or removes a file.

After each kill, a server refuses to start or has whole data, and repeating the command completes it.
"""

import itertools
import shutil
from pathlib import Path

from stage import attempt, bodies, own_folder, run, send, server

# strace counts each call by itself, and `?` skips those that this processor lacks. `fsync` follows each new mark.
CALLS = ["mkdir", "mkdirat", "rename", "renameat", "renameat2", "linkat", "unlink", "unlinkat", "rmdir", "fsync"]
KILLED = 137


def kills(command, prepare):
    """Yields a description after each kill."""
    for call in CALLS:
        for count in itertools.count(1):
            run(prepare)
            inject = f"-e 'trace=?{call}' -e 'inject=?{call}:signal=KILL:when={count}'"
            done = attempt(f"strace -o /dev/null {inject} {command} || exit $?")
            if done.returncode == 0:
                break
            assert done.returncode == KILLED, done
            yield f"{command}: {call} {count}"


def log_files(folder):
    return {file.name: file.read_bytes() for file in Path(folder).glob("log/*.log")}


def served(data_dir):
    """Its messages, or None if a server refuses because of an unfinished command. It runs in a copy."""
    shutil.rmtree("tried", ignore_errors=True)
    shutil.copytree(data_dir, "tried")
    with server("tried") as refusal:
        assert refusal is None or "has not finished; repeat `troika" in refusal, refusal
        return None if refusal else bodies("tried")


def is_untouched(folder):
    return all(file.name == "lock" for file in Path(folder).glob("*"))


def kill_backups():
    command, count = "troika backup copy --since monday", 0
    for place in kills(command, "rm -rf copy"):
        if Path("copy/backup.unfinished").exists() or is_untouched("copy"):
            assert attempt("troika restore copy --data-dir unused").returncode != 0, place
            run(command)
        run("rm -rf data; troika restore copy --data-dir data")
        assert log_files("data")["0000000001.log"] == log_files("monday")["0000000001.log"], place
        count += 1
    print(f"ok {count} killed backups")


def kill_restores(flags, prepare, before):
    command, count = f"troika restore monday.tar --data-dir data {flags}", 0
    for place in kills(command, prepare):
        found = None if is_untouched("data") else served("data")
        assert found in (None, before, ["1"]), (place, found)
        if found != ["1"]:
            run(command)
        assert log_files("data") == log_files("expected") and not list(Path("data").glob("restore*")), place
        assert sorted(file.name for file in Path("data").glob("replaced*")) == ["replaced"] * bool(before), place
        assert not before or log_files("data/replaced") == log_files("old"), place
        count += 1
    print(f"ok {count} killed restores {flags}")


with own_folder():
    with server():
        send(1)
    with server():
        run("troika backup monday; troika backup - > monday.tar")
        kill_backups()
        send(2)
    run("troika restore monday.tar --data-dir expected; troika restore troika-data --data-dir old")
    assert served("expected") == ["1"]
    kill_restores("", "rm -rf data", None)
    kill_restores("--replace", "rm -rf data; cp -r old data", ["1", "2"])
