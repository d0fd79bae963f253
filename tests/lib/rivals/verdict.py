"""Holds the figures of a run against the limits (pure)."""
from dataclasses import dataclass, field
from statistics import median
from typing import NamedTuple

from events import EVENTS
from systems import SITES, SYSTEMS

MARGIN = 1.1
MARGIN_S = 1
RIVALS = [system for system in SYSTEMS if system != 'ployz']


class Sample(NamedTuple):
    """The figures of one site in one round."""

    failed: int
    in_flight: int  # the failed requests that were open when the event began
    back_s: float  # until the full number of replicas had answered, or infinite
    recovered: bool = True  # at the end, both sites had their replicas and no request failed


@dataclass
class Row:
    event: str
    site: str
    samples: dict[str, list[Sample]] = field(default_factory=dict)  # the rounds of each system

    def is_complete(self) -> bool:
        return self.samples.keys() == SYSTEMS.keys()

    def failed(self, system: str) -> float:
        return median(sample.failed for sample in self.samples[system])

    def back_s(self, system: str) -> float:
        return median(sample.back_s for sample in self.samples[system])

    def has_more_failures(self) -> bool:
        if not self.is_complete():
            return False
        excused = EVENTS[self.event].ends_requests
        counted = median(sample.failed - (sample.in_flight if excused else 0) for sample in self.samples['ployz'])
        return counted > MARGIN * min(map(self.failed, RIVALS))

    def is_slower(self) -> bool:
        if not self.is_complete() or not EVENTS[self.event].timed:
            return False
        return self.back_s('ployz') > MARGIN * min(map(self.back_s, RIVALS)) + MARGIN_S


class Results:
    def __init__(self) -> None:
        self.rows = [Row(event, site) for site in SITES for event in EVENTS]
        self.idle_cpu_ratio: float | None = None
        self.serves_without_docker: bool | None = None

    def add(self, system: str, event: str, rounds: list[dict[str, Sample]]) -> None:
        for row in self.rows:
            if row.event == event:
                row.samples[system] = [samples[row.site] for samples in rounds]

    def is_complete(self) -> bool:
        return all(map(Row.is_complete, self.rows)) and None not in (self.idle_cpu_ratio, self.serves_without_docker)

    def missed_limits(self) -> list[str]:
        missed = []
        for row in self.rows:
            name = f'{row.event}, {row.site}'
            if row.has_more_failures():
                missed.append(f'{name}: Ployz fails more requests than the better rival')
            if row.is_slower():
                missed.append(f'{name}: Ployz is slower than the better rival')
            # A rival that does not recover fails the run too, because its set-up is then in doubt.
            missed += [f'{name}: {system} has not recovered' for system, samples in row.samples.items()
                       if not all(sample.recovered for sample in samples)]
        if self.idle_cpu_ratio is not None and self.idle_cpu_ratio > MARGIN:
            missed.append(f'the ratio of the idle CPU use is {self.idle_cpu_ratio:.3f}, and {MARGIN} is allowed')
        if self.serves_without_docker is False:
            missed.append('the gateway fails after a boot without Docker')
        return missed

    def passes(self) -> bool:
        return self.is_complete() and not self.missed_limits()
