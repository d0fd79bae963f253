#!/bin/sh
# test: gate, 1 s
# A reader can find the code of a deploy. Each file of leased/phases/ is named after its one phase, or after the subject of
# its several phases; phases.h lists each phase under its file; and the functions of "The way of a deploy" in HACKING.md exist.
. tests/lib/tap.sh
. tests/lib/fixture.sh

# misplaced DIRECTORY: prints each violation of the first two rules.
misplaced() {
	perl -e '
		use strict;
		use warnings;
		sub slurp { local (@ARGV, $/) = @_; return scalar <> }
		chdir shift or die "cannot enter the directory: $!\n";
		my (%file_of, %phases_of, %mark_of, $mark);
		for my $file (glob "*.c") {
			for (slurp($file) =~ /^enum phase_result phase_(\w+)_start\(/mg) {
				$file_of{$_} = $file;
				push @{ $phases_of{$file} }, $_;
			}
		}
		for (split /\n/, slurp "phases.h") {
			$mark = $1 if m{^/\* --- (.*)};
			$mark_of{$1} = $mark if /^PHASE\(phase_(\w+)\)/;
		}
		for my $file (sort keys %phases_of) {
			my @phases = @{ $phases_of{$file} };
			print "$file has only phase @phases\n" if @phases == 1 && $file ne "phase-@phases.c";
			print "$file has the phases @phases\n" if @phases > 1 && ($file =~ /^phase-/ || $file_of{ $file =~ s/\.c$//r });
		}
		for my $phase (sort keys %file_of) {
			print "phases.h does not list $phase under $file_of{$phase}\n"
				unless ($mark_of{$phase} // "") =~ /(^| )\Q$file_of{$phase}\E[,:]/;
		}
		print "there is no phase\n" unless %file_of;
	' "$1" 2>&1
}

is "$(misplaced leased/phases)" '' 'each phase is in the file that its name or its subject names'

sample() { # sample FILE PHASE…
	file=$1
	shift
	printf 'enum phase_result phase_%s_start(struct rollout *r)\n' "$@" >"$work/$file"
}
sample phase-a.c a b
sample c.c c d
sample phase-f.c e
sample pair.c f g
printf '%s\n' '/* --- phase-a.c, c.c, phase-f.c: text */' >"$work/phases.h"
printf 'PHASE(phase_%s);\n' a b c d e f >>"$work/phases.h"
printf '%s\n' '/* --- pair.c: text */' 'PHASE(phase_g);' >>"$work/phases.h"
is "$(misplaced "$work")" 'c.c has the phases c d
phase-a.c has the phases a b
phase-f.c has only phase e
phases.h does not list f under pair.c' 'each kind of violation is found'

# --- the way of a deploy

# functions FILE: prints `defined` or `missing` for each function of the section, with the file that next follows it in the text.
functions() {
	# shellcheck disable=SC2016 # the backquotes are Markdown
	sed -n '/^### The way of a deploy/,/^#/p' "$1" | grep -oE '`([a-z_]+\(\)|[a-z/-]+\.c)`' | tr -d '`()' | tac |
		while read -r word; do
			case $word in
			*.c) file=$word ;;
			*) grep -qsE "^[a-z].*[ *]$word\\(" "$file" && echo "defined $word" || echo "missing $word in $file" ;;
			esac
		done
}

functions HACKING.md >"$work/functions"
is "$(grep -v '^defined ' "$work/functions")" '' 'the functions on the way of a deploy are in the files that HACKING.md names'
ok 'the check finds those functions' [ "$(wc -l <"$work/functions")" -ge 10 ]
# shellcheck disable=SC2016
printf '%s\n' '### The way of a deploy' '`main()` and `plan_make()` in `ployzctl/ployzctl.c`' >"$work/wrong.md"
is "$(functions "$work/wrong.md" | grep -v '^defined ')" 'missing plan_make in ployzctl/ployzctl.c' 'a wrong file is found'
done_testing
