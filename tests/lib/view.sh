# Generates a stored view that dnsd can serve without a bus or a store.

# view_make NAMESPACES SERVICES REPLICAS: services s0, s1, … of namespaces n0, n1, …, all ready on machine m1, whose subnet
# is 10.101.0.0/16.
view_make() {
	perl -e '
		my ($namespaces, $services, $replicas) = @ARGV;
		my $address = 1;
		my %entries = ("intent.member.m1" => q({"id":"m1","subnet":"10.101.0.0/16","life_cycle":"active"}));
		for my $ns (map { "n$_" } 0 .. $namespaces - 1) {
			my (@services, @facts);
			for my $service (map { "s$_" } 0 .. $services - 1) {
				my @slots;
				for my $slot (0 .. $replicas - 1) {
					my $ip = "10.101." . (++$address >> 8) . "." . ($address & 255);
					my $id = "$ns.$service.$slot.a";
					push @slots, qq({"slot":$slot,"instance":"$id","machine":"m1","address":"$ip"});
					push @facts, qq({"id":"$id","namespace":"$ns","service":"$service","slot":$slot,) .
						qq("deploy":"a","state":"ready","address":"$ip"});
				}
				push @services, qq({"name":"$service","slots":[) . join(",", @slots) . "]}";
			}
			$entries{"intent.namespace.$ns"} =
				qq({"namespace":"$ns","revision":1,"deploy":"a","services":[) . join(",", @services) . "]}";
			$entries{"facts.m1.$ns"} =
				qq({"machine":"m1","namespace":"$ns","instances":[) . join(",", @facts) . "]}";
		}
		print "ployz-dnsd-view 1 1 1 1 ", scalar(keys %entries), "\n\n";
		print "ployz.v1.$_ ", length $entries{$_}, "\n$entries{$_}\n" for sort keys %entries;
		print "end\n"' "$@"
}
