"""Waits for conditions, with a deadline."""
import asyncio
import time
from collections.abc import Callable


class LabError(Exception):
    """A step has failed, so a figure cannot be measured."""


async def within(seconds: float, condition: Callable[[], bool]) -> bool:
    deadline = time.time() + seconds
    while not condition():
        if time.time() > deadline:
            return False
        await asyncio.sleep(0.2)
    return True


async def require(seconds: float, condition: Callable[[], bool], goal: str) -> None:
    if not await within(seconds, condition):
        raise LabError(f'cannot {goal} within {seconds} s')
