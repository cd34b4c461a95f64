"""An original broker, or Troika in its place, started in a folder by the original's command and with its variables."""

import os
import re
import shlex
import signal
import subprocess
import time
from pathlib import Path

# These only catch a hang.
START_S = 600
STOP_S = 120

JAVA = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx512m"]


class Twin:
    """`installed` has the paths of Troika and of the originals, by their names."""

    def __init__(self, home: Path, installed: dict[str, str], is_original: bool) -> None:
        self.home, self.installed, self.is_original = home, installed, is_original
        self.variables = {"PATH": os.environ["PATH"], "HOME": str(home), "LANG": "C.UTF-8"}
        self.variables |= {name: value for name, value in os.environ.items() if name == "TROIKA__IO_THREADS"}
        self.processes: list[subprocess.Popen[bytes]] = []
        self.outputs: list[Path] = []

    def start(self, words: list[str]) -> bool:
        """Whether it has started."""
        raise NotImplementedError

    def launch(self, command: list[str], ready: str) -> bool:
        """Waits until the output matches `ready`, or the program ends."""
        output = self.home / f"output-{len(self.outputs)}"
        with output.open("w") as log:
            process = subprocess.Popen(
                ["setpriv", "--pdeathsig", "KILL", "--", *command], cwd=self.home, env=self.variables,
                stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)
        self.processes.append(process)
        self.outputs.append(output)
        deadline = time.monotonic() + START_S
        while not re.search(ready, output.read_text(errors="replace")):
            if process.poll() is not None:
                return False
            if time.monotonic() > deadline:
                raise TimeoutError(f"the broker has not started: {self.output()}")
            time.sleep(0.2 if self.is_original else 0.02)
        return True

    def output(self) -> str:
        """The end of what the last program has printed."""
        return self.outputs[-1].read_text(errors="replace")[-3000:] if self.outputs else ""

    def stop(self, how: signal.Signals = signal.SIGTERM) -> None:
        while self.processes:
            process = self.processes[-1]
            if process.poll() is None:
                os.killpg(process.pid, how)
            process.wait(STOP_S)
            self.processes.pop()


class RabbitmqTwin(Twin):
    def __init__(self, home: Path, installed: dict[str, str], is_original: bool) -> None:
        super().__init__(home, installed, is_original)
        places = {"CONFIG_FILE": "conf/rabbitmq.conf", "CONFIG_FILES": "conf/conf.d", "MNESIA_BASE": "data",
                  "ADVANCED_CONFIG_FILE": "conf/advanced.config", "CONF_ENV_FILE": "conf/rabbitmq-env.conf",
                  "ENABLED_PLUGINS_FILE": "conf/enabled_plugins", "LOG_BASE": "log"}
        self.variables |= {f"RABBITMQ_{name}": str(home / path) for name, path in places.items()}
        self.variables["RABBITMQ_NODENAME"] = "rabbit@localhost"
        if is_original:
            # With the port mapper in the foreground, the broker starts none that would outlive it.
            self.variables["PATH"] = f"{installed['rabbitmq']}/bin:/usr/bin:/bin"
            self.variables["ERL_FLAGS"] = "-start_epmd false +sbwt none +sbwtdcpu none +sbwtdio none"

    def program(self, name: str) -> list[str]:
        if self.is_original:
            return [f"{self.installed['rabbitmq']}/lib/rabbitmq/sbin/{name}"]
        return [self.installed["troika"], name]

    def start(self, words: list[str]) -> bool:
        if self.is_original:
            self.launch(["epmd", "-d"], "epmd running")
        return self.launch(self.program("rabbitmq-server"), r"completed with \d+ plugins|troika ready")

    def rabbitmqctl(self, words: list[str]) -> bool:
        done = subprocess.run([*self.program("rabbitmqctl"), *words], cwd=self.home, env=self.variables, check=False,
                              stdin=subprocess.DEVNULL, capture_output=True, timeout=START_S)
        return done.returncode == 0


class ActivemqTwin(Twin):
    def __init__(self, home: Path, installed: dict[str, str], is_original: bool) -> None:
        super().__init__(home, installed, is_original)
        places = {"BASE": "", "CONF": "conf", "DATA": "data"}
        self.variables |= {f"ACTIVEMQ_{name}": str(home / path) for name, path in places.items()}

    def start(self, words: list[str]) -> bool:
        if not self.is_original:
            return self.launch([self.installed["troika"], "activemq", "console"], "troika ready")
        home, conf = self.installed["activemq"], self.home / "conf"
        # What its script passes.
        properties = {"activemq.home": home, "activemq.base": self.home, "activemq.conf": conf,
                      "activemq.data": self.home / "data", "java.security.auth.login.config": conf / "login.config",
                      "jolokia.conf": f"file:{conf}/jolokia-access.xml", "log4j2.level": "INFO"}
        command = [*JAVA, *(f"-D{name}={value}" for name, value in properties.items()),
                   *shlex.split(self.variables.get("ACTIVEMQ_OPTS", "")), "-jar", f"{home}/bin/activemq.jar", "start"]
        has_jetty = "jetty.xml" in (conf / "activemq.xml").read_text()
        return self.launch(command, r"Server - Started @" if has_jetty else r"Apache ActiveMQ .* started")


class RocketmqTwin(Twin):
    """The words of `start` are the version of the original, and further arguments of `mqbroker`."""

    def start(self, words: list[str]) -> bool:
        self.variables["ROCKETMQ_HOME"] = str(self.home)
        version, *flags = words
        names = ["-c", "conf/namesrv.conf"] if (self.home / "conf/namesrv.conf").exists() else []
        if not self.is_original:
            troika = self.installed["troika"]
            return (self.launch([troika, "mqnamesrv", *names], "boot success")
                    and self.launch([troika, "mqbroker", "-c", "conf/broker.conf", *flags], "boot success"))
        # Version 4 does not start without these.
        for name in ["namesrv", "broker"]:
            (self.home / f"conf/logback_{name}.xml").write_text("<configuration/>")
        opened = [f"--add-opens=java.base/{it}=ALL-UNNAMED" for it in ["java.nio", "jdk.internal.ref", "sun.nio.ch"]]
        java = [*JAVA, *opened, f"-Duser.home={self.home}", "-Drocketmq.broker.diskSpaceWarningLevelRatio=0.99",
                "-cp", f"{self.installed[f'rocketmq-{version}']}/*",
                *shlex.split(self.variables.get("JAVA_OPT_EXT", ""))]
        if not self.launch([*java, "org.apache.rocketmq.namesrv.NamesrvStartup", *names], "boot success"):
            return False
        if "--enable-proxy" in flags:
            proxy = ["org.apache.rocketmq.proxy.ProxyStartup", "-pm", "local", "-bc", "conf/broker.conf"]
            return self.launch([*java, *proxy], "startup successfully")
        broker = ["org.apache.rocketmq.broker.BrokerStartup", "-c", "conf/broker.conf"]
        return self.launch([*java, *broker], "boot success")


# By the first word in the name of a script.
TWINS = {"rabbitmq": RabbitmqTwin, "activemq": ActivemqTwin, "rocketmq": RocketmqTwin}
