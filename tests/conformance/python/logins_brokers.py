"""Brokers that start with given files of settings, and what a client may do there."""

import base64
import json
import os
import shutil
import signal
import subprocess
import tempfile
import types
import urllib.error
import urllib.request
from pathlib import Path

import pika

from bridge_brokers import free_ports, is_listening
from stomp_peer import Peer
from timeouts import ANSWER_S

# Troika's other ports, which must not be the usual ones.
OTHER_PORTS = ["openwire", "nameserver", "remoting", "remoting_vip", "grpc", "metrics", "activemq_api", "stomp_ws",
               "web_stomp", "mqtt", "web_mqtt", "stream"]


class ConfiguredBroker:
    """`files` are those of its folder `conf`. In them, `@AMQP@`, `@HTTP@` and `@STOMP@` are its ports."""

    def __init__(self, s, files, awaited):
        self.s, self.dir = s, Path(tempfile.mkdtemp(prefix="troika-logins-"))
        self.ports = dict(zip(["amqp", "http", "stomp"], free_ports(3), strict=True))
        self.conf, self.processes, self.awaited = self.dir / "conf", [], awaited
        self.conf.mkdir()
        for name, text in files.items():
            for protocol, port in self.ports.items():
                text = text.replace(f"@{protocol.upper()}@", str(port))
            (self.conf / name).write_text(text.replace("@CONF@", str(self.conf)))

    def spawn(self, *command, **variables):
        environment = {"PATH": os.environ["PATH"], "HOME": str(self.dir), "LANG": "C.UTF-8", **variables}
        with (self.dir / "output").open("a") as log:
            self.processes.append(subprocess.Popen(
                ["setpriv", "--pdeathsig", "KILL", "--", *command], cwd=self.dir, env=environment,
                stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True))

    def wait(self):
        def is_up():
            self.s.check(self.processes[-1].poll() is None, f"the broker has ended: {self.output()[-3000:]}")
            return all(is_listening(self.ports[name]) for name in self.awaited)

        self.s.until("the start of a broker", is_up)
        return self

    def output(self):
        return (self.dir / "output").read_text(errors="replace")

    def close(self):
        for process in reversed(self.processes):
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()
        shutil.rmtree(self.dir, ignore_errors=True)

    def amqp(self, login, vhost="/", action=lambda channel: None):
        parameters = pika.ConnectionParameters("127.0.0.1", self.ports["amqp"], vhost, pika.PlainCredentials(*login))
        try:
            with pika.BlockingConnection(parameters) as connection:
                channel = connection.channel()
                channel.confirm_delivery()
                action(channel)
        except pika.exceptions.ProbableAuthenticationError:
            return "login refused"
        except pika.exceptions.ProbableAccessDeniedError:
            return "vhost refused"
        except (pika.exceptions.ChannelClosedByBroker, pika.exceptions.ConnectionClosedByBroker) as closed:
            return {403: "refused", 541: "error"}.get(closed.reply_code, repr(closed))
        return "allowed"

    def whoami(self, login):
        """The name and the tags, or the status of the refusal."""
        headers = {"Authorization": "Basic " + base64.b64encode(":".join(login).encode()).decode()}
        request = urllib.request.Request(f"http://127.0.0.1:{self.ports['http']}/api/whoami", headers=headers)
        try:
            with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=ANSWER_S) as answer:
                who = json.load(answer)
        except urllib.error.HTTPError as refusal:
            return str(refusal.code)
        return " ".join([who["name"], *sorted(who["tags"])])

    def stomp(self, login, queue):
        scenario = types.SimpleNamespace(host="127.0.0.1", args=self.ports, name=lambda base: base)
        try:
            peer = Peer(scenario, headers={"login": login[0], "passcode": login[1]})
        except ConnectionError as error:
            return "login refused" if "ERROR" in str(error) else repr(error)
        peer.write("SEND", {"destination": f"/queue/{queue}", "receipt": "sent"}, "text")
        answer = peer.answers.get(timeout=ANSWER_S)
        peer.drop()
        if answer.cmd == "RECEIPT":
            return "allowed"
        return "refused" if "not authorized" in answer.headers["message"] else answer.headers["message"]


def troika(s, files, **variables):
    """The first of the files is its configuration."""
    broker = ConfiguredBroker(s, files, ["amqp", "http", "stomp"])
    ports = dict(zip(OTHER_PORTS, free_ports(len(OTHER_PORTS)), strict=True))
    broker.ports["activemq_api"] = ports["activemq_api"]
    ports |= {"amqp": broker.ports["amqp"], "management": broker.ports["http"], "stomp": broker.ports["stomp"]}
    variables |= {f"TROIKA__LISTENERS__{name.upper()}": str(port) for name, port in ports.items()}
    variables |= {name: value for name, value in os.environ.items() if name == "TROIKA__IO_THREADS"}
    broker.spawn(s.args["troika"], "serve", "--config", broker.conf / next(iter(files)), "--data-dir", "data",
                 TROIKA__LISTENERS__BIND="127.0.0.1", **variables)
    return broker


def rabbitmq(s, files):
    """The argument `rabbitmq` is its installation from conda-forge."""
    broker, prefix = ConfiguredBroker(s, files, ["amqp", "http"]), s.args["rabbitmq"]
    mapper, links = map(str, free_ports(2))
    broker.spawn(f"{prefix}/bin/epmd", "-address", "127.0.0.1", "-port", mapper)
    s.until("Erlang's port mapper", lambda: is_listening(int(mapper)))
    settings = {
        "NODENAME": "logins@localhost", "DIST_PORT": links, "MNESIA_BASE": f"{broker.dir}/data", "LOGS": "-",
        "LOG_BASE": f"{broker.dir}/log", "CONF_ENV_FILE": "/dev/null", "CONFIG_FILE": f"{broker.conf}/rabbitmq.conf",
        "ADVANCED_CONFIG_FILE": f"{broker.conf}/advanced.config",
        "ENABLED_PLUGINS_FILE": f"{broker.conf}/enabled_plugins",
        "SERVER_ADDITIONAL_ERL_ARGS": "+sbwt none +sbwtdcpu none +sbwtdio none "
                                      "-kernel inet_dist_use_interface {127,0,0,1}",
    }
    broker.spawn(f"{prefix}/lib/rabbitmq/sbin/rabbitmq-server", PATH=f"{prefix}/bin:/usr/bin:/bin",
                 ERL_EPMD_ADDRESS="127.0.0.1", ERL_EPMD_PORT=mapper,
                 **{f"RABBITMQ_{name}": value for name, value in settings.items()})
    return broker


def activemq(s, files, **variables):
    """The argument `activemq` is the folder of its distribution."""
    broker, home = ConfiguredBroker(s, files, ["stomp"]), s.args["activemq"]
    properties = {"activemq.home": home, "activemq.base": broker.dir, "activemq.conf": broker.conf,
                  "activemq.data": broker.dir / "data", "java.security.auth.login.config": broker.conf / "login.config"}
    broker.spawn("java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx256m",
                 *(f"-D{name}={value}" for name, value in properties.items()),
                 "-jar", f"{home}/bin/activemq.jar", "start", f"xbean:file:{broker.conf}/activemq.xml", **variables)
    return broker
