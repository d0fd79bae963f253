"""A machine of the lab: its power, its commands and its processes."""
import asyncio
import contextlib
import os
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple, TextIO

from waiting import LabError, require

BRIDGE = 'lan'
COMMAND_TIMEOUT_S = 150
FIRMWARE_S = 10  # the time between the shutdown and the boot of a reboot
ENVIRONMENT = {'HOME': '/root', 'PATH': '/usr/sbin:/usr/bin:/opt/rivals/bin', 'CHECKPOINT_DISABLE': '1'}


class Process(NamedTuple):
    pid: int
    name: str
    arguments: list[str]


def ip(arguments: str) -> None:
    subprocess.run(['ip', *arguments.split()], check=True)


def processes_in(cgroup: Path) -> Iterator[Process]:
    """Includes the groups below it. A group or a process may end while it is read."""
    for directory, _, _ in os.walk(cgroup):
        with contextlib.suppress(OSError):
            for pid in Path(directory, 'cgroup.procs').read_text().split():
                with contextlib.suppress(OSError):
                    name, arguments = (Path('/proc', pid, file).read_text() for file in ('comm', 'cmdline'))
                    yield Process(int(pid), name.strip(), arguments.split('\0'))


class Machine:
    def __init__(self, number: int, lab: Path, log: TextIO) -> None:
        self.name = f'm{number}'
        self.address = f'10.9.0.{number}'
        self.root = lab / self.name / 'root'
        self.cgroup = lab / 'cgroups' / f'{lab.name}-{self.name}'
        self._mac = f'02:00:00:00:00:{number:02}'
        self._log = log
        self._init: int | None = None

    # --- power

    async def boot(self) -> None:
        def find_init() -> bool:
            self._init = min((process.pid for process in processes_in(self.cgroup / 'init.scope')
                              if process.name == 'systemd'), default=None)
            return self._init is not None

        self.note('boot')
        subprocess.run(['setsid', '--fork', 'tests/hosts/lab/boot', self.root, self.root.parent, self.cgroup.name],
                       stdin=subprocess.DEVNULL, stdout=self._log, stderr=self._log, check=True)
        await require(60, find_init, f'boot {self.name}')
        ip(f'link add {self.name} up master {BRIDGE} type veth peer eth0 address {self._mac} netns {self._init}')

    async def cut_power(self) -> None:
        """Unplugs the machine first, so that no connection is reset. The link may have ended with the machine."""
        subprocess.run(['ip', 'link', 'set', self.name, 'nomaster'], stderr=subprocess.DEVNULL)
        self.note('power off')
        if self.cgroup.exists():
            (self.cgroup / 'cgroup.kill').write_text('1')
            await require(60, self._is_off, f'switch off {self.name}')
            for directory, _, _ in os.walk(self.cgroup, topdown=False):
                os.rmdir(directory)
        await asyncio.to_thread(subprocess.call, ['ip', 'link', 'delete', self.name], stderr=subprocess.DEVNULL)
        self._init = None

    async def reboot(self) -> None:
        # The shutdown may kill the command that has requested it.
        with contextlib.suppress(LabError):
            await self.run('systemctl --no-block --job-mode=replace-irreversibly start reboot.target')
        await require(COMMAND_TIMEOUT_S, self._is_off, f'shut down {self.name}')
        await asyncio.gather(self.cut_power(), asyncio.sleep(FIRMWARE_S))
        await self.boot()

    def _is_off(self) -> bool:
        return 'populated 0' in (self.cgroup / 'cgroup.events').read_text()

    # --- commands

    async def run(self, script: str) -> str:
        """Runs a shell script on the machine, and returns its output. Raises LabError if it fails."""
        began = time.time()
        child = await asyncio.create_subprocess_exec(
            'nsenter', f'--target={self._init}', '--mount', '--uts', '--ipc', '--net', '--pid', '--cgroup',
            'timeout', '--kill-after=5', str(COMMAND_TIMEOUT_S), 'sh', '-ec', script, env=ENVIRONMENT,
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, start_new_session=True)
        output = (await child.communicate())[0].decode(errors='replace').strip()
        self.note(f'{script}: exit code {child.returncode} after {time.time() - began:.1f} s\n{output}')
        if child.returncode != 0:
            raise LabError(f'cannot run `{script}` on {self.name}: exit code {child.returncode}: {output[-500:]}')
        return output

    async def retry(self, script: str) -> None:
        await self.run(f'until {{ {script}; }} >/dev/null 2>&1; do sleep 0.5; done')

    def write(self, path: str, text: str) -> None:
        file = self.root / path.lstrip('/')
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)

    def note(self, text: str) -> None:
        print(f'--- {time.strftime("%T", time.gmtime())} {self.name}: {text}', file=self._log, flush=True)

    # --- state

    def replicas(self, *sites: str) -> list[Process]:
        return [process for process in processes_in(self.cgroup)
                if process.name.startswith('svc-') and set(sites) & set(process.arguments)]

    def save_journal(self, file: Path) -> None:
        with file.open('w') as journal:
            subprocess.run(['unshare', '--root', self.root, '--mount-proc', 'journalctl', '--merge', '--utc',
                            '--output=short-precise'], stdout=journal, stderr=journal)
