"""The situations that are measured. Each docstring is the title of a table."""

import asyncio

from household import Household
from line import Line

REPETITIONS = 3


async def steady(house: Household, _: Line) -> None:
    """Nothing is wrong"""
    async with house.measuring():
        await house.browse(800 / house.scale)


async def loss(house: Household, line: Line) -> None:
    """2 % of the packets are lost each way, and half of the names are new"""
    async with house.measuring():
        line.loss = 0.02
        await house.browse(30, new_share=0.5)


async def slow(house: Household, line: Line) -> None:
    """One upstream takes 400 ms more, and half of the names are new"""
    async with house.measuring():
        line.first_upstream_delay = 0.4
        await house.browse(20, new_share=0.5)


async def quiet(house: Household, _: Line) -> None:
    """A new name after 12 s of silence"""
    for _repetition in range(REPETITIONS):
        await house.visit_new_sites(4)
        await asyncio.sleep(12)
        async with house.measuring():
            await house.visit_new_sites(1)


async def nat(house: Household, line: Line) -> None:
    """New names after the router has dropped idle connections"""
    for _ in range(REPETITIONS):
        await house.visit_new_sites(4)
        await house.settle()
        line.nat_timeout = 3
        await asyncio.sleep(4)
        async with house.measuring():
            line.forget_connections(idle_for=line.nat_timeout)
            await house.visit_new_sites(2)


async def wan(house: Household, line: Line) -> None:
    """New names in the 1.5 s after the public address has changed"""
    for _ in range(REPETITIONS):
        await house.visit_new_sites(4)
        async with house.measuring():
            line.forget_connections(idle_for=0)
            await house.visit_new_sites(10)


async def outage(house: Household, line: Line) -> None:
    """No upstream can be reached for 25 s"""
    await house.browse(15)
    async with house.measuring():
        line.loss = 1
        await house.browse(20)


async def after(house: Household, _: Line) -> None:
    """New names in the 10 s after the previous phase"""
    async with house.measuring():
        await house.visit_new_sites(25, gap=0.4)


async def restart(house: Household, _: Line) -> None:
    """The 15 s after a restart"""
    for forwarder in house.forwarders:
        forwarder.stop()
    await house.start_forwarders()
    async with house.measuring():
        await house.browse(15)


async def jam(house: Household, line: Line) -> None:
    """A new name every 12 s, while an upload raises the round trip to 750 ms"""
    async with house.measuring():
        line.round_trip = 0.75
        for _ in range(REPETITIONS):
            await asyncio.sleep(12)
            await house.visit_new_sites(1)


PHASES = {phase.__name__: phase for phase in (steady, loss, slow, quiet, nat, wan, outage, after, restart, jam)}
