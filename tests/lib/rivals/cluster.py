"""A system with both sites and their visitors. It restores the same starting position before each event."""
import asyncio
import contextlib
import json
import time
from collections.abc import Iterator
from dataclasses import asdict
from pathlib import Path

from machine import Machine
from systems import SITES, System
from visitor import Visitor
from waiting import LabError, require

PLACEMENT_ATTEMPTS = 3


class Cluster:
    def __init__(self, system: System) -> None:
        self.system = system
        self.machines = system.machines
        self.visitors = {site: Visitor(f'{site}.test', [machine.address for machine in self.machines])
                         for site in SITES}

    @contextlib.contextmanager
    def visited(self, records: Path) -> Iterator[None]:
        """Sends requests while the block runs, and then moves their records to the file."""
        tasks = [asyncio.create_task(visitor.visit()) for visitor in self.visitors.values()]
        try:
            yield
        finally:
            for task in tasks:
                task.cancel()
            with records.open('w') as file:
                for site, visitor in self.visitors.items():
                    file.writelines(json.dumps({'site': site, **asdict(request)}) + '\n'
                                    for request in visitor.requests if request.status != 'open')
                    visitor.requests.clear()

    def is_served_by(self, machines: list[Machine]) -> bool:
        gateways = [machine.address for machine in machines]
        return all(visitor.is_served_by(gateways) for visitor in self.visitors.values())

    async def follower(self) -> Machine:
        """Returns a machine that neither leads the quorum nor runs the operator's commands."""
        await self.system.wait_until_ready()
        leader = await self.system.leader()
        return next(machine for machine in reversed(self.machines) if machine.name != leader)

    async def place_sites(self, solo_on: Machine) -> None:
        """Gives each machine one replica of web, and this machine the replica of solo."""
        await asyncio.gather(self._place('web', None), self._place('solo', solo_on))

    async def wait_until_served(self) -> None:
        def all_replicas_answer() -> bool:
            return all(len(self.visitors[site].first_answers(time.time() - 2)) == SITES[site] for site in SITES)

        await require(60, lambda: self.is_served_by(self.machines) and all_replicas_answer(),
                      'get answers from every gateway and replica')

    def _layout(self, site: str) -> list[int]:
        return [len(machine.replicas(site)) for machine in self.machines]

    async def _place(self, site: str, pinned_to: Machine | None) -> None:
        """Retries, because a system may refuse a change or avoid a machine shortly after an event."""
        wanted = [int(pinned_to in (None, machine)) for machine in self.machines]
        if self._layout(site) == wanted:
            return
        for _ in range(PLACEMENT_ATTEMPTS):
            with contextlib.suppress(LabError):
                await self._recreate(site, pinned_to)
                if self._layout(site) == wanted:
                    return
            await asyncio.sleep(3)
        raise LabError(f'cannot place {site} as {wanted}: it is placed as {self._layout(site)}; see commands.log')

    async def _recreate(self, site: str, pinned_to: Machine | None) -> None:
        if any(self._layout(site)):
            await self.system.remove(site)
            await require(30, lambda: not any(self._layout(site)), f'remove {site}')
        await self.system.deploy(site, pinned_to)
        await require(30, lambda: sum(self._layout(site)) == SITES[site], f'start {site}')
        if pinned_to:
            await self.system.unpin(site, pinned_to)
