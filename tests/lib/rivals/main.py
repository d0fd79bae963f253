"""main.py TREE PROGRAMS PACKAGE SERVICE RESULTS: measures each system in turn. tests/bench/rivals starts it."""
import asyncio
import contextlib
import logging
import os
import signal
import sys
from collections.abc import Iterator
from pathlib import Path
from subprocess import CalledProcessError

from cluster import Cluster
from events import EVENTS
from lab import Sources, booted_machines, create_bridge
from measure import run_round
from ployz_checks import idle_cpu_ratio, serves_without_docker
from report import report_lines
from systems import SYSTEMS, Ployz
from verdict import Results, Sample
from waiting import LabError


def read_selection(variable: str, known: list[str]) -> list[str]:
    names = os.environ.get(variable, '').split() or known
    if unknown := set(names) - set(known):
        sys.exit(f'cannot read {variable}: {min(unknown)} is unknown; choose from: {" ".join(known)}')
    return [name for name in known if name in names]


def read_rounds() -> int:
    text = os.environ.get('ROUNDS') or '3'
    if not text.isdecimal() or int(text) == 0:
        sys.exit(f'cannot read ROUNDS: {text} is not a positive number')
    return int(text)


@contextlib.contextmanager
def continuing_after_error(part: str) -> Iterator[None]:
    try:
        yield
    except (LabError, CalledProcessError) as error:
        logging.error(f'{part}: not measured: {error}')


class Benchmark:
    def __init__(self, sources: Sources, directory: Path) -> None:
        self.sources = sources
        self.directory = directory
        self.systems = read_selection('SYSTEMS', list(SYSTEMS))
        self.events = read_selection('EVENTS', [*EVENTS, 'idle', 'no-docker'])
        self.rounds = read_rounds()
        self.results = Results()

    async def run(self) -> None:
        create_bridge()
        for system in self.systems:
            with continuing_after_error(system):
                await self.measure_system(system)

    async def measure_system(self, system: str) -> None:
        logs = self.directory / system
        logs.mkdir()
        logging.info(f'{system}: starting (logs: {logs})')
        async with booted_machines(self.sources, logs) as machines:
            cluster = Cluster(SYSTEMS[system](machines))
            await cluster.system.install()
            for event in self.events:
                with continuing_after_error(f'{system} {event}'):
                    await self.measure_event(cluster, system, event)

    async def measure_event(self, cluster: Cluster, system: str, event: str) -> None:
        records = self.directory / system / f'{event}.jsonl'
        match event, cluster.system:
            case 'idle', Ployz() as ployz:
                self.results.idle_cpu_ratio = await idle_cpu_ratio(cluster, ployz)
            case 'no-docker', Ployz():
                with cluster.visited(records):
                    self.results.serves_without_docker = await serves_without_docker(cluster)
            case _ if event in EVENTS:
                with cluster.visited(records):
                    self.results.add(system, event, await self.run_rounds(cluster, system, event))

    async def run_rounds(self, cluster: Cluster, system: str, event: str) -> list[dict[str, Sample]]:
        count = self.rounds if EVENTS[event].repeated else 1
        rounds = []
        for number in range(count):
            rounds.append(await run_round(cluster, EVENTS[event], number / count))
            for site, sample in rounds[-1].items():
                logging.info(f'{system} {event}, {site}: {sample.failed} failed ({sample.in_flight} in flight), '
                             f'back after {sample.back_s:.1f} s, load {os.getloadavg()[0]:.1f}')
        return rounds


async def main() -> int:
    *sources, directory = map(Path, sys.argv[1:])
    logging.basicConfig(level=logging.INFO, format='%(asctime)s %(message)s', datefmt='%T',
                        handlers=[logging.StreamHandler(), logging.FileHandler(directory / 'rounds.log')])
    benchmark = Benchmark(Sources(*sources), directory)
    run = asyncio.create_task(benchmark.run())
    # tests/contain turns an interruption into SIGTERM. The journals and the figures so far are then saved.
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, lambda: run.cancelling() or run.cancel())
    with contextlib.suppress(asyncio.CancelledError):
        await run
    report = '\n'.join(report_lines(benchmark.results))
    (directory / 'report.md').write_text(report + '\n')
    print(f'\n{report}')
    return 0 if benchmark.results.passes() else 1


if __name__ == '__main__':
    sys.exit(asyncio.run(main()))
