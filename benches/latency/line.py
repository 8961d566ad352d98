"""The line between two new network namespaces, which have no other route: its delay, its loss and the router's NAT."""

import asyncio
import ctypes
import fcntl
import math
import os
import random
import socket
import struct
import subprocess
import time

ROUND_TRIP = 0.030
CLONE_NEWNET, TUNSETIFF, IFF_TUN_NO_PI = 0x40000000, 0x400454CA, 0x1001
PLAIN_IPV4, SYN, ACK = 0x45, 0x02, 0x10


def ip(arguments: str) -> None:
    subprocess.run(["ip", *arguments.split()], check=True)


def enter_namespace(address: str, route: str) -> int:
    """Moves this thread to a new network namespace, and returns the device that gets its packets for `route`."""
    if ctypes.CDLL(None).unshare(CLONE_NEWNET):
        raise SystemExit("cannot create a network namespace; run this as root")
    device = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", b"line", IFF_TUN_NO_PI))
    for arguments in ("link set lo up", "link set line up", f"addr add {address}/32 dev line", f"route add {route} dev line"):
        ip(arguments)
    return device


class Line:
    """The conditions between the house and the upstreams."""

    def __init__(self, seed: int):
        self.rng = random.Random(seed)
        # The time of the last packet of each TCP connection. The router drops those of other connections without a reset.
        self.connections: dict[tuple[int, bytes], float] = {}
        self.repair()

    def repair(self) -> None:
        self.round_trip, self.loss, self.nat_timeout, self.first_upstream_delay = ROUND_TRIP, 0.0, math.inf, 0.0

    def forget_connections(self, idle_for: float) -> None:
        self.connections = {key: last for key, last in self.connections.items() if time.time() - last < idle_for}

    def connect(self, house: int, internet: int) -> None:
        loop = asyncio.get_running_loop()
        loop.add_reader(house, self._carry, house, internet, True)
        loop.add_reader(internet, self._carry, internet, house, False)

    def _carry(self, source: int, target: int, is_outgoing: bool) -> None:
        while True:
            try:
                packet = os.read(source, 2000)
            except BlockingIOError:
                return
            if packet[0] == PLAIN_IPV4 and self.rng.random() >= self.loss and self._passes_nat(packet, is_outgoing):
                asyncio.get_running_loop().call_later(self.round_trip / 2, os.write, target, packet)

    def _passes_nat(self, packet: bytes, is_outgoing: bool) -> bool:
        if packet[9] != socket.IPPROTO_TCP:
            return True
        # The last octet of the upstream's address, and the forwarder's port.
        key = (packet[19], packet[20:22]) if is_outgoing else (packet[15], packet[22:24])
        is_new = is_outgoing and packet[33] & (SYN | ACK) == SYN
        is_known = key in self.connections and time.time() - self.connections[key] <= self.nat_timeout
        if is_new or is_known:
            self.connections[key] = time.time()
        return is_new or is_known
