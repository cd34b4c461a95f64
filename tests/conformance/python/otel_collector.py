"""The collector Rotel, and the store to which it passes spans. `otel_packages` has it, and OpenTelemetry's packages."""

import os
import subprocess
import sys
import sysconfig
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

from bridge_brokers import free_ports, is_listening
from scenario import Scenario

PACKAGES = Scenario(sys.argv[1:]).args["otel_packages"]
sys.path.insert(0, PACKAGES)

import grpc  # noqa: E402
from opentelemetry.proto.collector.trace.v1 import trace_service_pb2, trace_service_pb2_grpc  # noqa: E402

GUARDED = ["setpriv", "--pdeathsig", "KILL", "--"]


def values(attributes):
    return {it.key: getattr(it.value, it.value.WhichOneof("value")) for it in attributes}


class SpanStore:
    """An OTLP service on gRPC's own library. With `tls`, a directory of certificates, it requires one of clients."""

    def __init__(self, s, tls=None):
        self.s, self.spans, self.headers = s, [], {}
        self.server = grpc.server(ThreadPoolExecutor(1))
        trace_service_pb2_grpc.add_TraceServiceServicer_to_server(self, self.server)
        if tls:
            key, own, ca = ((tls / name).read_bytes() for name in ("server-key.pem", "server.pem", "ca.pem"))
            self.port = self.server.add_secure_port("127.0.0.1:0", grpc.ssl_server_credentials([(key, own)], ca, True))
        else:
            self.port = self.server.add_insecure_port("127.0.0.1:0")
        self.server.start()

    def Export(self, request, context):  # noqa: N802
        self.headers.update(context.invocation_metadata())
        for group in request.resource_spans:
            resource = values(group.resource.attributes)
            for span in (span for scope in group.scope_spans for span in scope.spans):
                self.spans.append(SimpleNamespace(
                    trace=span.trace_id.hex(), id=span.span_id.hex(), parent=span.parent_span_id.hex(), raw=span,
                    name=span.name, service=resource["service.name"], fields=resource | values(span.attributes)))
        return trace_service_pb2.ExportTraceServiceResponse()

    def of(self, trace):
        return [span for span in self.spans if span.trace == trace]

    def find(self, trace, service, name):
        """Waits for a span whose name ends like this."""
        def found():
            return [it for it in self.of(trace) if it.service == service and it.name.endswith(name)]

        try:
            self.s.until(f"the span {name!r} of {service}", found)
        except AssertionError as late:
            raise AssertionError(f"{late}: {[(it.service, it.name) for it in self.of(trace)]}") from None
        return found()[0]


class Collector:
    def __init__(self, s):
        self.s, self.store = s, SpanStore(s)
        self.ports = free_ports(2)
        self.grpc, self.http = (f"http://127.0.0.1:{port}" for port in self.ports)
        self.start()

    def start(self):
        grpc_port, http_port = self.ports
        command = [
            f"{PACKAGES}/rotel/rotel-agent", "start", "--batch-timeout", "20ms",
            "--otlp-grpc-endpoint", f"127.0.0.1:{grpc_port}", "--otlp-http-endpoint", f"127.0.0.1:{http_port}",
            "--otlp-exporter-endpoint", f"http://127.0.0.1:{self.store.port}"]
        # It is linked with Python, for its plugins.
        variables = {"PATH": os.environ["PATH"], "LD_LIBRARY_PATH": sysconfig.get_config_var("LIBDIR")}
        self.process = subprocess.Popen([*GUARDED, *command], env=variables, stdout=subprocess.DEVNULL)

        def is_up():
            self.s.check(self.process.poll() is None, "the collector has ended")
            return all(map(is_listening, self.ports))

        self.s.until("the start of the collector", is_up)

    def close(self):
        self.process.kill()
        self.process.wait()
