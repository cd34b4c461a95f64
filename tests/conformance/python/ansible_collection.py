"""Ansible's collection `community.rabbitmq` plays `ansible_collection.yml` twice: the second run changes nothing."""

import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

from scenario import run

PLAYBOOK = Path(__file__).with_suffix(".yml")
# Every feature flag is enabled from the start.
UNCHANGED = {"feature flag"}


def play(s, *options):
    """Returns the result of each task by its name."""
    with tempfile.TemporaryDirectory() as home:
        environment = {
            "PATH": f"{Path(s.args['troikactl']).parent}:{os.environ['PATH']}",
            "PYTHONPATH": s.args["ansible"],
            "HOME": home,
            "LC_ALL": "C.UTF-8",
            "ANSIBLE_COLLECTIONS_PATH": s.args["ansible"],
            "ANSIBLE_PIPELINING": "true",
            "ANSIBLE_PYTHON_INTERPRETER": sys.executable,
            "ANSIBLE_REMOTE_TMP": home,
        }
        command = [sys.executable, "-m", "ansible", "playbook", "-i", "localhost,", "-c", "local", *options]
        command += ["-e", f"management={s.args['management']} amqp={s.port}", PLAYBOOK]
        streams = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        results, output, task = {}, "", None
        with subprocess.Popen(command, env=environment, text=True, **streams) as ansible:
            for line in ansible.stdout:
                output += line
                if begun := re.match(r"TASK \[(.*)\]", line):
                    task = begun[1]
                elif ended := re.match(r"(ok|changed): ", line):
                    results[task] = ended[1]
                    s.ok(f"{task}: {ended[1]}")
    s.equal(0, ansible.returncode, output[-3000:])
    return results


def twice(s):
    first = play(s)
    s.equal(PLAYBOOK.read_text().count("- name: "), len(first), "tasks")
    s.equal(UNCHANGED, {task for task, result in first.items() if result == "ok"}, "unchanged by the first run")
    second = play(s, "--skip-tags", "once")
    s.equal(PLAYBOOK.read_text().count("tags: once"), len(first) - len(second), "tasks that are left out")
    s.equal([], [task for task, result in second.items() if result != "ok"], "changed by the second run")
    found = s.rabbitmqctl("list_queues", "-s", "-p", "shop", "name", "policy", "messages")
    s.equal("orders\tlimit\t1\n", found, "the queue with its policy, and the message that its binding has routed")


run(twice)
