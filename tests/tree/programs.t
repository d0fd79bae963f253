#!/bin/sh
# test: gate, 5 s
# Checks that only lib/base/program.c runs other programs, and that every other fork has a reason.
. tests/lib/tap.sh
. tests/lib/fixture.sh

# FILE REASON: a file that creates a process without running a program in it.
cat >"$work/forks" <<'END'
lib/base/program.c it starts the programs
ployz-volume/job.c the work is process 1 of a new pid namespace, so that all its programs end with it
ployz-volume/ployz-volume.c each job has its own process, also without systemd
ployzctl/meta/completion/names.c a lookup that hangs or fails must not disturb the shell's completion
ployzctl/data/volumes/pump.c an archive is copied while the verb waits for answers
ployzctl/dev/machine.c the hook with which program_start() creates a lab machine in its namespaces and cgroup
ployzctl/core/ssh.c the relay moves bytes while ployzctl blocks, and ends ssh
END

find . -name '*.c' ! -path './tests/*' ! -path './build*' ! -path './examples/*' ! -path './debian/*' | cut -c 3- | sort >"$work/sources"
sed "s,^,$BUILD/,; s,c\$,o," "$work/sources" | xargs nm --undefined-only --print-file-name >"$work/symbols" ||
	bail 'cannot read the object files'

# callers FUNCTIONS SYSTEM-CALLS: prints the files that use one of them; both are regular expressions.
callers() {
	{
		sed -nE "s,^$BUILD/(.*)\\.o: +U ($1)\$,\\1.c,p" "$work/symbols"
		xargs grep -lE "\\b(SYS|__NR)_($2)\\b" <"$work/sources"
	} | sort -u
}

is "$(callers 'exec[lv]p?e?|execveat|fexecve|(posix|pidfd)_spawnp?|system|popen|wordexp' 'execve|execveat')" lib/base/program.c \
	'one file runs programs'
is "$(callers 'v?fork|_Fork|forkpty|clone|daemon' 'v?fork|clone3?')" "$(cut -d ' ' -f 1 "$work/forks" | sort)" \
	'the files that fork are listed with their reasons'
done_testing
