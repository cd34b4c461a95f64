"""ActiveMQ's HTTP API as its users' tools ask it: KEDA's scaler, Nagios checks, and scripts with curl."""

import base64
import json
import time
import urllib.error
import urllib.parse
import urllib.request

from scenario import run
from timeouts import ANSWER_S

BROKER = "org.apache.activemq:type=Broker,brokerName=localhost"
AGENTS = {"keda": "Go-http-client/1.1", "check": "Python-urllib/2.7", "curl": "curl/7.88.1"}


def call(s, method, path, agent="curl", body=None, **headers):
    """The status, headers and text of a response."""
    headers["Authorization"] = "Basic " + base64.b64encode(b"admin:admin").decode()
    headers["User-Agent"] = AGENTS[agent]
    url = f"http://{s.host}:{s.args['activemq_api']}/api/{path}"
    request = urllib.request.Request(url, body and body.encode(), headers, method=method)
    try:
        with urllib.request.urlopen(request, timeout=ANSWER_S) as response:
            return response.status, response.headers, response.read().decode()
    except urllib.error.HTTPError as refused:
        return refused.code, refused.headers, refused.read().decode()


def jolokia(s, path, agent="curl"):
    status, _, text = call(s, "GET", "jolokia/" + path, agent, Origin="http://localhost")
    s.equal(200, status, path)
    return json.loads(text)


def send(s, queue, text, **parameters):
    query = urllib.parse.urlencode({"type": "queue", **parameters})
    status, headers, _ = call(s, "POST", f"message/{queue}?{query}", body=text, **{"Content-Type": "text/plain"})
    s.equal(200, status, "sent")
    return headers["messageID"]


def keda(s):
    queue = s.name("keda.orders")
    for number in range(3):
        send(s, queue, f"order {number}")
    name = f"{BROKER},destinationType=Queue,destinationName={queue}"
    path = f"jolokia/read/{name}/QueueSize"
    origin = f"http://{s.host}:{s.args['activemq_api']}"
    headers = {"Content-Type": "application/json", "Origin": origin}
    status, _, text = call(s, "GET", path, "keda", **headers)
    answer = json.loads(text)
    s.equal((200, 200, 3), (status, answer["status"], answer["value"]), "the length of the queue")
    s.check(isinstance(answer["timestamp"], int), "a time")
    refused = json.loads(call(s, "GET", path, "keda")[2])
    s.equal(403, refused["status"], "without Origin")
    s.ok("KEDA's scaler")


def checks(s):
    """What the usual Nagios plugin asks: each queue of the broker, its health, the subscribers of a topic."""
    queue = s.name("checked")
    send(s, queue, "one")
    listed = jolokia(s, "read/" + BROKER, "check")["value"]["Queues"]
    sizes = {}
    for one in listed:
        value = jolokia(s, "read/" + one["objectName"], "check")["value"]
        sizes[value["Name"]] = value["QueueSize"]
    s.equal(1, sizes[queue], "its length")
    s.equal("Good", jolokia(s, f"read/{BROKER},service=Health", "check")["value"]["CurrentStatus"], "health")
    topic = s.name("checked.news")
    call(s, "GET", f"message/{topic}?type=topic&clientId=reader&readTimeout=1")
    name = f"{BROKER},destinationType=Topic,destinationName={topic}"
    [subscription] = jolokia(s, "read/" + name, "check")["value"]["Subscriptions"]
    value = jolokia(s, "read/" + subscription["objectName"], "check")["value"]
    s.equal((topic, True), (value["DestinationName"], value["Active"]), "the subscription")
    call(s, "POST", f"message/{topic}?type=topic", body="news", **{"Content-Type": "text/plain"})
    s.equal((200, "news\n"), call(s, "GET", f"message/{topic}?type=topic&clientId=reader")[::2], "a kept subscription")
    call(s, "POST", f"message/{topic}?clientId=reader&action=unsubscribe")
    s.ok("Nagios checks")


def messages(s):
    queue = s.name("posted")
    id = send(s, queue, "hello", color="blue", JMSCorrelationID="c")
    status, headers, text = call(s, "GET", f"message/{queue}?type=queue&readTimeout=1000", selector="color = 'red'")
    s.equal(204, status, "no red message")
    status, headers, text = call(s, "GET", f"message/{queue}?type=queue", selector="color = 'blue'")
    found = (status, headers["id"], headers["destination"], headers["color"], text)
    s.equal((200, id, f"queue://{queue}", "blue", "hello\n"), found, "the message")
    s.equal(204, call(s, "DELETE", f"message/{queue}?type=queue&readTimeout=1")[0], "nothing more")
    s.ok("messages")


def operations(s):
    queue, other = s.name("operated"), s.name("operated.other")
    name = f"exec/{BROKER},destinationType=Queue,destinationName={queue}"
    s.equal(200, jolokia(s, f"exec/{BROKER}/addQueue/{queue}")["status"], "addQueue")
    ids = [send(s, queue, f"message {number}", number=number) for number in range(5)]
    seen = jolokia(s, f"{name}/browse()")["value"]
    s.equal([(id, f"message {number}\n") for number, id in enumerate(ids)],
            [(one["JMSMessageID"], one["Text"]) for one in seen], "browse")
    s.equal({"number": "2"}, jolokia(s, f"{name}/getMessage/{ids[2]}")["value"]["StringProperties"], "getMessage")
    s.equal(True, jolokia(s, f"{name}/removeMessage/{ids[0]}")["value"], "removeMessage")
    s.equal(False, jolokia(s, f"{name}/removeMessage/{ids[0]}")["value"], "removeMessage again")
    move = "moveMatchingMessagesTo(java.lang.String,java.lang.String)"
    s.equal(1, jolokia(s, f"{name}/{move}/number='3'/{other}")["value"], "moved messages")
    s.equal("message 3\n", call(s, "GET", f"message/{other}?type=queue")[2], "the moved message")
    s.equal(200, jolokia(s, f"{name}/purge()")["status"], "purge")
    length = f"read/{BROKER},destinationType=Queue,destinationName={queue}/QueueSize"
    s.equal(0, jolokia(s, length)["value"], "its length")
    s.equal(200, jolokia(s, f"exec/{BROKER}/removeQueue/{queue}")["status"], "removeQueue")
    s.equal(404, jolokia(s, length)["status"], "the removed queue")
    s.ok("operations")


def dead_letters(s):
    queue = s.name("retried")
    send(s, queue, "late", JMSTimeToLive=1)
    # A consumer that comes at once can still get it.
    time.sleep(0.05)
    name = f"{BROKER},destinationType=Queue,destinationName=ActiveMQ.DLQ"

    def expired():
        # A consumer finds the expired message.
        status = call(s, "GET", f"message/{queue}?type=queue&readTimeout=1")[0]
        s.equal(204, status, "an expired message is not delivered")
        found = jolokia(s, f"read/{name}/QueueSize")
        return found.get("value", 0) > 0

    s.until("a dead letter", expired)
    s.check(jolokia(s, f"exec/{name}/retryMessages")["value"] > 0, "retried messages")
    s.equal("late\n", call(s, "GET", f"message/{queue}?type=queue")[2], "the message is back")
    s.ok("dead letters")


if __name__ == "__main__":
    run(keda, checks, messages, operations, dead_letters)
