"""Fails if a key of an original broker concerns access, and neither a case nor `keys_without_case.txt` has it.

The keys come from the complete lists with which the crate `config` is tested. The cases are those in `files`, and the
tables of `cargo xtask differential logins`.
"""

import fnmatch
import re
import sys
from collections.abc import Iterator
from pathlib import Path

FOLDER = Path(__file__).parent
CONFIG = FOLDER.parents[3] / "crates/base/config"

# With one of these in its name, a key concerns access.
RABBITMQ = (r"auth|login|user|pass|permission|credential_v|anonymous|restrictions|origins|listener|\.ip$|[._]port$|"
            r"ssl|tls|definitions|vhost$|proxy_protocol|advertised|implicit_connect|path_prefix|ws_path|\.path$|"
            r"csp|hsts|headers\.|trust_store")
ACTIVEMQ = r"(?i)authenticat|authoriz|sslContext|ClientAuth|Cipher|Protocols|verifyHost|Sasl|JMSXUserID|\.uri$"
ROCKETMQ = r"^acl|Acl|ACL|[aA]uth|[tT]ls|TLS|listenPort|ServerPort|bindAddress|brokerIP|Permission|autoCreate|TopicList"


def text_of(pattern: str, folder: Path = FOLDER / "files") -> str:
    return "\n".join(path.read_text() for path in sorted(folder.glob(pattern)))


def groups(name: str) -> Iterator[tuple[str, list[str]]]:
    """Of a list in which a line names an owner, and the indented lines after it have its keys."""
    text = (CONFIG / "tests/names" / name).read_text()
    return ((owner, keys.split()) for owner, keys in re.findall(r"^([^#\s]\S*)\n((?: .*\n)*)", text, re.MULTILINE))


def rabbitmq() -> Iterator[tuple[str, bool]]:
    """Each key, and whether a case has it."""
    cases, tables = text_of("rabbitmq-*.txt"), text_of("logins_*tables.py", FOLDER.parent)
    for key in (CONFIG / "src/foreign/rabbitmq/keys-4.3.txt").read_text().split():
        if re.search(RABBITMQ, key):
            pattern = re.sub(r"\\\$\w+", r"[\\w-]+", re.escape(key))
            # The tables for LDAP add the first part to all their lines.
            in_table = pattern.replace(r"auth_ldap\.", "")
            yield key, bool(re.search(rf"^\| {pattern} =", cases, re.MULTILINE)
                            or key.startswith("auth_") and re.search(rf"(?<![\w.]){in_table} =", tables))


def activemq() -> Iterator[tuple[str, bool]]:
    cases = text_of("activemq-*.txt").replace("'brokerName=", "<broker brokerName=")
    for path, names in groups("activemq-5.18.txt"):
        element = path.rsplit("/", 1)[-1]
        for name in names:
            if not name.startswith("<") and re.search(ACTIVEMQ, key := f"{element}.{name}"):
                yield key, bool(re.search(rf"<{element}\b[^>]*\s{name}=", cases.replace(".>", "")))
    for prefix, names in groups("activemq-options.txt"):
        for name in names:
            if re.search(ACTIVEMQ, name):
                yield prefix + name, f"{name.removeprefix('amqp.')}=" in cases


def rocketmq() -> Iterator[tuple[str, bool]]:
    cases = text_of("rocketmq-*.txt")
    for _, names in [*groups("rocketmq-4.9.txt"), *groups("rocketmq-5.5.txt")]:
        for name in names:
            if re.search(ROCKETMQ, name):
                yield name, bool(re.search(rf'(\| |-D|"){re.escape(name)}(=|":)', cases))


def main() -> None:
    lines = (FOLDER / "keys_without_case.txt").read_text().splitlines()
    excused = [pattern for line in lines if line.startswith(" ") for pattern in line.split()]
    needless, wrong = set(excused), []
    for keys_of in [rabbitmq, activemq, rocketmq]:
        keys = dict(keys_of())
        lacking = [key for key, has_case in keys.items() if not has_case]
        for key in lacking:
            matching = {pattern for pattern in excused if fnmatch.fnmatchcase(key, pattern)}
            wrong += [] if matching else [f"{key} has no case"]
            needless -= matching
        print(f"ok {keys_of.__name__}: {len(keys) - len(lacking)} of {len(keys)} keys have a case")
    wrong += [f"keys_without_case.txt does not need {pattern}" for pattern in sorted(needless)]
    print("\n".join(f"FAILED {line}" for line in wrong) or "passed")
    sys.exit(1 if wrong else 0)


main()
