# Decides which line of a plan names a difference. The line must state that kind of difference, and must be about the service,
# path or port that differs: by its text, or by the place in the Compose file with which it begins.
package Naming;
use strict;
use warnings;
use Alike;
use List::Util qw(any first);

my $ABSENT = '(none)';
my $UNLIMITED = qr/^(max|\d{19})$/;

# The project, the difference and the line that a rule examines.
our ($project, $difference, $line);

# --- the lines

# Returns the entry that begins at a place, with the values of its variables. A list on one line is cut to its item.
sub entry_at {
	my ($file, $number, $column) = @_;
	return '' unless -f "$project->{directory}/$file";
	my ($entry, @rest) = splice @{ [ map {s/ #.*//r} split /\n/, read_text "$project->{directory}/$file" ] }, $number - 1;
	my $is_item = substr($entry, 0, $column - 1) =~ /[[,] *$/;
	$entry = substr $entry, $column - 1;
	($entry) = $entry =~ /^("[^"]*"|'[^']*'|\{[^}]*\}|[^],]*)/ if $is_item;
	$entry .= shift @rest while @rest && $rest[0] =~ /^ {@{[ $column - 1 ]}} *\w+:/ && $entry =~ /^\w+: /;
	my $dotenv = -f "$project->{directory}/.env" ? read_text "$project->{directory}/.env" : '';
	return join ' ', $entry =~ s/:-/ /gr, map { $dotenv =~ /^$_=(.*)/m } $entry =~ /\$\{?(\w+)/g;
}

sub parse_line {
	my ($text) = @_;
	my @place = $text =~ /^(\S+):(\d+):(\d+): /;
	my ($others) = $text =~ /\(and in (\d+) other places?\)$/;
	return { text => $text, entry => @place ? entry_at(@place) : '', others => $others // 0, counted => {} };
}

sub states { return any { $line->{text} =~ $_ } @_ }

sub has_word {
	my ($text, @words) = @_;
	return any { $text =~ m{(?<![\w.-])\Q$_\E(?![\w-]|\.\w)} } @words;
}

# A line that ends with `(and in N other places)` stands for at most N further subjects.
sub is_other_place {
	my ($subject) = @_;
	return $line->{counted}{$subject} ||= 1 if $line->{counted}{$subject} || keys %{ $line->{counted} } < $line->{others};
	return 0;
}

sub is_about { return has_word("$line->{text} $line->{entry}", @_) || is_other_place $_[0] }

# --- the subject of a difference

sub service { return $project->{services}{ $difference->{service} } }
sub subject_is { return $difference->{subject} =~ $_[0] }
sub changes { return $difference->{compose} =~ $_[0] && $difference->{ployz} =~ $_[1] }
sub is_lost { return $difference->{ployz} eq $ABSENT }
sub is_gained { return $difference->{compose} eq $ABSENT }
sub is_left_out { return states qr/service \Q$_[0]\E is left out/ }

# Whether the service has this key, and the line states that it has no effect.
sub is_ignored { return any { defined service->{$_} && states qr/`$_` (\w+ `\w+` )?ha(s|ve) no effect/ } @_ }

# Returns the target of the mount that has the path.
sub target { return first { subject_is qr{^\Q$_\E(/|$)} } sort { length $b <=> length $a } @{ service->{targets} } }

# Returns the service's entries for the secret or config at the path.
sub files {
	my $path = $difference->{subject};
	return grep { $path =~ m{(^|/)\Q${\ ($_->{target} // $_->{source})}\E$} } map { @{ service->{$_} // [] } } qw(secrets configs);
}

sub definitions { return map { my $name = $_->{source}; map { $project->{$_}{$name} // () } qw(secrets configs) } files }
sub is_secret { return any { $project->{secrets}{ $_->{source} } } files }
sub is_private { return $difference->{under_compose}{"mode\t$difference->{subject}"} !~ /[4-7]$/ }
sub is_set_in_file { return any { defined } map { $difference->{kind} eq 'mode' ? $_->{mode} : @$_{qw(uid gid)} } files }
sub is_copied_by_compose { return any { !$_->{file} } definitions }

sub is_link_to_secret {
	return ($difference->{under_ployz}{"contents\t$difference->{subject}"} // '') =~ m{^link to /\.ployz-secrets/};
}

# Whether the root of a volume has passed from root to the user of a service.
sub is_owned_by_user {
	return $difference->{compose} eq '0:0' && $difference->{subject} eq (target() // '') && !files &&
		any { $_->{user} } values %{ $project->{services} };
}

sub is_about_mount {
	my $target = target() // return;
	my @mounts = grep { $_->{target} =~ m{^(/var)?\Q$target\E/*$} } @{ service->{volumes} // [] };
	my @sources = map { s{^\Q$project->{directory}\E(/|$)}{}r || '.' }
		map { $_->{source} // $_->{file} // () } @mounts, files, definitions;
	return is_about @sources, map({"./$_"} @sources), $target;
}

# A line that states a port's number is about no other port.
sub is_about_port {
	my ($number) = $difference->{subject} =~ /(\d+)/;
	my ($stated) = $line->{text} =~ /\bport (\d+)/;
	return $stated == $number if $stated;
	return has_word($line->{entry}, $number) || is_other_place $number;
}

sub has_protocol { return !subject_is(qr{/udp}) == !states(qr{/udp}) }

# Whether the service has another number of replicas, and the plan has a row for each.
sub lists_replicas {
	my ($before, $count) = map { $difference->{$_}{"service\treplicas"} } qw(under_compose under_ployz);
	return $before != $count && states qr/^  \Q${\ service->{ployz_name}}\E(\n.*){$count}\z/;
}

sub has_long_host_name {
	return service->{domainname} && states qr/host name is \Q${\ join '.', @{ +service }{qw(hostname domainname)}}\E/;
}

sub is_link { return any {/:\Q$difference->{subject}\E$/} map { @{ $_->{links} // [] } } values %{ $project->{services} } }
sub is_internal { return !any { !$project->{networks}{$_}{internal} } keys %{ service->{networks} } }
sub is_in_external_network { return any { $_->{external} && subject_is qr/\.\Q$_->{name}\E$/ } values %{ $project->{networks} } }

# Whether the name belongs to a peer only on networks that the service is not on.
sub is_of_other_network {
	my $peer = $project->{services}{ $difference->{ployz} } // return;
	my @networks = keys %{ $peer->{networks} };
	my @named = grep { subject_is qr/\.\Q$project->{networks}{$_}{name}\E$/ } @networks;
	return !any { exists service->{networks}{$_} } @named ? @named : @networks;
}

# --- the rules: the kinds of difference, and the condition under which a line names one

my @RULES = (
	[ 'service' => sub { is_lost and is_left_out $difference->{service} } ],
	[ 'service' => sub { subject_is qr/^replicas$/ and lists_replicas } ],
	[ 'process variable' => sub { subject_is qr/^(hostname|domainname)$/i and has_long_host_name } ],

	[ 'variable' => sub { is_gained and subject_is qr/^PLOYZ_WORD_/ and states qr/PLOYZ_WORD/ } ],

	[ 'capability' => sub { subject_is qr/^NET_RAW$/ and is_lost and states qr/lacks NET_RAW/ } ],
	[ 'capability' => sub { subject_is qr/^NoNewPrivs$/ and changes qr/0/, qr/1/ and states qr/setuid programs .* have no effect/ } ],

	[ 'limit' => sub { subject_is qr/^(memory|swap)$/ and changes $UNLIMITED, qr/^\d+$/ and states qr/may use half of the memory/ } ],
	[ 'limit' => sub { subject_is qr/^threads$/ and changes $UNLIMITED, qr/^\d+$/ and states qr/\b$difference->{ployz} threads/ } ],
	[ 'limit' => sub { subject_is qr/^open files$/ and !service->{ulimits}{nofile} and states qr/\b\d+ open files/ } ],
	[ 'limit' => sub { subject_is qr/^swap$/ and is_ignored 'memswap_limit' } ],
	[ 'limit' => sub { subject_is qr/^cpu weight$/ and is_ignored 'cpu_shares' } ],
	[ 'limit' => sub { subject_is qr/^oom_score_adj$/ and states qr/oom_score_adj/ } ],

	[ 'resolver' => sub { subject_is qr/^search$/ and is_ignored 'dns_search' } ],
	[ 'resolver' => sub { subject_is qr/^options / and is_ignored 'dns_opt' } ],

	[ 'name' => sub { is_gained and subject_is qr/^\(host name of \Q$difference->{service}\E\)/ and lists_replicas } ],
	[ 'name' => sub { is_lost and is_left_out $difference->{compose} } ],
	[ 'name' => sub { is_gained and states qr/networks become one/ and is_of_other_network } ],
	[ 'name' => sub { is_gained and states qr/host name is \Q$difference->{subject}\E(?![\w.])/ } ],
	[ 'name' => sub { is_gained and is_link and states qr/(every|all) services?/ and is_about $difference->{subject}, 'links' } ],
	[ 'name' => sub { is_gained and subject_is qr/^nas\b/ and states qr/only internal networks .* can resolve/ and is_internal } ],
	[ 'name' => sub { is_gained and (service->{network_mode} // '') eq 'host' and states qr/host's network also resolves/ } ],
	[ 'name' => sub { is_lost and is_in_external_network and states qr/`external` has no effect/ } ],
	[ 'name' => sub { subject_is qr/^nas$/ and is_ignored 'dns_search' } ],

	[ 'mount' => sub { changes qr/^rw/, qr/^ro/ and states qr/copied into the manifest, and (is|are) read-only/ and is_about_mount } ],
	[ 'mount' => sub { changes qr/tmpfs$/, qr/tmpfs,size/ and states qr/tmpfs may grow to/ and is_about_mount } ],
	[ 'mount' => sub { is_gained and subject_is qr{^/\.ployz-secrets/} and states qr{secret .* link to /\.ployz-secrets} } ],
	[ 'mount' => sub { is_gained and is_copied_by_compose and states qr/(secret|config).*read-only/ } ],
	[ 'contents mode' => sub { is_link_to_secret and states qr{secret .* link to /\.ployz-secrets} } ],
	[ 'owner mode' => sub { is_secret and changes qr/./, qr/^(0444|0:0)$/ and states qr/0444|every user/ and is_about_mount } ],
	[ 'owner mode' => sub { is_secret and !is_private and changes qr/./, qr/^(0444|0:0)$/ and states qr/secret.*0444/ } ],
	[ 'owner mode' => sub { is_set_in_file and states qr/`(uid|gid|mode)`.*Compose|Compose.*`(uid|gid|mode)`/ and is_about_mount } ],
	[ 'mount' => sub { is_gained and subject_is qr{^/\.ployz-volumes} and states qr{/\.ployz-volumes} } ],
	[ 'mount' => sub { changes qr/^rw,tmpfs/, qr/^rw,nosuid,nodev,tmpfs/ and states qr/becomes a tmpfs.*nosuid/ and is_about_mount } ],
	[ 'mode' => sub { states qr/becomes a tmpfs.*the mode of its mount point/ and is_about_mount } ],
	[ 'owner' => sub { is_owned_by_user and states qr/volume/ and states qr/belongs? to|owned by|owner/ and states qr/`user`/ } ],
	[ 'contents owner mode' => sub { states qr/has no files, and becomes volume .*image/ and is_about_mount } ],
	[ 'mount contents owner mode' => sub { states qr/\Q$difference->{subject}\E is not mounted/ } ],

	[ 'port' => sub { is_lost and is_left_out $difference->{service} } ],
	[ 'port' => sub { is_lost and states qr/only on loopback|is not published|is replaced by `routes`/ and is_about_port } ],
	[ 'port' => sub { is_lost and subject_is qr/IPv6$/ and states qr/only IPv4/ and has_protocol and is_about_port } ],
	[ 'port' => sub { is_gained and subject_is qr/IPv6$/ and states qr/also.*IPv6|IPv6.*also/ and is_about_port } ],
	[ 'visitor' => sub { changes qr/^own/, qr/^another/ and states qr/the gateway's (private )?address/ and is_about_port } ],
);

# Sets `named_by` in each difference that a note, a warning, or the rows of a service name.
sub find_lines {
	local $project = shift;
	my ($printed, @differences) = @_;
	my %is_repeated;
	my @lines = map { parse_line $_ } grep { /(^| )(note|warning): / && !$is_repeated{$_}++ } split /\n/, $printed;
	push @lines, map { parse_line $_ } $printed =~ /^(  \S+(?:\n    \+ \d+ start .*)+)/gm;

	for $difference (@differences) {
		my @rules = grep { $_->[0] =~ /\b$difference->{kind}\b/ } @RULES;
		my $found = first { local $line = $_; any { $_->[1]->() } @rules } @lines;
		$difference->{named_by} = $found->{text} if $found;
	}
}

1;
