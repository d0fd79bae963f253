"""Formats the results of a run as Markdown, with the totals in the last line (pure)."""
import math
from collections.abc import Iterator

from events import EVENTS
from systems import SITES, SYSTEMS
from verdict import MARGIN, Results, Row
from visitor import RATE


def table_line(*cells: str) -> str:
    return f'| {" | ".join(cells)} |'


def cell(row: Row, system: str) -> str:
    if system not in row.samples:
        return 'not measured'
    back_s = row.back_s(system)
    text = f'{row.failed(system):,g}; ' + (f'{back_s:.1f} s' if back_s < math.inf else 'not back')
    return f'{text} **missed**' if system == 'ployz' and (row.has_more_failures() or row.is_slower()) else text


def last_line(results: Results) -> str:
    if not results.is_complete():
        return 'rivals: no verdict, because not everything was measured'
    more_failures = sum(row.has_more_failures() for row in results.rows)
    slower = sum(row.is_slower() for row in results.rows)
    return f'rivals: events={len(results.rows)} more_failures={more_failures} slower={slower}'


def report_lines(results: Results) -> Iterator[str]:
    yield table_line(f'failed requests at {RATE} a second; time until the replicas are back', 'replicas',
                     *map(str.capitalize, SYSTEMS))
    yield '|---' * (2 + len(SYSTEMS)) + '|'
    for row in results.rows:
        if row.samples:
            yield table_line(EVENTS[row.event].title, str(SITES[row.site]), *(cell(row, system) for system in SYSTEMS))
    yield ''
    if results.idle_cpu_ratio is not None:
        yield f'With `protect`, an idle cluster uses {results.idle_cpu_ratio:.2f} times the CPU (at most {MARGIN}).'
    if results.serves_without_docker:
        yield "After a boot without Docker, the gateway serves the other machines' replicas."
    for limit in results.missed_limits():
        yield f'missed: {limit}'
    yield last_line(results)
