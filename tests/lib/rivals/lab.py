"""Creates and removes three machines on a bridge. It needs the namespaces of tests/contain."""
import asyncio
import contextlib
import os
import shutil
import subprocess
import tempfile
from collections.abc import AsyncIterator
from pathlib import Path
from typing import NamedTuple

from machine import BRIDGE, Machine, ip

IMAGE = 'localhost:5000/service:1'
PACKAGE = '/root/ployz.deb'  # lab_configure copies it there


class Sources(NamedTuple):
    tree: Path  # the root file system
    programs: Path  # Nomad and Traefik
    package: Path
    service: Path


def create_bridge() -> None:
    ip(f'link add {BRIDGE} address 02:00:00:00:00:fe up type bridge')
    ip(f'address add 10.9.0.254/24 dev {BRIDGE}')
    Path('/proc/sys/net/ipv4/ip_forward').write_text('0')


async def load_image(machines: list[Machine], service: Path) -> None:
    """Imports the image once and copies it, so that it has the same id on every machine."""
    first, *others = machines
    shutil.copy(service, first.root / 'root/service')
    await first.run(f'tar -c -C /root service | docker import - {IMAGE}; docker save -o /root/image.tar {IMAGE}')
    for machine in others:
        shutil.copy(first.root / 'root/image.tar', machine.root / 'root')
        await machine.run('docker load -i /root/image.tar')


@contextlib.asynccontextmanager
async def booted_machines(sources: Sources, logs: Path) -> AsyncIterator[list[Machine]]:
    """Yields machines with Docker and the image. tests/contain removes their disks."""
    lab = Path(tempfile.mkdtemp(prefix='plt-rivals-', dir=os.environ['LAB_TMPDIR']))
    (lab / 'ployz.deb').symlink_to(sources.package)
    (lab / 'cgroups').mkdir()
    subprocess.run(['mount', '-t', 'cgroup2', 'none', lab / 'cgroups'], check=True)
    with (logs / 'commands.log').open('a') as log:
        machines = [Machine(number, lab, log) for number in (1, 2, 3)]
        try:
            for machine in machines:
                subprocess.run(['tests/lib/rivals/make-disk', lab, machine.name, sources.tree, sources.programs],
                               stdout=log, stderr=log, check=True)
                await machine.boot()
            await asyncio.gather(*(machine.retry('docker info') for machine in machines))
            await load_image(machines, sources.service)
            yield machines
        finally:
            await asyncio.gather(*(machine.cut_power() for machine in machines))
            for machine in machines:
                machine.save_journal(logs / f'{machine.name}.journal')
