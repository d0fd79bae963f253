"""The events. Each affects one machine, which has a replica of both sites."""
import asyncio
import os
import signal

from machine import Machine
from systems import SITES, System


class Event:
    title: str
    repeated = False  # timers decide the result, so the median of several rounds counts
    timed = True  # the time until the replicas are back has a limit
    ends_requests = False  # the requests in flight do not count against Ployz
    gateway_returns = True  # the event lasts until the machine's gateway serves
    restarts_in_place = False  # a system could take an event soon after a start for a crash loop

    def __init__(self, system: System, machine: Machine) -> None:
        self.system = system
        self.machine = machine
        self.replicas = machine.replicas(*SITES)

    async def cause(self) -> None:
        raise NotImplementedError

    async def undo(self) -> None:
        """Makes the machine usable again, after the measurement."""

    def lost_replicas(self) -> set[str]:
        """Returns the names of the replicas that must be replaced."""
        return {replica.name for replica in self.replicas}

    def signal_replicas(self, number: signal.Signals) -> None:
        for replica in self.machine.replicas(*SITES):
            if replica in self.replicas:
                os.kill(replica.pid, number)


class Kill(Event):
    title = 'a replica is killed'
    ends_requests = True
    restarts_in_place = True

    async def cause(self) -> None:
        self.signal_replicas(signal.SIGKILL)


class Hang(Event):
    title = 'a replica hangs'
    repeated = True
    restarts_in_place = True

    async def cause(self) -> None:
        self.signal_replicas(signal.SIGSTOP)

    async def undo(self) -> None:
        self.signal_replicas(signal.SIGCONT)


class DockerRestart(Event):
    title = 'Docker restarts'
    restarts_in_place = True

    async def cause(self) -> None:
        await self.machine.run('systemctl restart docker')
        # Waits for two health checks, after which a system may still replace a replica that has survived.
        await asyncio.sleep(10)

    def lost_replicas(self) -> set[str]:
        return super().lost_replicas() - {replica.name for replica in self.machine.replicas(*SITES)}


class Drain(Event):
    title = 'a machine is drained'
    timed = False
    gateway_returns = False

    async def cause(self) -> None:
        await self.system.drain(self.machine)

    async def undo(self) -> None:
        await self.system.activate(self.machine)


class Reboot(Event):
    title = 'a machine reboots'

    async def cause(self) -> None:
        await self.machine.reboot()


class PowerCut(Event):
    title = 'a machine loses power'
    repeated = True
    ends_requests = True
    gateway_returns = False

    async def cause(self) -> None:
        await self.machine.cut_power()

    async def undo(self) -> None:
        await self.machine.boot()


# The events that move no replica come first, because the sites need no deploy after them.
EVENTS: dict[str, type[Event]] = {
    'kill': Kill, 'hang': Hang, 'docker': DockerRestart, 'drain': Drain, 'reboot': Reboot, 'power': PowerCut,
}
