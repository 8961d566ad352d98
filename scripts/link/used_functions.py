"""Prints the functions that a server runs in a home, in the order of their first use.

    used_functions.py EMULATOR BINARY

It runs the built-in configuration and then that of deploy/home under QEMU, which logs the symbol of each piece of code that it
translates. The upstream, the engine and the other member are on the loopback interface.
"""

import contextlib
import http.client
import re
import secrets
import shutil
import socket
import struct
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path

import mocks

CHECKOUT = Path(__file__).parents[2]
TIME_LIMIT_SECONDS = 120
# Long enough for the periodic tasks of an idle server to run.
IDLE_SECONDS = 11
A, PTR, AAAA, HTTPS = 1, 12, 28, 65
COMMANDS = ("health", "status", "block refresh", "record set nas.home.arpa 192.0.2.7", "reload")
PAGES = ("/", "/services", "/containers", "/clients", "/queries", "/block", "/records", "/api/v1/status")


@dataclass
class Lab:
    """The program, the directory of its files, and the mocks that all of its servers use."""

    emulator: str
    binary: str
    directory: Path
    mocks: mocks.Mocks
    traces: list[Path] = field(default_factory=list)

    def traced_program(self) -> list[str]:
        """Returns the command that runs the program with a new trace."""
        self.traces.append(self.directory / f"trace{len(self.traces)}")
        return [self.emulator, "-d", "in_asm", "-D", str(self.traces[-1]), self.binary]


@dataclass
class Server:
    """The ports and the environment of a running server."""

    dns_port: int
    console_port: int
    environment: dict[str, str]


def main() -> None:
    emulator_name, binary = sys.argv[1:]
    emulator = shutil.which(emulator_name)
    if emulator is None:
        sys.exit(f"{emulator_name} is missing; run: scripts/setup packaged")

    with tempfile.TemporaryDirectory() as name:
        directory = Path(name)
        lab = Lab(emulator, binary, directory, mocks.start(directory))
        use_built_in_configuration(lab)
        use_home_configuration(lab)
        print("\n".join(dict.fromkeys(logged_functions(lab.traces))))


def use_built_in_configuration(lab: Lab) -> None:
    corefile = (CHECKOUT / "Corefile.example").read_text()
    corefile = replace(corefile, ".:54 {", ".:{$DNS_PORT} {\nbind 127.0.0.1")
    corefile = replace(corefile, "ready :8181", f"ready 127.0.0.1:{free_port()}")
    metrics_port = free_port()
    corefile = replace(corefile, "prometheus :9153", f"prometheus 127.0.0.1:{metrics_port}")

    with serve(lab, "built-in", corefile, {"UPSTREAMS": f"127.0.0.1:{lab.mocks.udp_port}"}) as server:
        send_queries(server)
        request(server.console_port, "/health", {})
        time.sleep(IDLE_SECONDS)
        request(metrics_port, "/metrics", {})


def use_home_configuration(lab: Lab) -> None:
    corefile = (CHECKOUT / "deploy/home/Corefile").read_text()
    corefile = replace(corefile, "} 9.9.9.9 {", "} {")
    corefile = replace(corefile, "blocklist {", f"blocklist {lab.mocks.url}/list {{\nservices {lab.mocks.url}/services")
    seed_port = free_port()
    variables = {
        "UPSTREAMS": f"tls://127.0.0.1%{mocks.TLS_NAME}:{lab.mocks.tls_port}",
        "SSL_CERT_FILE": str(lab.mocks.certificate),
        "BIND": "127.0.0.1",
        "CLUSTER_ENABLED": "true",
        "CLUSTER_SECRET": secrets.token_hex(16),
        "CLUSTER_BIND_ADDR": "127.0.0.1",
        "CLUSTER_SEEDS": f"127.0.0.1:{seed_port}",
    }

    with serve(lab, "home", corefile, variables | {"CLUSTER_PORT": str(seed_port)}) as server:
        wait_until(lambda: ask(server, mocks.BLOCKED_NAME, A).endswith(bytes(4)))
        send_queries(server)
        for command in COMMANDS:
            run_command(lab, server, command)
        run_command(lab, server, f"upstreams set 127.0.0.1:{lab.mocks.udp_port}")
        with serve(lab, "member", corefile, variables | {"CLUSTER_PORT": str(free_port())}):
            wait_until(lambda: mocks.HOST_ADDRESS.packed in ask(server, "member.home.arpa", A))
            time.sleep(IDLE_SECONDS)
            cookie = log_in(lab, server)
            for page in PAGES:
                request(server.console_port, page, {"Cookie": cookie})


@contextlib.contextmanager
def serve(lab: Lab, name: str, corefile: str, variables: dict[str, str]) -> Iterator[Server]:
    """Runs a server, and waits until it has the name of the container."""
    dns_port = free_port()
    console_port = free_port()
    directory = lab.directory / name
    directory.mkdir()
    (directory / "Corefile").write_text(replace(corefile, "health :", "health 127.0.0.1:"))
    environment = variables | {
        "DNS_PORT": str(dns_port),
        "CONSOLE_PORT": str(console_port),
        "DOCKER_SOCKET": lab.mocks.engine_socket,
        "HOSTIP": str(mocks.HOST_ADDRESS),
        "NODE_NAME": name,
        "STATE_DIRECTORY": str(directory / "state"),
    }
    server = Server(dns_port, console_port, environment)

    command = lab.traced_program()
    log = directory / "log"
    with log.open("w") as output, subprocess.Popen(command, cwd=directory, env=environment, stdout=output, stderr=output) as process:
        try:
            wait_until(lambda: mocks.HOST_ADDRESS.packed in ask(server, mocks.CONTAINER_NAME, A))
            yield server
        except BaseException:
            sys.stderr.write(log.read_text())
            raise
        finally:
            process.kill()


def run_command(lab: Lab, server: Server, words: str, typed: str = "") -> None:
    """Runs a command. Its exit code does not matter, because QEMU lacks features for which the server reports problems."""
    command = lab.traced_program() + words.split()
    environment = server.environment | {"PORTOLAN_AT": f"portolan/{server.dns_port}"}
    subprocess.run(command, env=environment, input=typed.encode(), capture_output=True, timeout=TIME_LIMIT_SECONDS, check=False)


def log_in(lab: Lab, server: Server) -> str:
    """Sets a password, and returns the cookie of a login."""
    password = secrets.token_hex(16)
    run_command(lab, server, "password", f"{password}\n")
    headers = {"Content-Type": "application/x-www-form-urlencoded", "Origin": f"http://127.0.0.1:{server.console_port}"}
    response = request(server.console_port, "/login", headers, f"token={password}")
    return response.headers["Set-Cookie"].split(";")[0]


def send_queries(server: Server) -> None:
    """Asks for public, local, private and blocked names. Each comes twice, so that the cache answers too."""
    for name in 2 * ("www.example.com", mocks.CONTAINER_NAME, "unknown.home.arpa", mocks.BLOCKED_NAME):
        for record_type in (A, AAAA, HTTPS):
            ask(server, name, record_type)
    ask(server, "1.2.0.192.in-addr.arpa", PTR)

    query = encode_query("tcp.example.com", A)
    with socket.create_connection(("127.0.0.1", server.dns_port), TIME_LIMIT_SECONDS) as connection:
        connection.sendall(struct.pack("!H", len(query)) + query)
        connection.recv(4096)


def ask(server: Server, name: str, record_type: int) -> bytes:
    with socket.socket(type=socket.SOCK_DGRAM) as client:
        client.settimeout(TIME_LIMIT_SECONDS)
        client.connect(("127.0.0.1", server.dns_port))
        client.send(encode_query(name, record_type))
        return client.recv(4096)


def encode_query(name: str, record_type: int) -> bytes:
    labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
    return struct.pack("!6H", 1, 0x100, 1, 0, 0, 0) + labels + struct.pack("!BHH", 0, record_type, 1)


def request(port: int, path: str, headers: dict[str, str], form: str | None = None) -> http.client.HTTPResponse:
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=TIME_LIMIT_SECONDS)) as connection:
        connection.request("POST" if form else "GET", path, form, headers)
        response = connection.getresponse()
        response.read()
    if response.status >= 400:
        sys.exit(f"{path} has the status {response.status}")
    return response


def wait_until(condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + TIME_LIMIT_SECONDS
    while time.monotonic() < deadline:
        with contextlib.suppress(ConnectionRefusedError):
            if condition():
                return
        time.sleep(0.2)
    raise TimeoutError("the server does not give the expected answer")


def replace(text: str, old: str, new: str) -> str:
    """Fails if the Corefile has changed, because the server might then use an address outside this machine."""
    if old not in text:
        sys.exit(f"a Corefile no longer has '{old}'; adapt {__file__}")
    return text.replace(old, new)


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return int(listener.getsockname()[1])


def logged_functions(traces: list[Path]) -> Iterator[str]:
    for trace in traces:
        yield from re.findall(r"^IN: (\S+)$", trace.read_text(errors="replace"), re.MULTILINE)


if __name__ == "__main__":
    main()
