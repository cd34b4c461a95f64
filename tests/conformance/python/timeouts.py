"""The time-outs of all Python clients. A busy machine exceeds the libraries' own, so they only catch a hang here.

`scenario` imports this module, which changes the defaults of pika. A program passes `ANSWER_S` to other libraries.
"""

import pika
from pika.adapters import thread_safe_connection

# For a handshake, an answer, or a message that must come.
ANSWER_S = 60

pika.connection.Parameters.DEFAULT_SOCKET_TIMEOUT = ANSWER_S
pika.connection.Parameters.DEFAULT_STACK_TIMEOUT = ANSWER_S
# A blocking connection sends no heartbeats while its program works with another one.
pika.connection.Parameters.DEFAULT_HEARTBEAT_TIMEOUT = 10 * ANSWER_S


def raise_default_arguments(kind: type) -> None:
    """The threaded classes have their time-out in the signature of each method."""
    usual = thread_safe_connection.DEFAULT_RPC_TIMEOUT
    for method in vars(kind).values():
        if defaults := getattr(method, "__defaults__", None):
            method.__defaults__ = tuple(ANSWER_S if value == usual else value for value in defaults)


raise_default_arguments(thread_safe_connection.Connection)
raise_default_arguments(thread_safe_connection.Channel)
