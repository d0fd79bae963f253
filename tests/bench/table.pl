#!/usr/bin/perl
# Prints the tables of docs/performance.md from a file such as tests/bench/figures.txt. A benchmark that the file lacks
# is left out, and one without figures is shown as having no result.
#
#   table.pl FIGURES
#
# A row below has the benchmark, what is measured, the figure of Ployz, the peer or limit, their ratio, and a bound of
# that ratio. {EXPRESSION} or {EXPRESSION:DECIMALS} is computed from the benchmark's figures. A bound only marks the
# row; the benchmark itself decides whether it fails.
use strict;
use warnings;

sub read_figures {
	my ($file) = @_;
	open my $in, '<', $file or die "table.pl: cannot read $file: $!\n";
	return map { (split)[0] => { /(\w+)=(\S+)/g } } grep { /^[a-z]/ } <$in>;
}

sub compute {
	my ($figures, $expression) = @_;
	$expression =~ s{([a-z]\w*)}{
		my $name = $1;
		($figures->{$name} // '') =~ /^(-?[\d.]+)$/ ? $1 : die "no figure $name\n"
	}ge;
	return $expression if $expression =~ /^-?[\d.]+$/;
	return eval $expression // die $@;
}

sub fill {
	my ($figures, $text) = @_;
	return $text =~ s{\{([^:\}]+)(?::(\d))?\}}{
		my ($expression, $decimals) = ($1, $2);
		my $value = compute $figures, $expression;
		$value = sprintf '%.*f', $decimals, $value if defined $decimals;
		1 while $value =~ s/^(\d+)(\d{3})/$1,$2/;
		$value
	}ger;
}

sub ratio {
	my ($figures, $expression, $bound) = @_;
	return '' unless $expression;
	my $ratio = compute $figures, $expression;
	my $text = sprintf '%.2f', $ratio;
	return $text unless $bound;
	$bound = fill $figures, $bound;
	my ($side, $limit) = $bound =~ /^at (most|least) ([\d.]+)$/ or die "cannot read the bound '$bound'\n";
	$text .= " ($bound)" if $limit != 1;
	return ($side eq 'most' ? $ratio <= $limit : $ratio >= $limit) ? $text : "$text, **missed**";
}

@ARGV == 1 or die "usage: table.pl FIGURES\n";
my %figures = read_figures @ARGV;
my $status = 0;
my ($title, $heading) = ('', '');
while (<DATA>) {
	chomp;
	next unless length;
	if (/^## /) {
		$title = "\n$_\n\n| what is measured | Ployz | the peer or limit | ratio | command |\n|---|---|---|---|---|\n";
		next;
	}
	if (/^= (.*)/) {
		$heading = "| **$1** | | | | |\n";
		next;
	}
	my ($bench, $what, $ours, $peer, $ratio, $bound) = split / *\| */;
	my $figures = $figures{$bench} or next;
	my ($name, $machines) = split /:/, $bench;
	my @cells = eval { (map { fill $figures, $_ // '' } $what, $ours, $peer), ratio $figures, $ratio, $bound };
	unless (@cells) {
		warn "table.pl: cannot compute a row of $bench: $@";
		@cells = ($what =~ s/\{.*?\}/N/gr, '**no result**', '', '');
		$status = 1;
	}
	my $command = ($machines ? "MACHINES=$machines " : '') . "make bench-$name";
	print $title, $heading, join(' | ', '|', @cells, "`$command` |\n") =~ s/^\| //r =~ s/  +/ /gr;
	($title, $heading) = ('', '');
}
exit $status;

__DATA__
## Main figures
deploy | a deploy of {replicas} replicas, until each one is routed | {ours_ms} ms | Swarm, until its tasks run: {swarm_ms} ms | ours_ms / swarm_ms
switch:3 | failed requests during {deploys} deploys to three machines | {failed} of {requests} | none may fail
ship | from a changed line on a workstation to its first answer | {ours_ms / 1000:1} s | a registry and Compose: {registry_ms / 1000:1} s | ours_ms / registry_ms | at most 1.5
ship | the same with 500 MB more in the base image | | without them | large_ratio | at most 1.15
ship | what that deploy sends | {sent_kb} kB | the changed layer of {layer_kb} kB, and 1 MB | sent_kb / (layer_kb + 1000) | at most 1
migrate | the pause while a PostgreSQL of {mb} MB moves | {pause_ms} ms | stop, rsync and start: {manual_ms} ms | pause_ms / manual_ms | at most 0.15
branch | the freeze while a PostgreSQL of {mb} MB is branched, on ext4 | {dir_pause_ms} ms | `cp -a`: {cp_ms} ms | dir_pause_ms / cp_ms | at most 1
branch | the copy for that branch on btrfs, without a freeze | {btrfs_ms} ms | `cp -a`: {cp_ms} ms | btrfs_ms / cp_ms | at most 0.1
freeze | the freeze while a standby of {gb} GB is refreshed | {pause_ms} ms | at most {2 * read_ms + 500} ms | pause_ms / (2 * read_ms + 500) | at most 1
standby | the median freeze while the standby of a PostgreSQL of 10 GB is refreshed | {pause_ms} ms | at most 50 ms | pause_ms / 50 | at most 1
standby | the longest of these freezes, and of a snapshot and a branch | {worst_pause_ms} ms | at most 200 ms | worst_pause_ms / 200 | at most 1
standby | the greatest age of its standby under `protect` | {worst_age_s} s | at most 60 s | worst_age_s / 60 | at most 1
standby | the pause while that database moves | | its restart | move_ratio | at most 1.5
offsite | an off-site backup of {gb} GB, of which 1 % has changed | {backup_ms / 1000:1} s | tar and restic: {restic_ms / 1000:1} s | backup_ms / restic_ms
offsite | the restore of {gb} GB, until the namespace serves | {restore_ms / 1000:1} s | restic and tar: {restic_restore_ms / 1000:1} s | restore_ms / restic_restore_ms | at most 2
gateway | requests a second through the gateway | {ours_rps} | Caddy: {caddy_rps} | ours_rps / caddy_rps | at least 2
stream | a TCP stream between containers on two machines | {containers_mbit} Mbit/s | between the machines: {overlay_mbit} Mbit/s | ratio | at least 0.9
reach | until no gateway or resolver uses a lost machine | {detect_ms_max} ms | at most 3,000 ms | detect_ms_max / 3000 | at most 1
failover | the wait of changes when the store's leader is lost | {gap_ms_max} ms
footprint | the memory of an idle machine's daemons and nats-servers | {pss_mb + nats_mb:1} MB
footprint | the CPU use of the idle daemons | {cpu_pct} % of a core | at most 0.5 % | cpu_pct / 0.5 | at most 1
fleet | until a write reaches all {machines} simulated machines, median and 99th percentile | {commit_p50_ms} ms and {commit_p99_ms} ms

## Other figures
= Deploys
deploy | a deploy of {replicas} replicas, until each one is routed | {ours_ms} ms | bare calls to the engine: {limit_ms} ms | ours_ms / limit_ms
deploy:3 | a deploy of {replicas} replicas to three machines | {ours_ms} ms | bare calls to the engines: {limit_ms} ms | ours_ms / limit_ms
deploy:3 | the same, beside Docker Swarm | {ours_ms} ms | Swarm, until its tasks run: {swarm_ms} ms | ours_ms / swarm_ms
release | the same | | the release dfb963e9 | deploy_ms | at most {deploy_ms_limit}
switch | failed requests during {deploys} deploys | {failed} of {requests} | none may fail
ship | what the first deploy sends | | the first push to a registry | first_ratio | at most 1.1
wan | round trips of `ps` | {ps} | at most 6 | ps / 6 | at most 1
wan | round trips of `status` | {status} | at most 8 | status / 8 | at most 1
wan | round trips of a deploy that changes nothing | {unchanged} | at most 12 | unchanged / 12 | at most 1
wan | round trips of a deploy of one replica | {one} | at most 40 | one / 40 | at most 1
overhead | a deploy that changes nothing | {noop_ms} ms | at most 150 ms | noop_ms / 150 | at most 1
overhead | a deploy of one replica, beyond the engine's {engine_ms} ms | {one_ms - engine_ms} ms | at most 120 ms | (one_ms - engine_ms) / 120 | at most 1
propagate | from a commit until the gateway uses it, 99th percentile | {http_p99_ms} ms | at most 25 ms | http_p99_ms / 25 | at most 1
propagate | from a commit until the resolver uses it, 99th percentile | {dns_p99_ms} ms | at most 25 ms | dns_p99_ms / 25 | at most 1
plan | the slowest plan in a cluster of {machines} machines and {slots} replicas | {ms} ms | at most 1,000 ms | ms / 1000 | at most 1
plan | `risk` for each of {machines} machines, with 100 namespaces | | that plan | risk
scale | the first deploy of {slots} replicas, on fake engines | {deploy_s} s
compose | the conversion of a Compose file with {services} services | {ms} ms | a file with 100 services | ratio | at most 15
compose | the refusal of a hostile Compose file | {refusal_ms} ms | at most 1,000 ms | refusal_ms / 1000 | at most 1
status | `status` on three machines | | `ps` | of_ps | at most 2
status | its CPU time with 43,200 deploy records | | without them | aged | at most 1.3
status | a gateway's answer to a check, with 2,000 replicas | | with 20 | answer_growth | at most 1.1
describe | `describe`, with {machines} machines and {namespaces} namespaces | {describe_ms} ms | `status`: {status_ms} ms | ratio
start | the start of an empty `ployzctl dev` | {ms} ms | at most 3,000 ms | ms / 3000 | at most 1

= Data
migrate | the rate of the first pass of a move | | a TCP stream over the same mesh | copy_of_tcp | at least 0.8
migrate | transactions that a move loses | {lost} | none may be lost
standby | the transactions of a PostgreSQL at full load, with a refresh every 30 s | | without refreshes | rate | at least 0.9
standby | its 99th percentile during a full reading | | the usual one | p99_ratio | at most 3
standby | what its machine reads for a refresh | | the blocks that have changed | read_of_changed | at most 3
standby | the freeze of a refresh beside 100,000 files | {files_pause_ms} ms | at most 200 ms | files_pause_ms / 200 | at most 1
standby | the bytes of the earlier states of a PostgreSQL of 2 GB | | the blocks that have changed | history_of_changed | at most 1.3
standby | a branch of the oldest of these states | | a branch of the present data | open_ratio | at most 2
standby | the CPU use of `protect` for 20 unchanged volumes | {idle_cpu_pct} % of a core | at most 2 % | idle_cpu_pct / 2 | at most 1
standby | wrong blocks in its standbys | {wrong_blocks} | none may be wrong
offsite | the bytes that a backup adds | | the bytes that have changed | bytes_ratio | at most 2

= Traffic
gateway | requests a second through the gateway | {ours_rps} | plain HAProxy: {plain_rps} | of_plain
gateway | the gateway's latency, 99th percentile | {ours_p99_us} µs | plain HAProxy: {plain_p99_us} µs | p99_of_plain
gateway | that ratio with 480 services | | with one | p99_growth | at most 1.1
gateway | the CPU time of its polls, with 2,000 services | {poll_ms} ms a second | at most 10 ms | poll_ms / 10 | at most 1
gateway | the same during a drain | {drain_poll_ms} ms a second | at most 30 ms | drain_poll_ms / 30 | at most 1
gateway | requests for each CPU second, on the route of a host | | plain HAProxy | per_cpu_of_plain
release | the CPU time of such a request | | the release dfb963e9 | host_cpu | at most {host_cpu_limit}
gateway | requests for each CPU second, on the route of a path | | plain HAProxy | path_per_cpu_of_plain
gateway | requests for each CPU second, over TLS | | Caddy | tls_of_caddy | at least 2
dns | DNS queries a second | {ours_qps} | knot: {knot_qps}; nsd: {nsd_qps}; unbound: {unbound_qps}; dnsmasq: {dnsmasq_qps} | ours_qps / knot_qps
dns | DNS queries for each CPU second | | the best of these four | per_cpu | at least 1.3
dns | forwarded DNS queries a second | {forward_qps} | the better of unbound and dnsmasq: {forward_best_qps} | forward_qps / forward_best_qps
dns | cached DNS queries a second | {cached_qps} | the better of unbound and dnsmasq: {cached_best_qps} | cached_qps / cached_best_qps
exec | `exec` in an instance on another machine | {ours_ms} ms | `docker exec` on that machine: {docker_ms} ms | ours_ms / docker_ms
exec | the rate of `port-forward` | | a TCP stream over the same mesh | forward_of_tcp | at least 0.7

= Failures and the store
reach | until all gateways and resolvers use a machine that has returned | {recover_ms_max} ms | at most 3,000 ms | recover_ms_max / 3000 | at most 1
failover | acknowledged entries that are lost with the store's leader | {lost} of {acked} | none may be lost
quorum | the wait of changes while one store becomes three | {migrate_wait_ms} ms
quorum | the removal of a machine that has a store | {rm_ms} ms | at most 30,000 ms | rm_ms / 30000 | at most 1
quorum | the recovery from the loss of two of three stores | {recover_ms} ms | at most 15,000 ms | recover_ms / 15000 | at most 1

= Memory and CPU
footprint | the memory of the eight idle daemons | {pss_mb} MB
release | the same | | the release dfb963e9 | daemons_kb | at most {daemons_kb_limit}
footprint | the memory of the two idle nats-servers | {nats_mb} MB
footprint | the growth of the daemons' memory from 10 to 1,000 deploys | {growth_pct} % | at most 5 % | growth_pct / 5 | at most 1
scale | the most memory of any daemon, with {slots} replicas | {peak_mb} MB | at most 64 MB | peak_mb / 64 | at most 1
scale | the daemons' CPU time for each of these replicas | | that in a small namespace | cpu_per_slot_ratio | at most 2
plan | the memory of placerd, with {machines} machines | {mb} MB | at most 64 MB | mb / 64 | at most 1
volume-memory | the memory for the copy of {files} files | {bytes_per_file} bytes a file | at most 300 bytes | bytes_per_file / 300 | at most 1

= A simulated fleet
fleet | machines that join in a minute | {joins_per_min}
fleet | the CPU use of the three idle stores | {idle_cpu_pct} % of a core | at most 50 % | idle_cpu_pct / 50 | at most 1
fleet | the memory of the largest store | {store_rss_mb} MB
fleet | after the loss of a store, until every machine uses another | {reattach_ms} ms | at most 15,000 ms | reattach_ms / 15000 | at most 1
fleet | after that loss, until every machine has a new entry | {follow_ms} ms | at most 20,000 ms | follow_ms / 20000 | at most 1
