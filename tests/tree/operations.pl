# Prints each place where a file compares the verb of a rollout, and exits with 1 if there is one. Such a file must
# look the verb up in operations.def instead.
#
#   perl operations.pl TABLE FILE…
#
# A comparison is a call of a function that compares strings, or an operator for equality, with one of these operands:
# - a member `verb`, unless the file's verbs are of another kind;
# - a constant VERB_ID or OPERATION_ID of the table, or a row that operation_of() has returned;
# - a verb of the table as a string, if the other operand has `verb` in its name.
use strict;
use warnings;

# In these files, a member `verb` is a command of ployzctl.
my $COMMANDS = qr{^ployzctl/(?:automation/schedules/schedulable|client/compose/shorthand|meta/schema/output|meta/completion/kinds)\.c$};
my $FUNCTION = qr/\b(?:streq|strn?(?:case)?cmp|memcmp|str(?:case)?str|str_starts|str_ends|strv_contains|operation_is_same|includes)/;
my $OPERAND = qr/(?:[\w.&?\[\]]|->|"[^"]*"|'[^']*'|(\((?:[^()]++|(?-1))*\)))+/;

sub slurp {
	my ($path) = @_;
	open my $in, '<', $path or die "cannot read $path: $!\n";
	local $/;
	return scalar <$in>;
}

my ($table, @files) = @ARGV;
my %verb_of = slurp($table) =~ /^OPERATION\((\w+), "([^"]+)"/mg or die "cannot find a row in $table\n";
my $ids = join '|', keys %verb_of;
my $verbs = join '|', values %verb_of;

sub is_forbidden {
	my ($file, $text) = @_;
	my $has_member = $text =~ /(?:->|\.)verb\b(?!->)/;

	return 1 if $text =~ /\b(?:VERB|OPERATION)_(?:$ids)\b/;
	return 0 if $file =~ $COMMANDS;
	return 1 if $text =~ /["'](?:$verbs)["']/ && $text =~ /verb(?!->name)/;
	return 1 if $text =~ /\boperation_of\([^()]*\)(?!->)/;
	return 0 if $text =~ /^operation_is_same/;
	# In C, an operator compares a member `verb` only if that is an enum, as for the quorum.
	return $has_member && ($text =~ /^$FUNCTION/ || $file =~ /\.js$/);
}

my $found = 0;
for my $file (@files) {
	my $code = slurp($file);

	next unless $code =~ /verb|operation/i;
	$code =~ s{("(?:[^"\\\n]|\\.)*")|/\*.*?\*/}{$1 // "\n" x ($& =~ tr/\n//)}gse;
	while ($code =~ /($FUNCTION(\((?:[^()]++|(?-1))*\))|(?<![\w.>])$OPERAND\s*[!=]==?\s*$OPERAND|\bcase\s+\w+:)/g) {
		my ($text, $at) = ($1, $-[0]);

		next unless is_forbidden($file, $text);
		printf "%s:%d: %s\n", $file, 1 + substr($code, 0, $at) =~ tr/\n//, $text =~ s/\s+/ /gr;
		$found = 1;
	}
}
exit $found;
