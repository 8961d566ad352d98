#!/usr/bin/env python3
"""Lets a binary store everything that it can, and packs the files as a sample. See README.md."""

import base64
import http.server
import json
import shlex
import socketserver
import subprocess
import sys
import threading
import time
import urllib.request
from collections.abc import Callable, Sequence
from glob import glob
from os import environ, makedirs, path
from pathlib import Path
from typing import Self

# 2037-06-01 12:00 UTC. A server believes no date before its own build, and serials wrap in 2038.
START = 2_127_470_400
OFFSET = START - int(time.time())

ROOT = Path("/run/sample")
SAMPLE = ROOT / "sample"
PORTS = {"@dns": 15353, "@health": 18080, "@metrics": 19153, "@cluster": 17946}
PRIMARY_PORT = 3
SECRET = "Qm7TzKd2VhXc9LrBw4NyEaJ5uGf8PsYo1RiHt6MkDe0="
PASSWORD = "correct-horse"

SEED = "$TTL 300\n@ SOA ns admin 1 3600 600 86400 60\n@ NS ns\nns A 192.0.2.53\n"

COPIED_ZONE = (
    SEED
    + r"""@ MX 10 mail
mail A 192.0.2.25
mail AAAA 2001:db8::25
*.dev CNAME mail
_sip._tcp SRV 0 5 5060 mail
text 60 TXT "one" "two \"words\""
odd TYPE65280 \# 3 abcdef
"""
)

DYNAMIC_BLOCK = """%s:@dns {
    bind 127.0.0.1
    tsig {
        secrets @sample/admin.key
    }
    dynupdate {
        allow admin * *
        %s
    }
    transfer {
        to *
    }
}
"""

HEALTH_BLOCK = "health.example:@dns {\n    bind 127.0.0.1\n    health 127.0.0.1:@health\n    whoami\n}\n"

CLUSTER = """docker-cluster {
        docker_socket %s
        host_ip 192.0.2.10
        fallthrough
        node_name %s
        cluster_enabled true
        cluster_bind_addr %s
        cluster_port %s
        cluster_seeds 127.0.0.2:2
        cluster_secret_file @sample/cluster.secret
    }"""

HOUSEHOLD = """.:@dns {
    bind 127.0.0.1
    health 127.0.0.1:@health
    prometheus 127.0.0.1:@metrics
    custom-records
    %s
    querylog
    blocklist http://127.0.0.1:1/ads.txt {
        block_response null
        services http://127.0.0.1:1/services.json
    }
    forward . @upstream
}
""" % (CLUSTER % ("unix:///run/sample/docker.sock", "nas", "127.0.0.1", "@cluster"))

MEMBER = ".:4 {\n    bind 127.0.0.2\n    custom-records\n    querylog\n    %s\n}\n" % (CLUSTER % ("off", "attic", "127.0.0.2", 2))

SECONDARY = f"""copied.example:@dns {{
    bind 127.0.0.1
    health 127.0.0.1:@health
    secondary {{
        transfer from 127.0.0.1:{PRIMARY_PORT}
        store @sample/secondary/copies
    }}
    transfer {{
        to *
    }}
}}
"""

PUBLISHER = """.:@dns {
    bind 127.0.0.1
    docker-cluster {
        docker_socket unix:///run/sample/docker.sock
        host_ip 192.0.2.10
    }
    publish rfc2136 @upstream {
        owner home
        zone example.org
        key_file @sample/admin.key
        networks any
    }
}
"""

FORWARDER = """.:@dns {
    bind 127.0.0.1
    health 127.0.0.1:@health
    forward . @upstream {
        settings
    }
}
"""

# The upstream, which answers 192.0.2.53, the primary of the secondary, and the provider of the publisher.
PEER = (
    ".:@dns {\nbind 127.0.0.1\nerratic {\ndrop 0\n}\n}\n"
    "copied.example:@dns {\nbind 127.0.0.1\nfile /run/sample/copied.db\ntransfer {\nto *\n}\n}\n"
    + DYNAMIC_BLOCK
    % ("example.org", "file @sample/seed.db")
).replace("@dns", str(PRIMARY_PORT))

DOWNLOADS = {
    "/ads.txt": "".join(f"||ad{number}.example.net^\n" for number in range(200)),
    "/games.txt": "||games.example.net^\n",
    "/social.txt": "||social.example.net^\n",
    "/services.json": json.dumps(
        {"blocked_services": [{"id": "chat", "name": "Chat", "group": "messenger", "rules": ["||chat.example.net^"]}]}
    ),
}

LABELS = {
    "coredns.host.name": "wiki.home.example",
    "external-dns.io/hostname": "app.example.org,*.apps.example.org",
    "external-dns.io/target": "192.0.2.80,2001:db8::80",
    "external-dns.io/hostname-1": "alias.example.org",
    "external-dns.io/target-1": "app.example.net",
}

CHANGES = [
    "block deny denied.example.net",
    "block allow ad1.example.net",
    "block deny forgotten.example.net",
    "block forget forgotten.example.net",
    "block deny own.example.net --client 127.0.0.8",
    "block pause 12h --client 127.0.0.9",
    "group set kids --safe-search on --offline 'sun-thu 21:00-07:00' --time-zone Europe/Berlin",
    "group set adults",
    "client set tablet 127.0.0.7 02:00:00:00:00:07 --group kids",
    "client set laptop 127.0.0.6 --group adults",
    "block deny exact.example.net --exact --comment 'only this name'",
    r"block deny '/^track[0-9]+\./'",
    "block list add http://127.0.0.1:1/games.txt --name games --group kids",
    "record set nas.home.example A 192.0.2.20",
    "block list add http://127.0.0.1:1/social.txt --name social --except-group adults",
    "block deny service:chat --group kids",
    "block deny temporary.example.net --for 12h",
    "block deny weekly.example.net --group kids --during 'mon 13:00-18:00'",
]


class QuietThreads(socketserver.ThreadingMixIn):
    daemon_threads = True

    def handle_error(self, *_: object) -> None:
        """Ignores the connections that a stopping Portolan breaks."""


class TcpServer(QuietThreads, socketserver.TCPServer):
    pass


class UnixServer(QuietThreads, socketserver.UnixStreamServer):
    pass


class ListHandler(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.reply(200, DOWNLOADS[self.path])

    def reply(self, status: int, text: str) -> None:
        self.send_response_only(status)
        self.send_header("Content-Length", str(len(text)))
        self.send_header("Api-Version", "1.47")
        self.end_headers()
        self.wfile.write(text.encode())


class EngineHandler(ListHandler):
    """A Docker Engine with one container, which publishes the port of the metrics."""

    def do_GET(self) -> None:
        route = self.path.split("?")[0]
        port = PORTS["@metrics"]
        bindings = {"80/tcp": [{"HostIp": "", "HostPort": str(port)}]}
        common = {"Id": "c1" * 32, "Image": "wiki", "NetworkSettings": {"Networks": {}, "Ports": bindings}}
        if route.endswith("/events"):
            self.wfile.write(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n")
            self.rfile.read()
        elif route.endswith("/_ping"):
            self.reply(200, "OK")
        elif route.endswith("/version"):
            self.reply(200, json.dumps({"Version": "28.0.0", "ApiVersion": "1.47"}))
        elif route.endswith("/networks") or "exited" in self.path and "running" not in self.path:
            self.reply(200, "[]")
        elif route.endswith("/containers/json"):
            ports = [{"IP": "0.0.0.0", "PrivatePort": 80, "PublicPort": port, "Type": "tcp"}]
            entry = {"Names": ["/wiki"], "Labels": LABELS, "State": "running", "Status": "Up", "Ports": ports}
            self.reply(200, json.dumps([common | entry]))
        elif "/containers/" in route:
            details = {
                "Name": "/wiki",
                "State": {"Status": "running", "Running": True},
                "Config": {"Labels": LABELS},
                "HostConfig": {"PortBindings": bindings},
            }
            self.reply(200, json.dumps(common | details))
        else:
            self.reply(200, json.dumps({"Config": {}}))


class Server:
    """A server whose Corefile and state are in one directory, and which runs until `with` ends."""

    def __init__(self, binary: str, directory: Path, corefile: str) -> None:
        self.binary = binary
        self.directory = directory
        makedirs(directory / "state")
        (directory / "Corefile").write_text(corefile)
        for name, value in (
            PORTS | {"@sample": SAMPLE, "@upstream": f"127.0.0.1:{PRIMARY_PORT}", "@etcd": "http://127.0.0.1:2379"}
        ).items():
            corefile = corefile.replace(name, str(value))
        self.corefile = ROOT / f"{directory.name}.conf"
        self.corefile.write_text(corefile)
        self.environment = shifted() | {"STATE_DIRECTORY": str(directory / "state"), "COREDNS_VERSION_PORT": "127.0.0.1:0"}

    def __enter__(self) -> Self:
        log = ROOT / f"{self.directory.name}.log"
        arguments = [self.binary, "-conf", str(self.corefile), "--user", "root"]
        self.process = subprocess.Popen(arguments, env=self.environment, stdout=log.open("w"), stderr=subprocess.STDOUT)
        wait_until(lambda: "Portolan-" in log.read_text() or self.process.poll() is not None)
        assert self.process.poll() is None, log.read_text()
        return self

    def __exit__(self, *_: object) -> None:
        self.process.terminate()
        assert self.process.wait() == 0

    def run(self, line: str, text: str = "") -> str:
        return output([self.binary, *shlex.split(line), "--at", f"portolan/{PORTS['@dns']}"], text, self.environment)

    def keep(self, name: str, text: str) -> None:
        (self.directory / name).write_text(text)

    def await_file(self, pattern: str, text: str = "") -> None:
        wait_until(lambda: any(text.encode() in file.read_bytes() for file in self.directory.glob(pattern)))


def main(binary: str, archive: str) -> None:
    for line in ["ip link set lo up", "hostname sample", "mount -t tmpfs tmpfs /run"]:
        output(line.split())
    makedirs(SAMPLE)
    (SAMPLE / "seed.db").write_text(SEED)
    (SAMPLE / "admin.key").write_text(f'key "admin" {{ algorithm hmac-sha256; secret "{SECRET}"; }};\n')
    (SAMPLE / "cluster.secret").write_text("0123456789abcdef0123456789abcdef")
    (ROOT / "copied.db").write_text(COPIED_ZONE)
    serve(TcpServer(("127.0.0.1", 1), ListHandler))
    serve(UnixServer(str(ROOT / "docker.sock"), EngineHandler))
    with start_peer(binary):
        for part in PARTS:
            part(binary)
    tar = ["tar", "--create", "--sparse", "--sort=name", "--owner=0", "--group=0", "--numeric-owner", "--use-compress-program"]
    output([*tar, "gzip -9n", "--file", archive, "--directory", SAMPLE, "."])


def start_peer(binary: str) -> Server:
    return Server(binary, ROOT / "peer", PEER)


def store_secondary(binary: str) -> None:
    with Server(binary, SAMPLE / "secondary", SECONDARY) as server:
        server.await_file("copies/*.zone")
        server.keep("copied.example.axfr", transfer("copied.example"))
    keep_time(server)


def store_ownership(binary: str) -> None:
    with Server(binary, SAMPLE / "publisher", PUBLISHER) as server:
        wait_until(lambda: transfer("example.org", PRIMARY_PORT).count("heritage=") == 5)
        server.keep("example.org.axfr", transfer("example.org", PRIMARY_PORT))
    keep_time(server)


def store_etcd_zones(binary: str) -> None:
    corefile = HEALTH_BLOCK + dynamic_blocks("store etcd /portolan\n        endpoint @etcd")
    etcd = subprocess.Popen(["etcd", "--data-dir", ROOT / "etcd-data"], stderr=subprocess.DEVNULL)
    wait_until(lambda: subprocess.run(["etcdctl", "get", "/"], check=False, capture_output=True).returncode == 0)
    with Server(binary, SAMPLE / "etcd", corefile) as server:
        update_zones(server)
    pairs = json.loads(output(["etcdctl", "get", "/", "--prefix", "--write-out", "json"]))["kvs"]
    server.keep("keys", "".join(f"{decode(pair['key'])} {decode(pair['value'])}\n" for pair in pairs))
    keep_time(server)
    etcd.terminate()


def store_zones(binary: str) -> None:
    with Server(binary, SAMPLE / "zones", HEALTH_BLOCK + dynamic_blocks("")) as server:
        update_zones(server)
        keep_backup(server)
    keep_time(server)


def store_upstreams(binary: str) -> None:
    with Server(binary, SAMPLE / "upstreams", FORWARDER) as server:
        for change in ["set 127.0.0.53", "set 127.0.0.54 --zone corp", "router 127.0.0.55 --domain lan"]:
            server.run(f"upstreams {change} --force")
        server.await_file("state/recovery/upstreams", "127.0.0.55")
        keep_backup(server)
    keep_time(server)


def store_household(binary: str) -> None:
    with Server(binary, ROOT / "attic", MEMBER), Server(binary, SAMPLE / "household", HOUSEHOLD) as server:
        wait_until(lambda: query("ad0.example.net") == "0.0.0.0" and query("wiki.home.example") == "192.0.2.10")
        for line in CHANGES:
            server.run(line)
        for name in ["www.example.net", "ad7.example.net", "wiki.home.example"]:
            query(name, "127.0.0.7")
        search = "queries --json --client 127.0.0.7"
        wait_until(lambda: "wiki.home.example" in server.run(search))
        server.keep("queries.json", server.run(search))
        for step in HOUSEHOLD_STEPS:
            step(server)
    keep_time(server)


def set_password(server: Server) -> None:
    server.run("password", PASSWORD + "\n")
    # The response is a redirection, which must not be followed.
    opener = urllib.request.OpenerDirector()
    opener.add_handler(urllib.request.HTTPHandler())
    origin = f"http://localhost:{PORTS['@health']}"
    response = opener.open(urllib.request.Request(f"{origin}/login", f"token={PASSWORD}".encode(), {"Origin": origin}))
    server.keep("cookie", response.headers["Set-Cookie"].split(";")[0])


def keep_statistics(server: Server) -> None:
    url = f"http://localhost:{PORTS['@health']}/api/v1/queries/statistics"
    request = urllib.request.Request(url, headers={"Cookie": (server.directory / "cookie").read_text()})
    server.keep("statistics.json", urllib.request.urlopen(request).read().decode())


def add_tokens(server: Server) -> None:
    server.keep("token", server.run("token add script").strip())
    server.keep("read-only-token", server.run("token add homepage --read-only").strip())


def keep_backup(server: Server) -> None:
    server.keep("backup.json", server.run("backup -"))


def replace_by_restore(server: Server) -> None:
    """Restores the backup over settings that have one more rule."""
    server.run("block deny replaced.example.net")
    server.run("restore -", (server.directory / "backup.json").read_text())


def shrink_list(server: Server) -> None:
    DOWNLOADS["/ads.txt"] = "||short.example.net^\n"
    server.run("block refresh")
    server.await_file("state/recovery/refused-*")


def await_containers_and_devices(server: Server) -> None:
    server.await_file("state/recovery/containers", "wiki.home.example")
    server.await_file("state/recovery/*.items", "wiki.home.example")
    server.await_file("state/recovery/member-addresses", "127.0.0.2")
    server.await_file("state/recovery/sightings")


def await_hosts_and_ports(server: Server) -> None:
    server.await_file("state/recovery/cluster-*.hosts", "attic")
    server.await_file("state/recovery/ports", "wiki")


def dynamic_blocks(store: str) -> str:
    seeded = f"file @sample/seed.db\n        {store}"
    return DYNAMIC_BLOCK % ("plain.example", store) + DYNAMIC_BLOCK % ("seeded.example", seeded)


def update_zones(server: Server) -> None:
    """Sends so many updates that a serial which counts them gets ahead of the clock."""
    zones = ["plain.example", "seeded.example"]
    wait_until(lambda: all("NXDOMAIN" in dig(PORTS["@dns"], f"absent.{zone}") for zone in zones))
    for zone in zones:
        records = [f"n{number % 5}.{zone} 60 A 192.0.2.{number}" for number in range(100)]
        records += [f'text.{zone} 300 TXT "one" "two words"', f"*.apps.{zone} 300 CNAME n0.{zone}", f"{zone} 300 MX 10 n1.{zone}"]
        script = f"server 127.0.0.1 {PORTS['@dns']}\nzone {zone}\n" + "".join(f"add {record}\nsend\n" for record in records)
        output(["knsupdate", "-y", f"hmac-sha256:admin:{SECRET}"], script, shifted())
    wait_until(lambda: all("MX" in transfer(zone) for zone in zones))
    for zone in zones:
        server.keep(f"{zone}.axfr", transfer(zone))


def keep_time(server: Server) -> None:
    server.keep("time", str(int(time.time()) + OFFSET + 1))


def transfer(zone: str, port: int = PORTS["@dns"]) -> str:
    return dig(port, zone, "axfr", "+onesoa", "+noall", "+answer")


def query(name: str, client: str = "127.0.0.1") -> str:
    return dig(PORTS["@dns"], name, "+short", "-b", client).strip()


def dig(port: int, *arguments: str) -> str:
    return subprocess.run(["dig", "@127.0.0.1", "-p", str(port), *arguments], check=False, capture_output=True, text=True).stdout


def shifted() -> dict[str, str]:
    """Returns the environment of a program whose clock has started at START."""
    library = glob("/usr/lib/*/faketime/libfaketimeMT.so.1")[0]
    faketime = {"FAKETIME": f"{OFFSET:+}", "FAKETIME_DONT_FAKE_MONOTONIC": "1", "NO_FAKE_STAT": "1", "FAKE_UTIME": "0"}
    return {"PATH": environ["PATH"], "LD_PRELOAD": library} | faketime


def output(arguments: Sequence[str | Path], text: str = "", environment: dict[str, str] | None = None) -> str:
    return subprocess.run(arguments, input=text, env=environment, stdout=subprocess.PIPE, text=True, check=True).stdout


def decode(text: str) -> str:
    return base64.b64decode(text).decode()


def serve(server: socketserver.BaseServer) -> None:
    threading.Thread(target=server.serve_forever, daemon=True).start()


def wait_until(condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 90
    while not condition():
        assert time.monotonic() < deadline, "".join(log.read_text() for log in ROOT.glob("*.log"))
        time.sleep(0.1)


PARTS = [store_secondary, store_ownership, store_etcd_zones, store_zones, store_upstreams, store_household]

HOUSEHOLD_STEPS = [
    keep_backup,
    replace_by_restore,
    set_password,
    keep_statistics,
    add_tokens,
    shrink_list,
    await_containers_and_devices,
    await_hosts_and_ports,
]

if __name__ == "__main__":
    # The script renames the host, covers /run and takes fixed ports, so it runs itself in new namespaces.
    if sys.argv[1:2] == ["--isolated"]:
        main(*sys.argv[2:])
    elif len(sys.argv) == 3:
        unshare = ["unshare", "--net", "--mount", "--uts", "--pid", "--fork", "--mount-proc"]
        sys.exit(subprocess.call([*unshare, sys.executable, __file__, "--isolated", *map(path.abspath, sys.argv[1:])]))
    else:
        sys.exit(f"usage: {sys.argv[0]} BINARY ARCHIVE")
