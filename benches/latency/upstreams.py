"""The mock resolvers, over UDP, TCP, TLS and HTTPS."""

import asyncio
import collections
import contextlib
import functools
import socket
import ssl
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

import h2.config
import h2.connection
import h2.events
import h2.exceptions

from line import Line, ip
from sites import Site, respond

SERVER_NAME = "dns.example.net"
IDLE_TIMEOUT = 30

Send = Callable[[bytes], object]


def issue_certificate(directory: Path) -> None:
    """Writes ca.pem, and cert.pem and key.pem for the mocks."""
    request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes"
    for arguments in (
        "-keyout ca.key -out ca.pem -subj /CN=ca",
        f"-keyout key.pem -out cert.pem -subj /CN={SERVER_NAME} -CA ca.pem -CAkey ca.key "
        f"-addext subjectAltName=DNS:{SERVER_NAME} -addext basicConstraints=CA:FALSE",
    ):
        subprocess.run(f"{request} {arguments}".split(), cwd=directory, check=True, capture_output=True)


class UpstreamPair:
    """The two upstreams of one forwarder."""

    def __init__(self, index: int, line: Line, scale: int):
        self.addresses = [f"198.51.100.{10 + 2 * index + offset}" for offset in (0, 1)]
        self.line, self.scale = line, scale
        self.queries = self.connections = 0
        self.last_response: dict[Site | None, float] = {}

    async def listen(self, certificates: Path) -> None:
        loop = asyncio.get_running_loop()
        for address in self.addresses:
            ip(f"addr add {address}/32 dev lo")
            udp = socket.socket(type=socket.SOCK_DGRAM)
            udp.bind((address, 53))
            loop.add_reader(udp, self._read_datagram, address, udp)
            for port, protocol, alpn in ((53, DnsConnection, None), (853, DnsConnection, "dot"), (443, HttpConnection, "h2")):
                context = None
                if alpn:
                    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
                    context.load_cert_chain(certificates / "cert.pem", certificates / "key.pem")
                    context.set_alpn_protocols([alpn])
                await loop.create_server(functools.partial(protocol, self, address), sock=socket.create_server((address, port)), ssl=context)

    def handle(self, address: str, query: bytes, send: Send) -> None:
        self.queries += 1
        site, response = respond(query, self.scale)
        delay = (site.lookup_time if site else 0) + (self.line.first_upstream_delay if address == self.addresses[0] else 0)

        def reply() -> None:
            self.last_response[site] = time.time()
            send(response)

        asyncio.get_running_loop().call_later(delay, reply)

    def _read_datagram(self, address: str, udp: socket.socket) -> None:
        query, peer = udp.recvfrom(2000)
        self.handle(address, query, lambda response: udp.sendto(response, peer))


class DnsConnection(asyncio.Protocol):
    """A connection that carries messages with a length prefix, and is closed when it is idle."""

    def __init__(self, pair: UpstreamPair, address: str):
        self.pair, self.address, self.unread = pair, address, b""

    def connection_made(self, transport) -> None:
        self.transport = transport
        transport.get_extra_info("socket").setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.pair.connections += 1
        self.idle_timer = asyncio.get_running_loop().call_later(IDLE_TIMEOUT, transport.close)

    def data_received(self, data: bytes) -> None:
        self.idle_timer.cancel()
        self.idle_timer = asyncio.get_running_loop().call_later(IDLE_TIMEOUT, self.transport.close)
        self.read_queries(data)

    def read_queries(self, data: bytes) -> None:
        self.unread += data
        while len(self.unread) >= (end := 2 + int.from_bytes(self.unread[:2], "big")):
            query, self.unread = self.unread[2:end], self.unread[end:]
            self.pair.handle(self.address, query, lambda response: self.write(len(response).to_bytes(2, "big") + response))

    def write(self, data: bytes) -> None:
        if data and not self.transport.is_closing():
            self.transport.write(data)


class HttpConnection(DnsConnection):
    """A connection that carries messages in HTTP/2 requests."""

    def __init__(self, pair: UpstreamPair, address: str):
        super().__init__(pair, address)
        self.bodies: dict[int, bytes] = collections.defaultdict(bytes)
        self.http = h2.connection.H2Connection(h2.config.H2Configuration(client_side=False))
        self.http.initiate_connection()

    def read_queries(self, data: bytes) -> None:
        for event in self.http.receive_data(data):
            if isinstance(event, h2.events.DataReceived):
                self.bodies[event.stream_id] += event.data
                self.http.acknowledge_received_data(event.flow_controlled_length, event.stream_id)
            elif isinstance(event, h2.events.StreamEnded):
                self.pair.handle(self.address, self.bodies.pop(event.stream_id), functools.partial(self._respond, event.stream_id))
        self.write(self.http.data_to_send())

    def _respond(self, stream: int, response: bytes) -> None:
        # The forwarder may have canceled the request.
        with contextlib.suppress(h2.exceptions.H2Error):
            self.http.send_headers(stream, [(":status", "200"), ("content-type", "application/dns-message")])
            self.http.send_data(stream, response, end_stream=True)
            self.write(self.http.data_to_send())
