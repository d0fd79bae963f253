# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # shared with the scripts that source this
# Writes Compose projects that would take unbounded time or memory. Sourced after fixture.sh.

HOSTILE='aliases strings nesting variables defaults includes include-cycle extends-cycle items size'

hostile_project() { # hostile_project KIND: sets $project to its directory.
	project=$work/$1
	mkdir "$project"
	perl - "$project" "$1" >"$project/compose.yaml" <<'END'
my ($directory, $kind) = @ARGV;
sub save {
	open my $file, '>', "$directory/" . shift or die "cannot write a file: $!\n";
	print $file @_;
}
my %files = (
	aliases => join('', "x-0: &0 [a]\n", map { "x-$_: &$_ [" . ('*' . ($_ - 1) . ', ') x 9 . "]\n" } 1 .. 30),
	strings => 'x-a: &a ' . 'a' x 500000 . "\nservices: {a: {image: a, command: [" . '*a, ' x 9999 . "]}}\n",
	nesting => 'services: ' . '[' x 500000,
	variables => "services: {a: {image: a, env_file: bomb.env}}\n",
	defaults => 'services: {a: {image: "' . '${A:-' x 100000 . '}' x 100000 . "\"}}\n",
	includes => "include: [1.yaml]\n",
	'include-cycle' => "include: [compose.yaml]\n",
	'extends-cycle' => "services: {a: {extends: {file: compose.yaml, service: a}}}\n",
	items => 'services: {a: {image: a, command: [' . 'a,' x 500000 . "]}}\n",
	size => "# comment\n" x 1000000,
);
save('bomb.env', "A=a\n", "A=\$A\$A\$A\$A\n" x 1000);
save("$_.yaml", 'include: [', ($_ + 1 . '.yaml, ') x ($_ < 20 ? 4 : 0), "]\n") for 1 .. 20;
print $files{$kind};
END
}
