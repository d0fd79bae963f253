"""The commands with which an operator sets up and uses each system."""
import asyncio
import json
import re
from abc import ABC, abstractmethod
from pathlib import Path

from lab import IMAGE, PACKAGE
from machine import Machine

SITES = {'web': 3, 'solo': 1}  # the number of replicas


def render(template: str, **values: str) -> str:
    """Returns a file of this folder, in which each @KEY@ is replaced by its value."""
    text = (Path(__file__).parent / template).read_text()
    return re.sub('@([A-Z]+)@', lambda match: values[match[1].lower()], text)


def traefik_labels(site: str, *more: str) -> str:
    return json.dumps([*render('traefik-labels.in', site=site).splitlines(), *more])


def compose_placement(machine: Machine | None) -> str:
    return f'placement: {{constraints: [node.hostname == {machine.name}]}}' if machine else ''


async def enable_live_restore(machine: Machine) -> None:
    machine.write('/etc/docker/daemon.json', '{"live-restore": true}\n')
    await machine.run('systemctl reload docker')


class System(ABC):
    def __init__(self, machines: list[Machine]) -> None:
        self.machines = machines
        self.first = machines[0]  # runs the operator's commands, and has no event

    def write_site(self, template: str, site: str, **values: str) -> str:
        """Writes the site's definition on the first machine, and returns its path."""
        path = f'/root/{site}/{Path(template).stem}'
        self.first.write(path, render(template, site=site, replicas=str(SITES[site]), image=IMAGE, **values))
        return path

    @abstractmethod
    async def install(self) -> None:
        """Forms the cluster, with a gateway on each machine."""

    @abstractmethod
    async def wait_until_ready(self) -> None:
        """Waits until every machine is in the quorum and accepts replicas."""

    @abstractmethod
    async def leader(self) -> str:
        """Returns the name of the machine that leads the quorum."""

    @abstractmethod
    async def deploy(self, site: str, pinned_to: Machine | None) -> None:
        """Creates the site. It may return before the replicas run."""

    @abstractmethod
    async def unpin(self, site: str, machine: Machine) -> None:
        """Lets the site run on any machine, without moving it."""

    @abstractmethod
    async def remove(self, site: str) -> None:
        """Removes the site. It may return before the replicas have stopped."""

    @abstractmethod
    async def drain(self, machine: Machine) -> None:
        """Moves the machine's replicas to the others."""

    @abstractmethod
    async def activate(self, machine: Machine) -> None:
        """Lets a drained machine accept replicas again."""


class Ployz(System):
    async def install(self) -> None:
        await asyncio.gather(*(machine.run(f'DEBIAN_FRONTEND=noninteractive dpkg -i {PACKAGE}')
                               for machine in self.machines))
        await self.first.run('ployzctl init rivals; ployzctl machine add root@m2 root@m3')
        await self.wait_until_ready()
        await self.protect(True)
        # This is the one step in the list of `protect` that applies here.
        await asyncio.gather(*map(enable_live_restore, self.machines))

    async def protect(self, on: bool) -> None:
        await self.first.run('ployzctl protect --yes' if on else 'ployzctl protect --off --yes')

    async def wait_until_ready(self) -> None:
        for machine in self.machines:
            await machine.retry('docker info && ployzctl quorum show && ployzctl lease ls')

    async def leader(self) -> str:
        return await self.first.run("ployzctl quorum show | awk '$1 == \"PLOYZ_INTENT\" { print $3 }'")

    async def deploy(self, site: str, pinned_to: Machine | None) -> None:
        file = self.write_site('ployz/site.yaml.in', site, placement=compose_placement(pinned_to))
        await self.first.run(f'ployzctl deploy --yes -f {file}')

    async def unpin(self, site: str, machine: Machine) -> None:
        await self.deploy(site, None)

    async def remove(self, site: str) -> None:
        await self.first.run(f'ployzctl ns rm --yes {site}')

    async def drain(self, machine: Machine) -> None:
        await self.first.run(f'ployzctl machine drain {machine.name} --yes')

    async def activate(self, machine: Machine) -> None:
        await self.first.run(f'ployzctl machine activate {machine.name}')


class Nomad(System):
    async def install(self) -> None:
        for machine in self.machines:
            await enable_live_restore(machine)
            machine.write('/etc/nomad.hcl', render('nomad/agent.hcl.in', address=machine.address))
            for unit in 'nomad.service', 'traefik.service':
                machine.write(f'/etc/systemd/system/{unit}', render(f'nomad/{unit}'))
        await asyncio.gather(*(machine.run('systemctl enable --now nomad traefik') for machine in self.machines))

    async def wait_until_ready(self) -> None:
        await self.first.retry('[ $(nomad node status | grep -c " eligible *ready") = 3 ]')
        await self.first.retry('[ $(nomad operator raft list-peers | grep -c true) = 3 ]')

    async def leader(self) -> str:
        return await self.first.run('nomad operator raft list-peers | grep leader | cut -d . -f 1')

    async def deploy(self, site: str, pinned_to: Machine | None) -> None:
        placement = render('nomad/affinity.hcl.in', machine=pinned_to.name) if pinned_to else ''
        file = self.write_site('nomad/site.hcl.in', site, placement=placement, labels=traefik_labels(site))
        await self.first.run(f'nomad job run {file}')

    async def unpin(self, site: str, machine: Machine) -> None:
        """Does nothing, because an affinity allows every machine."""

    async def remove(self, site: str) -> None:
        await self.first.run(f'nomad job stop -purge -detach -no-shutdown-delay {site}')

    async def drain(self, machine: Machine) -> None:
        await machine.run('nomad node drain -self -enable -yes')

    async def activate(self, machine: Machine) -> None:
        await machine.retry('nomad node eligibility -self -enable')


class Swarm(System):
    DEPLOY = 'docker stack deploy --resolve-image never --detach'

    async def install(self) -> None:
        await self.first.run(f'docker swarm init --advertise-addr {self.first.address}')
        token = await self.first.run('docker swarm join-token -q manager')
        for machine in self.machines[1:]:
            await machine.run(f'docker swarm join --advertise-addr eth0 --token {token} {self.first.address}')
        self.first.write('/root/traefik.yaml', render('swarm/traefik.yaml.in', image=IMAGE))
        await self.first.run(f'docker network create -d overlay edge; {self.DEPLOY} -c /root/traefik.yaml edge')

    async def wait_until_ready(self) -> None:
        await self.first.retry('[ $(docker node ls | grep -Ec "Ready +Active +(Leader|Reachable)") = 3 ]')
        await self.first.retry('docker service ls | grep "traefik.*3/3"')

    async def leader(self) -> str:
        return await self.first.run('docker node ls --format "{{.Hostname}} {{.ManagerStatus}}" | '
                                    'sed -n "s/ Leader//p"')

    async def deploy(self, site: str, pinned_to: Machine | None) -> None:
        labels = traefik_labels(site, f'traefik.http.services.{site}.loadbalancer.server.port=8080')
        file = self.write_site('swarm/site.yaml.in', site, placement=compose_placement(pinned_to), labels=labels)
        await self.first.run(f'{self.DEPLOY} -c {file} {site}')

    async def unpin(self, site: str, machine: Machine) -> None:
        await self.first.run('docker service update --detach --no-resolve-image '
                             f'--constraint-rm "node.hostname == {machine.name}" {site}_app')

    async def remove(self, site: str) -> None:
        await self.first.run(f'docker stack rm {site}')

    async def drain(self, machine: Machine) -> None:
        await self.first.run(f'docker node update --availability drain {machine.name}')

    async def activate(self, machine: Machine) -> None:
        await self.first.run(f'docker node update --availability active {machine.name}')


SYSTEMS: dict[str, type[System]] = {'ployz': Ployz, 'nomad': Nomad, 'swarm': Swarm}
