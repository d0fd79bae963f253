"""Runs one round of an event, and derives each site's figures from the records of its requests."""
import asyncio
import math
import time

from cluster import Cluster
from events import Event
from systems import SITES
from verdict import Sample
from waiting import within

RECOVERY_TIMEOUT_S = 90
HEALTH_INTERVAL_S = 5
AFTERWARDS_S = 2  # the shortest observation after the replicas are back
RESTART_GAP_S = 5  # with the waits for good answers, a replica has run for about 10 s


async def run_round(cluster: Cluster, kind: type[Event], phase: float) -> dict[str, Sample]:
    """`phase`, from 0 to 1, delays the event, so that the rounds begin at different times between two health checks."""
    machine = await cluster.follower()
    await cluster.place_sites(solo_on=machine)
    await cluster.wait_until_served()
    await asyncio.sleep(phase * HEALTH_INTERVAL_S + (RESTART_GAP_S if kind.restarts_in_place else 0))
    event = kind(cluster.system, machine)
    try:
        return await observe(cluster, event)
    finally:
        await event.undo()


async def observe(cluster: Cluster, event: Event) -> dict[str, Sample]:
    def back_at(site: str) -> float:
        lost = event.lost_replicas()
        times = sorted(at for replica, at in cluster.visitors[site].first_answers(began).items() if replica not in lost)
        return times[SITES[site] - 1] if len(times) >= SITES[site] else math.inf

    def has_recovered() -> bool:
        return max(map(back_at, SITES)) + AFTERWARDS_S < time.time() and cluster.is_served_by(gateways)

    async def sample(site: str) -> Sample:
        back_s = back_at(site) - began
        requests = await cluster.visitors[site].requests_during(began, ended)
        failed = [request for request in requests if not request.succeeded]
        return Sample(len(failed), sum(request.began < began for request in failed), back_s, recovered)

    gateways = [machine for machine in cluster.machines if event.gateway_returns or machine is not event.machine]
    began = time.time()
    event.machine.note(f'{event.title}, at {began:.3f}')
    await event.cause()
    recovered = await within(RECOVERY_TIMEOUT_S, has_recovered)
    ended = time.time()
    return {site: await sample(site) for site in SITES}
