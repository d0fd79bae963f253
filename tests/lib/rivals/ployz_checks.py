"""The measurements of Ployz alone: the idle cost of `protect`, and a boot without Docker."""
import asyncio
import logging
import statistics
import time

from cluster import Cluster
from systems import Ployz
from waiting import within

# Each pair of neighbours has both states. Their order alternates, so that a trend favours neither.
IDLE_PROTECTED = (True, False, False, True, True, False)
IDLE_WINDOW_S = 20
IDLE_START_S = 20  # for the work that follows the last boot and deploy
IDLE_PAUSE_S = 3  # for the work that the command itself causes
GATEWAY_START_S = 45
GATEWAY_WATCH_S = 5


async def cpu_percent(ployz: Ployz) -> float:
    """Measures the units of Ployz on all machines, with the processes that they start, in percent of a core."""
    def used_usec() -> int:
        return sum(int((cgroup / 'cpu.stat').read_text().split()[1]) for cgroup in cgroups)

    cgroups = [cgroup for machine in ployz.machines
               for cgroup in (machine.cgroup / 'ployz.slice', *machine.cgroup.glob('system.slice/ployz-*.service'))]
    before, began = used_usec(), time.time()
    await asyncio.sleep(IDLE_WINDOW_S)
    return (used_usec() - before) / 1e6 / (time.time() - began) * 100


async def idle_cpu_ratio(cluster: Cluster, ployz: Ployz) -> float:
    """Returns the median ratio of a protected window to the unprotected one beside it."""
    await cluster.place_sites(solo_on=await cluster.follower())
    await asyncio.sleep(IDLE_START_S)
    percent: dict[bool, list[float]] = {True: [], False: []}
    for protected in IDLE_PROTECTED:
        await ployz.protect(protected)
        await asyncio.sleep(IDLE_PAUSE_S)
        percent[protected].append(await cpu_percent(ployz))
        logging.info(f'ployz idle, protect {"on" if protected else "off"}: {percent[protected][-1]:.2f} % of a core')
    await ployz.protect(True)
    return statistics.median(on / off for on, off in zip(percent[True], percent[False]))


async def serves_without_docker(cluster: Cluster) -> bool:
    """Reboots a machine with an invalid configuration of Docker, which it keeps, and tests its gateway."""
    machine = await cluster.follower()
    await cluster.place_sites(solo_on=cluster.system.first)
    await cluster.wait_until_served()
    machine.write('/etc/docker/daemon.json', '{')
    await machine.reboot()
    started = await within(GATEWAY_START_S, lambda: cluster.is_served_by([machine]))
    began = time.time()
    await asyncio.sleep(GATEWAY_WATCH_S)
    requests = [request for visitor in cluster.visitors.values()
                for request in await visitor.requests_during(began, began + GATEWAY_WATCH_S)]
    await machine.run('! systemctl is-active docker')
    return started and all(request.succeeded for request in requests) and cluster.is_served_by([machine])
