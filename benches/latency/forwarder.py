"""A running forwarder, and a device's queries to it."""

import asyncio
import itertools
import os
import socket
import struct
import subprocess
import time
from pathlib import Path
from typing import NamedTuple

from configurations import Placement
from line import ROUND_TRIP
from sites import A, Site
from upstreams import UpstreamPair

# A device repeats a query after 1 and 3 s, and gives up after 5 s.
TIMEOUTS = (1, 2, 2)
SO_TIMESTAMP = 29


class QueryResult(NamedTuple):
    seconds: float
    has_waited: bool
    has_failed: bool


class Forwarder:
    def __init__(self, name: str, command: list[str], directory: Path, place: Placement, upstreams: UpstreamPair):
        self.name, self.command, self.directory, self.place, self.upstreams = name, command, directory, place, upstreams
        self.process: subprocess.Popen | None = None
        self.pending: dict[bytes, asyncio.Future] = {}
        self.ids = itertools.count(1)

    async def start(self, test_site: Site) -> None:
        environment = {**os.environ, "SSL_CERT_FILE": str(self.place.authority), "STATE_DIRECTORY": str(self.directory)}
        with open(self.directory / "log", "a") as log:
            self.process = subprocess.Popen(self.command, cwd=self.directory, env=environment, stdout=log, stderr=log, start_new_session=True)
        # The kernel notes the time of arrival, so that this program's own delays do not count.
        self.socket = socket.socket(type=socket.SOCK_DGRAM)
        self.socket.setsockopt(socket.SOL_SOCKET, SO_TIMESTAMP, 1)
        asyncio.get_running_loop().add_reader(self.socket, self._receive, self.socket)
        if (await self.ask(test_site, A)).has_failed:
            raise RuntimeError(f"{self.name} does not answer:\n{(self.directory / 'log').read_text()}")

    def stop(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()

    async def ask(self, site: Site, qtype: int) -> QueryResult:
        query_id = (next(self.ids) % 65536).to_bytes(2, "big")
        arrival = self.pending[query_id] = asyncio.get_running_loop().create_future()
        sent = time.time()
        for timeout in TIMEOUTS:
            self.socket.sendto(site.query(query_id, qtype), ("127.0.0.1", self.place.port))
            await asyncio.wait([arrival], timeout=timeout)
            if arrival.done():
                response, received = arrival.result()
                rcode, answer_count = response[3] & 15, response[7]
                has_failed = rcode != 0 or (qtype in site.data and answer_count == 0)
                return QueryResult(received - sent, has_failed or self._has_waited(site, sent, received), has_failed)
        return QueryResult(sum(TIMEOUTS), True, True)

    def _has_waited(self, site: Site, sent: float, received: float) -> bool:
        """Returns whether an upstream delayed the response, and not just a busy machine."""
        elapsed, answered = received - sent, self.upstreams.last_response.get(site, 0)
        follows_upstream = elapsed > 0.01 and sent - ROUND_TRIP < answered < received - ROUND_TRIP / 2
        return elapsed > 0.5 or follows_upstream or (elapsed > ROUND_TRIP and answered > sent)

    def _receive(self, source: socket.socket) -> None:
        response, [(_, _, timestamp)], _, _ = source.recvmsg(2000, 64)
        seconds, microseconds = struct.unpack("ll", timestamp)
        if arrival := self.pending.pop(response[:2], None):
            arrival.set_result((response, seconds + microseconds / 1e6))
