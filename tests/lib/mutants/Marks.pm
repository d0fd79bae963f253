# Adds marks to a C text, which record the functions, conditions, calls and returns that a test reaches.
#
# A mark sets a byte in a file that the program maps before main(). Unlike gcov's counters, it is therefore also recorded
# by a program that is killed, changes its user or enters a sandbox.
package Marks;
use strict;
use warnings;
use List::Util 'first';
use Sites;

# The byte that shows that a program with this text has started. The marks follow it.
our $STARTED = 0;

# Returns the index of the semicolon that ends the statement at $i.
sub statement_end {
	my ($tokens, $i) = @_;
	for (; $tokens->[$i][0] ne ';'; $i++) {
		$i = Sites::closing($tokens, $i) if $tokens->[$i][0] =~ /^[(\[{]$/;
	}
	return $i;
}

sub is_call_statement {
	my ($tokens, $i) = @_;
	return $tokens->[$i][2] eq 'word' && $tokens->[ $i + 1 ][0] eq '(' && $tokens->[$i][0] !~ /^(_|static_assert$)/ &&
		$tokens->[ Sites::closing($tokens, $i + 1) + 1 ][0] eq ';';
}

# A mark is [the position of its code, that code with %s for the assignment, the last position that it stands for].
sub of_function {
	my ($tokens, $open, $close) = @_;
	my @marks = [ $tokens->[$open][1] + 1, '%s;', $tokens->[$close][1] ];
	my $head_end = -1;

	for (my $i = $open + 1; $i < $close; $i++) {
		my ($token, $at) = @{ $tokens->[$i] };
		my $begins_statement = $i == $head_end + 1 || $tokens->[ $i - 1 ][0] =~ /^([;{}]|else)$/;

		if ($token =~ /^(if|while|for|switch)$/) {
			$head_end = Sites::closing($tokens, $i + 1);
			push @marks, [ $tokens->[ $i + 1 ][1] + 1, '%s, ', $tokens->[$head_end][1] ] if $token =~ /^(if|while)$/;
			$i = $head_end;
		} elsif ($token eq 'return' || $begins_statement && is_call_statement $tokens, $i) {
			$i = statement_end $tokens, $i;
			push @marks, [ $at, 'if (%s, 0) {} else ', $tokens->[$i][1] ];
		} elsif ($token eq '(') {
			$i = Sites::closing($tokens, $i);
		}
	}
	return @marks;
}

# Returns the marks in the order of their positions.
sub all {
	my ($text) = @_;
	my @tokens = Sites::tokens($text);
	my (@marks, $is_initialiser);

	for (my $i = 0; $i < @tokens; $i++) {
		my $token = $tokens[$i][0];

		$is_initialiser = $token eq '=' if $token =~ /^[=;]$/;
		next unless $token =~ /^[({]$/;
		my $close = Sites::closing(\@tokens, $i);
		push @marks, of_function \@tokens, $i, $close if $token eq '{' && $tokens[ $i - 1 ][0] eq ')' && !$is_initialiser;
		$i = $close;
	}
	return @marks;
}

# Returns the byte of the innermost mark around a position, or undef outside the functions.
sub byte_at {
	my ($marks, $position) = @_;
	return first { $marks->[ $_ - 1 ][0] <= $position && $position <= $marks->[ $_ - 1 ][2] } reverse 1 .. @$marks;
}

# Returns the text with its marks. They are recorded in the file $path, which must have a byte more than there are marks.
sub insert {
	my ($text, $marks, $path) = @_;
	my $size = @$marks + 1;
	my @edits = map { [ $marks->[ $_ - 1 ][0], 0, sprintf $marks->[ $_ - 1 ][1], "mutants_marks[$_] = 1" ] } 1 .. @$marks;

	return "static volatile char mutants_unmapped[$size], *mutants_marks = mutants_unmapped; " . Sites::edit($text, @edits) . <<"END";

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

/* Uses syscall(), because a test may replace the functions of the C library. */
static void __attribute__((constructor)) mutants_map(void)
{
	const long fd = syscall(SYS_openat, AT_FDCWD, "$path", O_RDWR);
	const long address = syscall(SYS_mmap, 0L, ${size}L, (long)(PROT_READ | PROT_WRITE), (long)MAP_SHARED, fd, 0L);

	if (address != -1)
		mutants_marks = (char *)address;
	mutants_marks[$STARTED] = 1;
	syscall(SYS_close, fd);
}
END
}

1;
