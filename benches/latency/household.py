"""The model of a household's queries. All forwarders get the same ones at the same time."""

import asyncio
import collections
import contextlib
import itertools
import random
import time
from dataclasses import dataclass, field

from forwarder import Forwarder
from sites import AAAA, HTTPS, KNOWN_SITES, A, Site, scaled, site_with_number

DEVICES = 8
# Before scaling, this makes about one query a second.
BURSTS_PER_SECOND = 0.2
BURST_SIZES = (1, 1, 1, 2, 4, 6)
MAX_DEVICE_TTL = 300
TYPES = (A, AAAA, HTTPS)
# Popularity follows Zipf's law.
CUMULATIVE_WEIGHTS = list(itertools.accumulate(1 / rank**1.1 for rank in range(1, KNOWN_SITES + 1)))


@dataclass
class Measurement:
    """What one forwarder did in one phase."""

    queries: list[asyncio.Task] = field(default_factory=list)
    upstream_queries: int = 0
    connections: int = 0


class Household:
    def __init__(self, forwarders: list[Forwarder], seed: int, scale: int):
        self.forwarders, self.rng, self.scale = forwarders, random.Random(seed), scale
        self.new_sites = map(site_with_number, itertools.count(KNOWN_SITES))
        self.trace_time = 0.0
        self.cached_until: dict[tuple[int, Site], float] = {}
        self.running: list[tuple[Forwarder, asyncio.Task]] = []
        self.measurements: dict[str, Measurement] = collections.defaultdict(Measurement)

    @contextlib.asynccontextmanager
    async def measuring(self):
        """Adds the queries that are sent within the block to the measurements."""
        await self.settle()
        for forwarder in self.forwarders:
            forwarder.upstreams.queries = forwarder.upstreams.connections = 0
        yield
        for forwarder, query in self.running:
            self.measurements[forwarder.name].queries.append(query)
        await self.settle()
        for forwarder in self.forwarders:
            self.measurements[forwarder.name].upstream_queries += forwarder.upstreams.queries
            self.measurements[forwarder.name].connections += forwarder.upstreams.connections

    async def settle(self) -> None:
        await asyncio.gather(*(query for _, query in self.running))
        self.running.clear()

    async def start_forwarders(self) -> None:
        site = next(self.new_sites)
        await asyncio.gather(*(forwarder.start(site) for forwarder in self.forwarders))

    async def warm_up(self) -> None:
        """Fills the caches, as in a house that has been running for a while."""
        for site in dict.fromkeys(self._popular_sites(1500)):
            self._visit(site, TYPES)
            await asyncio.sleep(0.08)
        await self.browse(200 / self.scale)

    async def browse(self, seconds: float, new_share: float = 0) -> None:
        """Sends bursts of names, as when a page loads. A device does not ask for what is in its own cache."""
        offset, end = time.time() - self.trace_time, self.trace_time + seconds
        while True:
            self.trace_time += self.rng.expovariate(BURSTS_PER_SECOND * self.scale)
            if self.trace_time >= end:
                return
            await asyncio.sleep(offset + self.trace_time - time.time())
            device = self.rng.randrange(DEVICES)
            for popular in self._popular_sites(self.rng.choice(BURST_SIZES)):
                site = next(self.new_sites) if self.rng.random() < new_share else popular
                if self.cached_until.get((device, site), 0) <= self.trace_time:
                    self.cached_until[device, site] = self.trace_time + scaled(min(site.ttl, MAX_DEVICE_TTL), self.scale)
                    self._visit(site, TYPES[: device + 1])

    async def visit_new_sites(self, count: int, gap: float = 0.15) -> None:
        for site in itertools.islice(self.new_sites, count):
            self._visit(site, TYPES)
            await asyncio.sleep(gap)

    def _popular_sites(self, count: int) -> list[Site]:
        return [site_with_number(number) for number in self.rng.choices(range(KNOWN_SITES), cum_weights=CUMULATIVE_WEIGHTS, k=count)]

    def _visit(self, site: Site, qtypes: tuple[int, ...]) -> None:
        for forwarder in random.sample(self.forwarders, len(self.forwarders)):
            self.running += [(forwarder, asyncio.create_task(forwarder.ask(site, qtype))) for qtype in qtypes]
