# Finds the changes that can be made to a C text.
#
# Kinds: a comparison flipped, a negation dropped or added, a call statement deleted, a case of a switch skipped, a
# constant off by one, a condition forced, and in a table `true` or `false` inverted. Calls that release memory, debug
# messages and their conditions, and allocation counts are not mutated, because no test can detect such a change.
package Sites;
use strict;
use warnings;

# Splits C source into tokens: [text, position, kind]. Comments, strings and preprocessor lines are never mutated.
sub tokens {
	my ($text) = @_;
	my @tokens;

	while ($text =~ m{\G(?:
			(?<space>\s+|//[^\n]*|/\*.*?\*/) |
			(?<string>"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*') |
			(?<directive>(?<![^\n])\#(?:[^\n\\]|\\.)*) |
			(?<word>[A-Za-z_]\w*) |
			(?<number>\.?\d(?:[eEpP][-+]|[\w.])*) |
			(?<punct><<=|>>=|\.\.\.|->|\+\+|--|<<|>>|<=|>=|==|!=|&&|\|\||[-+*/%&|^]=|.)
		)}gsx) {
		my ($kind) = keys %+;
		next if $kind eq 'space' || $kind eq 'directive';
		push @tokens, [$+{$kind}, $-[0], $kind];
	}
	return @tokens;
}

# The index of the bracket that closes the one at $i.
sub closing {
	my ($tokens, $i) = @_;
	my $depth = 0;

	for (; $i < @$tokens; $i++) {
		next if $tokens->[$i][2] ne 'punct';
		$depth++ if $tokens->[$i][0] =~ /^[(\[{]$/;
		$depth-- if $tokens->[$i][0] =~ /^[)\]}]$/;
		return $i if $depth == 0;
	}
	return;
}

my %FLIP = (
	'==' => ['!='], '!=' => ['=='],
	'<' => ['>=', '<='], '<=' => ['>', '<'],
	'>' => ['<=', '>='], '>=' => ['<', '>'],
);
my %OPPOSITE = (true => 'false', false => 'true');
# No test can observe the effect of these calls.
my $UNSEEN = qr/^(?:free|json_decref|posix_spawnattr_destroy|log_debug|assert|va_end|va_start|codec_clear|strv_free|memset)$/;

# Returns every possible mutation of a text: [kind, edit…], where an edit is [position, length, replacement].
sub all {
	my ($text, $is_table) = @_;
	my @tokens = tokens($text);
	my @sites;
	my $depth = 0;
	my $debug_until = 0;    # position at which the condition of a debug message ends

	for my $i (0 .. $#tokens) {
		my ($token, $at, $kind) = @{ $tokens[$i] };
		my $before = $i ? $tokens[$i - 1][0] : '';
		my $after = $i < $#tokens ? $tokens[$i + 1][0] : '';

		$depth++ if $token eq '{';
		$depth-- if $token eq '}';
		if ($token eq 'if' && $after eq '(') {
			my $end = closing(\@tokens, $i + 1);
			$debug_until = $tokens[$end][1] if $end && $end < $#tokens && $tokens[$end + 1][0] eq 'log_debug';
		}
		next if $at < $debug_until && ($kind ne 'number' || $FLIP{$before});
		if ($kind eq 'punct') {
			push @sites, map { ['comparison flipped', [$at, length $token, $_]] } @{ $FLIP{$token} // [] };
			push @sites, ['negation dropped', [$at, 1, '']] if $token eq '!';
		} elsif ($kind eq 'number') {
			next if $before eq '(' && $tokens[$i - 2][0] =~ /^(?:while|xcalloc)$/;
			next unless $token =~ /^(0|[1-9]\d{0,3})([uUlL]*)$/ && $1 < 4096;
			push @sites, ['constant off by one', [$at, length $token, ($1 + 1) . $2]];
			push @sites, ['constant off by one', [$at, length $token, ($1 - 1) . $2]] if $1 > 0;
		} elsif ($is_table && $OPPOSITE{$token}) {
			push @sites, ['cell inverted', [$at, length $token, $OPPOSITE{$token}]];
		} elsif ($token eq 'if' || $token eq 'while') {
			my $end = $after eq '(' ? closing(\@tokens, $i + 1) : undef;
			next unless $end;
			# do { } while (0)
			next if $end == $i + 3 && $tokens[$i + 2][2] eq 'number';
			my ($open, $close) = ($tokens[$i + 1][1] + 1, $tokens[$end][1]);
			push @sites, ['negation added', [$open, 0, '!('], [$close, 0, ')']] if $token eq 'if';
			push @sites, ['condition forced', [$open, 0, '('], [$close, 0, ') || 1']] if $token eq 'if';
			push @sites, ['condition forced', [$open, 0, '('], [$close, 0, ') && 0']];
		} elsif ($token eq 'case' || ($token eq 'default' && $after eq ':')) {
			my $colon = $i;
			$colon++ while $colon < $#tokens && $tokens[$colon][0] ne ':';
			my $next = $tokens[$colon + 1][0];
			if ($next eq 'case' || $next eq 'default') {
				push @sites, ['case skipped', [$at, $tokens[$colon][1] + 1 - $at, '']] if $token eq 'case';
			} elsif ($next ne 'break') {
				push @sites, ['case skipped', [$tokens[$colon][1] + 1, 0, ' break;']];
			}
		} elsif ($depth && $kind eq 'word' && $after eq '(' && $before =~ /^(?:[;{}:)]|else)$/ && $token !~ $UNSEEN &&
			$token !~ /^(?:if|while|for|switch|return|sizeof)$/) {
			my $end = closing(\@tokens, $i + 1);
			next unless $end && $end < $#tokens && $tokens[$end + 1][0] eq ';';
			# An attribute in a declaration looks like a call statement.
			next if $before eq ')' && $token =~ /^_/;
			push @sites, ['call deleted', [$at, $tokens[$end][1] + 1 - $at, '']];
		}
	}
	return @sites;
}

# Applies edits, which must be in the order of their positions.
sub edit {
	my ($text, @edits) = @_;

	for my $edit (reverse @edits) {
		my ($at, $length, $replacement) = @$edit;
		# Line numbers are preserved, because they appear in messages and would change the object code.
		$replacement .= "\n" x (substr($text, $at, $length) =~ tr/\n//);
		substr($text, $at, $length) = $replacement;
	}
	return $text;
}

1;
