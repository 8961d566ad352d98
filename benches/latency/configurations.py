"""The configuration files of the forwarders."""

import collections
import itertools
import re
from dataclasses import dataclass
from pathlib import Path

from sites import scaled
from upstreams import SERVER_NAME


@dataclass
class Placement:
    """What a configuration has to say to take part in a run."""

    port: int
    upstreams: list[str]
    authority: Path
    scale: int


def portolan(corefile: str, scheme: str, place: Placement) -> str:
    """Returns the `forward` and `cache` directives of a shipped Corefile, with the mocks' addresses and scaled cache times."""
    without_comments = re.sub(r"(?m)^\s*#.*\n", "", corefile)
    with_defaults = re.sub(r"\{\$\w+:([^}]*)\}", r"\1", without_comments)
    mock_for: dict[str, str] = collections.defaultdict(itertools.cycle(place.upstreams).__next__)
    lines = [f".:{place.port} {{", "bind 127.0.0.1", "errors"]
    for name, arguments, body in re.findall(r"(?m)^    (forward|cache)\b([^{\n]*)(?:\{\n([^}]*)\})?", with_defaults):
        if name == "forward":
            arguments = re.sub(r"\d+(\.\d+){3}", lambda address: mock_for[address[0]], arguments)
            arguments = re.sub(r"%\S+", f"%{SERVER_NAME}", arguments).replace("tls:", f"{scheme}:")
        elif place.scale > 1:
            max_ttl = int(arguments.strip() or 3600)
            body = re.sub(r"(\d+)h\b", lambda hours: f"{scaled(3600 * int(hours[1]), place.scale)}s", body)
            body += f"\nsuccess 9984 {scaled(max_ttl, place.scale)} 0\ndenial 9984 {scaled(min(max_ttl, 1800), place.scale)} 0"
        lines.append(f"{name}{arguments} {{\n{body}\n}}")
    return "\n".join([*lines, "}\n"])


def unbound(uses_tls: bool, place: Placement) -> str:
    """Returns a configuration with prefetching, with stale answers only if the upstreams are slow, and without validation."""
    suffix = f"@853#{SERVER_NAME}" if uses_tls else ""
    return f"""
server:
    directory: ""
    username: ""
    chroot: ""
    pidfile: ""
    use-syslog: no
    interface: 127.0.0.1@{place.port}
    do-ip6: no
    module-config: iterator
    prefetch: yes
    serve-expired: yes
    serve-expired-client-timeout: 1800
    tls-cert-bundle: {place.authority}
forward-zone:
    name: "."
    forward-tls-upstream: {"yes" if uses_tls else "no"}
    forward-addr: {place.upstreams[0]}{suffix}
    forward-addr: {place.upstreams[1]}{suffix}
"""


def dnsmasq(place: Placement) -> str:
    """Returns a configuration with the cache settings of Pi-hole 6."""
    return f"""
port={place.port}
no-resolv
no-hosts
cache-size=10000
cache-rr=ANY
use-stale-cache={scaled(3600, place.scale)}
server={place.upstreams[0]}
server={place.upstreams[1]}
"""
