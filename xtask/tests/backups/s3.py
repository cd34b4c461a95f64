"""s3.py TROIKA FOLDER...: executes the `sh s3` blocks of docs/operate/backup.md with rclone and SeaweedFS.

The folders have these two programs.
"""

import json
import os
import re
import shutil
import subprocess
from pathlib import Path

from stage import attempt, bodies, own_folder, run, send, server, until

PAGE = Path(__file__).resolve().parents[3] / "docs/operate/backup.md"
UPLOAD, DOWNLOAD, COPY_NEW = re.findall(r"```sh s3\n(.*?)```", PAGE.read_text(), re.DOTALL)
KEYS = {"accessKey": "tester", "secretKey": "only-for-this-trial"}
REMOTE = {
    "TYPE": "s3",
    "PROVIDER": "SeaweedFS",
    "ENDPOINT": "http://127.0.0.1:8333",
    "ENV_AUTH": "false",
    "ACCESS_KEY_ID": KEYS["accessKey"],
    "SECRET_ACCESS_KEY": KEYS["secretKey"],
}
WEED = (
    "weed server -dir=s3 -ip=127.0.0.1 -ip.bind=127.0.0.1 -master.telemetry=false -s3 -s3.config=s3.json"
    " -master.volumeSizeLimitMB=100 -volume.max=30 -s3.port.iceberg=0"
    " -filer.localSocket=filer.sock -s3.localSocket=s3.sock"
)


def start_s3():
    identity = {"name": "tester", "credentials": [KEYS], "actions": ["Admin", "Read", "List", "Write"]}
    Path("s3.json").write_text(json.dumps({"identities": [identity]}))
    Path("rclone.conf").touch()
    os.mkdir("s3")
    os.environ.update({f"RCLONE_CONFIG_S3_{key}": value for key, value in REMOTE.items()})
    os.environ.update(RCLONE_CONFIG=os.path.abspath("rclone.conf"), AWS_EC2_METADATA_DISABLED="true")
    return subprocess.Popen(WEED.split(), stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)


def check_restored(expected):
    with server() as refusal:
        assert refusal is None, refusal
        assert bodies() == expected
        queues = json.loads(run("troika list queues --json"))
        assert [row["ready"] for row in queues if row["name"] == "large"] == [200], queues


def lose_the_machine():
    with server():
        send("first")
        # The upload has several parts.
        run("troika bench amqp --quiet --keep --queue large --fill 200 --size 60000")
        run(UPLOAD)
    shutil.rmtree("troika-data")
    run(DOWNLOAD)
    check_restored(["first"])
    print("ok an archive has gone to S3 and back")


def fail_midway():
    before = run("rclone md5sum --download s3:backups/monday.tar")
    with server(), open("troika-data/log/0000000001.log", "r+b") as segment:
        segment.seek(9_000_000)
        intact = segment.read(1)
        os.pwrite(segment.fileno(), bytes([intact[0] ^ 1]), 9_000_000)
        assert attempt(UPLOAD).returncode != 0
        os.pwrite(segment.fileno(), intact, 9_000_000)
    assert run("rclone md5sum --download s3:backups/monday.tar") == before
    cut = attempt("rclone cat s3:backups/unfinished.tar | troika restore - --replace")
    assert "cut short" in cut.stderr, cut
    print("ok a failed backup has replaced no good one, and what it has uploaded is refused")


def upload_only_what_is_new():
    with server():
        run("troika backup monday; rclone copy monday s3:backups/monday")
        send("second")
        run("troika backup tuesday --since monday")
    done = attempt(f"export RCLONE_VERBOSE=1\n{COPY_NEW}")
    assert done.returncode == 0 and "log/0000000001.log: Copied (server-side copy)" in done.stderr, done
    run("rm -r monday tuesday troika-data; rclone purge s3:backups/monday")
    run("rclone copy s3:backups/tuesday tuesday; troika restore tuesday")
    check_restored(["first", "second"])
    print("ok a second backup has uploaded no old segment, and is complete without the first")


with own_folder(), start_s3() as weed:
    try:
        until("rclone mkdir s3:backups --retries 1 --low-level-retries 1; echo | rclone rcat s3:backups/probe")
        lose_the_machine()
        fail_midway()
        upload_only_what_is_new()
    finally:
        weed.kill()
