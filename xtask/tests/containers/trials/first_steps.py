"""The first commands of RocketMQ's and ActiveMQ's guides, on the host itself, with clients on the other machine."""

import base64
import http.cookiejar
import json
import os
import re
import urllib.parse
import urllib.request
from pathlib import Path

from clients import NAME, Remoting, Stomp
from stage import HOST, IMAGE, ROOT, other_machine, sh, until

TRUSTING = {**os.environ, "TROIKA_TRUST": "private"}
TROIKA = os.environ["TROIKA_BINARY"]
XML = """<beans><broker brokerName="localhost" dataDirectory="${{activemq.data}}">
<networkConnectors>{connector}</networkConnectors><transportConnectors>
<transportConnector uri="tcp://0.0.0.0:{openwire}"/><transportConnector uri="stomp://0.0.0.0:{stomp}"/>
</transportConnectors></broker><import resource="jetty.xml"/></beans>"""
JETTY = '<beans><bean id="jettyPort"><property name="port" value="{}"/></bean></beans>'


def rocketmq():
    sh(f"{TROIKA} mqnamesrv > names.log 2>&1 & {TROIKA} mqbroker -n localhost:9876 > broker.log 2>&1 &", env=TRUSTING)
    until(lambda: f"{HOST}:10911] boot success" in Path("broker.log").read_text())
    script = f"""sh mqadmin updateTopic -c DefaultCluster -t {NAME} -r 1 -w 1 | grep "to {HOST}:10911 success"
                 sh mqadmin sendMessage -t {NAME} -p "<from a container>" | grep SEND_OK
                 sh bin/tools.sh org.apache.rocketmq.example.quickstart.Producer | grep -c SEND_OK | grep -x 1000"""
    sh(["docker", "run", "--rm", f"--env=NAMESRV_ADDR={HOST}:9876", IMAGE, "sh", "-ec", script])
    with other_machine():
        assert Remoting(HOST, 9876, {}).receive() == "from a container"
    sh(f"{TROIKA} mqshutdown broker; {TROIKA} mqshutdown namesrv")


def install_activemq(folder, shift, connector):
    conf = Path(folder, "conf")
    conf.mkdir(parents=True, exist_ok=True)
    (conf / "activemq.xml").write_text(XML.format(connector=connector, openwire=61616 + shift, stomp=61613 + shift))
    (conf / "jetty.xml").write_text(JETTY.format(8161 + shift))


def log_in_to_the_console():
    browser = urllib.request.build_opener(
        urllib.request.ProxyHandler({}), urllib.request.HTTPCookieProcessor(http.cookiejar.CookieJar()))
    home = f"http://{HOST}:8161/"
    page = browser.open(f"{home}admin/")
    assert page.url == home, page.url
    script = re.search(r'<script[^>]* src="([^"]+)"', page.read().decode())[1]
    assert browser.open(urllib.parse.urljoin(home, script)).read()
    headers = {"Authorization": "Basic " + base64.b64encode(b"admin:admin").decode(), "Origin": home.rstrip("/")}
    browser.open(urllib.request.Request(f"{home}api/troika/session", method="POST", headers=headers))
    assert json.load(browser.open(f"{home}api/whoami"))["name"] == "admin"


def share_a_queue():
    near, far = Stomp(HOST, 61713, {}), Stomp(HOST, 61613, {})
    for consumer in near, far:
        consumer.connection.subscribe(f"/queue/{NAME}", "1", receipt="subscribed")
        assert consumer.frames.get().cmd == "RECEIPT"
    producer = Stomp(HOST, 61713, {})
    # One at a time, so the near consumer always has room.
    until(lambda: producer.send("hello") or not (near.frames.empty() or far.frames.empty()))


def activemq():
    connector = f'<networkConnector uri="static:(tcp://{HOST}:61616)" {{}}/>'
    install_activemq("a", 0, "")
    install_activemq("b", 100, connector.format(""))
    report = sh([TROIKA, "import", "--partial", "b/conf/activemq.xml"])
    attribute = re.search(r'decreaseNetworkConsumerPriority="\w+"', report)[0]
    assert attribute in (ROOT / "docs/switch/activemq.md").read_text()
    install_activemq("b", 100, connector.format(attribute))
    for folder in "a", "b":
        sh([TROIKA, "activemq", "start"], cwd=folder, env=TRUSTING)
    with other_machine():
        log_in_to_the_console()
        share_a_queue()


def run():
    rocketmq()
    activemq()
