"""Tables of what is allowed and refused, with the settings of RabbitMQ and ActiveMQ.

With the arguments `rabbitmq` and `activemq`, the original gets the same files, and must give the same answers.
`filter` chooses the tables that have it in their name.

A table for RabbitMQ is a class that gets the scenario, starts its server on loopback, and has:

- `backend`: its name in `auth_backends`, `conf`: its lines of `rabbitmq.conf`, and perhaps `advanced`: its entries of
  `advanced.config`, and `plugins`: those that it needs beside its backend's;
- `rows`: each has a label, a function that asks a `ConfiguredBroker`, and the answer. Where Troika differs on purpose,
  its own answer follows;
- `close()`.

The virtual hosts are `/` and `shop`.
"""

import contextlib
import json

import logins_brokers
from logins_event_tables import HttpEvents, LdapEvents
from logins_http_tables import HttpByGet, HttpByPost
from logins_ldap_tables import Jaas, LdapAsUser, LdapByPattern, LdapBySearch
from logins_oauth_tables import OauthByKeys
from scenario import run

# The tables of one list share a broker.
CHAINS = [
    [LdapByPattern],
    [LdapBySearch, HttpByGet],
    [LdapAsUser, HttpByPost],
    [OauthByKeys],
    [LdapEvents, HttpEvents],
]


def rabbitmq_files(tables):
    plugins = ["rabbitmq_management", *(f"rabbitmq_auth_backend_{table.backend}" for table in tables)]
    plugins += [name for table in tables for name in getattr(table, "plugins", [])]
    lines = [
        "listeners.tcp.1 = 127.0.0.1:@AMQP@\nmanagement.tcp.ip = 127.0.0.1\nmanagement.tcp.port = @HTTP@",
        "load_definitions = @CONF@/hosts.json",
        *(f"auth_backends.{at} = rabbit_auth_backend_{it.backend}\n{it.conf}" for at, it in enumerate(tables, 1)),
    ]
    return {
        "rabbitmq.conf": "\n".join(lines) + "\n",
        "advanced.config": f"[{', '.join(table.advanced for table in tables if hasattr(table, 'advanced'))}].\n",
        "enabled_plugins": f"[{', '.join(plugins)}].\n",
        "hosts.json": json.dumps({"vhosts": [{"name": "/"}, {"name": "shop"}]}),
    }


def compare(s, kinds, original, files, **variables):
    """Returns the answers that are not those of the table."""
    name, wrong = " ".join(kind.__name__ for kind in kinds), []
    if s.args.get("filter", "").lower() not in name.lower():
        return wrong
    with contextlib.ExitStack() as stack:
        tables = [stack.enter_context(contextlib.closing(kind(s))) for kind in kinds]
        rows = [row for table in tables for row in table.rows]
        starts = [logins_brokers.troika] + [original] * (original.__name__ in s.args)
        for start in starts:
            with contextlib.closing(start(s, files(tables), **variables)) as broker:
                broker.wait()
                for label, ask, *answers in rows:
                    expected, found = answers[0 if start is original else -1], ask(broker)
                    if found != expected:
                        wrong.append(f"{start.__name__}: {name}: {label}: expected {expected!r}, found {found!r}")
                        print(wrong[-1], flush=True)
            s.ok(f"{start.__name__}: {name}: {len(rows)} rows, {sum(len(row) > 3 for row in rows)} known differences")
    return wrong


def tables(s):
    wrong = [line for kinds in CHAINS for line in compare(s, kinds, logins_brokers.rabbitmq, rabbitmq_files)]
    wrong += compare(s, [Jaas], logins_brokers.activemq, lambda tables: tables[0].files, **Jaas.variables)
    s.equal(0, len(wrong), "the number of wrong answers")


run(tables)
