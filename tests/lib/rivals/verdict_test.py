"""Tests the verdict at the edges of its limits. tests/bench/rivals runs this before it measures."""
import math
import unittest

from events import EVENTS
from report import last_line
from systems import SITES, SYSTEMS
from verdict import Results, Row, Sample

RIVALS = {'nomad': [Sample(100, 2, 30)], 'swarm': [Sample(200, 2, 10)]}
ROWS = [  # the event, the rounds of Ployz, more failures, slower
    ('kill', [Sample(110, 0, 12)], False, False),
    ('kill', [Sample(111, 1, 12)], False, False),
    ('kill', [Sample(112, 1, 12)], True, False),
    ('kill', [Sample(0, 0, 12.1)], False, True),
    ('docker', [Sample(0, 0, math.inf)], False, True),
    ('drain', [Sample(0, 0, 60)], False, False),
    ('reboot', [Sample(111, 1, 12)], True, False),
    ('reboot', [Sample(0, 0, 12.1)], False, True),
    ('power', [Sample(112, 2, 12)], False, False),
    ('power', [Sample(113, 2, 13)], True, True),
    ('hang', [Sample(900, 0, 60), Sample(110, 0, 12), Sample(0, 0, 1)], False, False),
    ('hang', [Sample(900, 0, 60), Sample(111, 0, 13), Sample(0, 0, 1)], True, True),
]


class VerdictTest(unittest.TestCase):
    def setUp(self) -> None:
        self.results = Results()
        self.results.idle_cpu_ratio = 1.1
        self.results.serves_without_docker = True
        for system in SYSTEMS:
            for event in EVENTS:
                self.results.add(system, event, [dict.fromkeys(SITES, Sample(0, 0, 1))])

    def test_rows(self) -> None:
        for event, rounds, more_failures, slower in ROWS:
            row = Row(event, 'solo', {'ployz': rounds, **RIVALS})
            self.assertEqual((row.has_more_failures(), row.is_slower()), (more_failures, slower), row)

    def test_equal_figures_pass(self) -> None:
        self.assertTrue(self.results.passes())
        self.assertEqual(last_line(self.results), 'rivals: events=12 more_failures=0 slower=0')

    def test_lost_row_fails(self) -> None:
        self.results.rows[0].samples['ployz'] = [Sample(1, 0, 3)]
        self.assertFalse(self.results.passes())
        self.assertEqual(last_line(self.results), 'rivals: events=12 more_failures=1 slower=1')

    def test_missing_figure_gives_no_verdict(self) -> None:
        del self.results.rows[0].samples['swarm']
        self.assertFalse(self.results.passes())
        self.assertNotIn('=', last_line(self.results))

    def test_rival_without_recovery_fails(self) -> None:
        self.results.rows[0].samples['nomad'] = [Sample(900, 0, math.inf, recovered=False)]
        self.assertFalse(self.results.passes())

    def test_idle_cost_fails(self) -> None:
        self.results.idle_cpu_ratio = 1.11
        self.assertFalse(self.results.passes())

    def test_gateway_that_needs_docker_fails(self) -> None:
        self.results.serves_without_docker = False
        self.assertFalse(self.results.passes())


if __name__ == '__main__':
    unittest.main()
