"""The model of the public DNS: its names, their aliases and TTLs, and the responses for them."""

import functools
import random
import re
import struct

A, CNAME, SOA, AAAA, HTTPS = 1, 5, 6, 28, 65
# The number of sites that the household knows. Higher numbers are plain names that are asked only once.
KNOWN_SITES = 600


def wire_name(text: str) -> bytes:
    return b"".join(bytes([len(label)]) + label.encode() for label in text.split(".")) + b"\0"


def scaled(seconds: int, scale: int) -> int:
    return max(1, seconds // scale)


class Site:
    """A name with its chain of aliases. Its number determines everything else."""

    def __init__(self, number: int):
        rng = random.Random(number)
        aliases = rng.choices([0, 1, 2], [45, 35, 20])[0] if number < KNOWN_SITES else 0
        self.zones = [f"site{number}.com", f"edge{number}.net", f"cdn{number}.net"][: aliases + 1]
        self.chain = [wire_name(f"n{number}.{zone}") for zone in self.zones]
        self.alias_ttls = [rng.choice([300, 300, 3600, 21600]) for _ in range(aliases)]
        self.ttl = rng.choices([20, 60, 300, 3600, 86400], [12, 30, 35, 18, 5])[0]
        self.denial_ttl = rng.choice([60, 300, 900, 1800])
        self.data = {A: bytes([203, 0, 113, number % 250 + 1])}
        if rng.random() < 0.45:
            self.data[AAAA] = b"\x20\x01\x0d\xb8" + number.to_bytes(12, "big")
        if rng.random() < 0.2:
            self.data[HTTPS] = b"\0\1\0\0\1\0\3\2h2"
        # One rare name in five is not in the upstream's own cache.
        self.lookup_time = 0.08 if 100 < number < KNOWN_SITES and number % 5 == 0 else 0

    def query(self, query_id: bytes, qtype: int) -> bytes:
        return query_id + struct.pack("!5H", 0x0100, 1, 0, 0, 0) + self.chain[0] + struct.pack("!HH", qtype, 1)


site_with_number = functools.cache(Site)


def respond(query: bytes, scale: int) -> tuple[Site | None, bytes]:
    """Returns the site that a query is about, and a resolver's response. Other names get NODATA."""

    def record(owner: bytes, rtype: int, ttl: int, data: bytes) -> bytes:
        return owner + struct.pack("!HHIH", rtype, 1, scaled(ttl, scale), len(data)) + data

    def soa(zone: bytes, ttl: int) -> bytes:
        return record(zone, SOA, ttl, wire_name("ns.example.net") * 2 + struct.pack("!5I", 1, 9, 9, 9, scaled(ttl, scale)))

    name_end = query.index(b"\0", 12) + 1
    name, qtype = query[12:name_end].lower(), int.from_bytes(query[name_end : name_end + 2], "big")
    number = re.match(rb"(?s).n(\d+)", name)
    site = site_with_number(int(number[1])) if number else None
    answers, authority, additional = [], [], []
    if site and name in site.chain:
        for link in range(site.chain.index(name), len(site.alias_ttls)):
            answers.append(record(site.chain[link], CNAME, site.alias_ttls[link], site.chain[link + 1]))
        if qtype in site.data:
            answers.append(record(site.chain[-1], qtype, site.ttl, site.data[qtype]))
        else:
            authority.append(soa(wire_name(site.zones[-1]), site.denial_ttl))
    else:
        authority.append(soa(b"\0", 3600))
    has_edns, checking_disabled = query[11], query[3] & 0x10
    if has_edns:
        dnssec_ok = query[name_end + 11] & 0x80
        additional.append(struct.pack("!BHHHBBH", 0, 41, 1232, 0, dnssec_ok, 0, 0))
    header = query[:2] + struct.pack("!5H", 0x8180 | checking_disabled, 1, len(answers), len(authority), len(additional))
    return site, header + query[12 : name_end + 4] + b"".join(answers + authority + additional)
