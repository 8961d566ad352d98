"""An upstream, a Docker Engine and a server of block lists, for used_functions.py."""

import http.server
import json
import re
import socketserver
import ssl
import struct
import subprocess
import threading
from dataclasses import dataclass
from ipaddress import IPv4Address
from pathlib import Path

TLS_NAME = "upstream.test"
CONTAINER_NAME = "app.example.org"
BLOCKED_NAME = "ad0.example.net"
HOST_ADDRESS = IPv4Address("192.0.2.10")

CONTAINER_ID = 64 * "a"
LABELS = {"coredns.host.name": CONTAINER_NAME, "com.docker.compose.project": "lab", "com.docker.compose.service": "app"}
CONTAINER = {
    "Id": CONTAINER_ID,
    "Image": "app",
    "HostConfig": {"NetworkMode": "bridge"},
    "NetworkSettings": {"Networks": {"bridge": {"IPAddress": "172.17.0.2"}}},
}
PORTS = [{"IP": "0.0.0.0", "PrivatePort": 80, "PublicPort": 8000, "Type": "tcp"}]
BODIES = {
    "/_ping": "OK",
    "/version": json.dumps({"Version": "28.0.0", "ApiVersion": "1.48"}),
    "/containers/json": json.dumps([CONTAINER | {"Names": ["/app"], "State": "running", "Labels": LABELS, "Ports": PORTS}]),
    f"/containers/{CONTAINER_ID}/json": json.dumps(
        CONTAINER | {"Name": "/app", "State": {"Status": "running", "Running": True}, "Config": {"Labels": LABELS}}
    ),
    "/images/app/json": json.dumps({"Id": "app", "Config": {"Labels": {}}}),
    "/list": "".join(f"||ad{number}.example.net^\n" for number in range(20_000)),
    "/services": json.dumps({"blocked_services": [{"id": "video", "name": "Video", "rules": ["||video.example^"]}]}),
}


@dataclass
class Mocks:
    """The addresses of the mocks, and the certificate of the upstream."""

    udp_port: int
    tls_port: int
    certificate: Path
    engine_socket: str
    url: str


def start(directory: Path) -> Mocks:
    """Starts the mocks, which run until the program ends."""
    certificate = directory / "certificate.pem"
    key = directory / "key.pem"
    command = f"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN={TLS_NAME}".split()
    command += ["-addext", f"subjectAltName=DNS:{TLS_NAME}", "-addext", "basicConstraints=CA:FALSE"]
    subprocess.run([*command, "-out", certificate, "-keyout", key], check=True, capture_output=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)

    loopback = ("127.0.0.1", 0)
    engine_socket = str(directory / "engine.sock")
    udp = socketserver.ThreadingUDPServer(loopback, DatagramUpstream)
    tls = socketserver.ThreadingTCPServer(loopback, StreamUpstream)
    tls.socket = context.wrap_socket(tls.socket, server_side=True)
    web = socketserver.ThreadingTCPServer(loopback, HttpHandler)
    engine = socketserver.ThreadingUnixStreamServer(engine_socket, HttpHandler)
    for server in (udp, tls, web, engine):
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, daemon=True).start()
    return Mocks(udp.server_address[1], tls.server_address[1], certificate, engine_socket, f"http://127.0.0.1:{web.server_address[1]}")


def respond(query: bytes) -> bytes:
    """Answers a query for an IPv4 address with one, and any other with NODATA."""
    question = query[12 : query.index(0, 12) + 5]
    is_address = question.endswith(b"\0\1\0\1")
    data = bytes([198, 51, 100, 1]) if is_address else struct.pack("!2B5I", 0, 0, 1, 3600, 600, 86400, 300)
    header = query[:2] + struct.pack("!5H", 0x8180, 1, is_address, not is_address, 0)
    return header + question + struct.pack("!3HIH", 0xC00C, 1 if is_address else 6, 1, 300, len(data)) + data


class DatagramUpstream(socketserver.DatagramRequestHandler):
    def handle(self) -> None:
        self.wfile.write(respond(self.rfile.read()))


class StreamUpstream(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        while length := int.from_bytes(self.rfile.read(2), "big"):
            response = respond(self.rfile.read(length))
            self.wfile.write(struct.pack("!H", len(response)) + response)


class HttpHandler(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        path = re.sub(r"^/v[\d.]+|\?.*", "", self.path)
        self.send_response(200 if path in BODIES or path == "/events" else 404)
        self.end_headers()
        if path == "/events":
            # The stream stays open until the server ends.
            self.rfile.read()
        else:
            self.wfile.write(BODIES.get(path, "{}").encode())

    def log_message(self, *_: object) -> None:
        pass
