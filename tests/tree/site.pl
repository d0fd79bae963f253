#!/usr/bin/perl
# Prints each link of a site that leads to no file or to no anchor, and each anchor that a page has twice.
#
#   site.pl DIRECTORY
use strict;
use warnings;
use Cwd 'realpath';
use File::Basename 'dirname';
use File::Find 'find';

@ARGV == 1 && chdir $ARGV[0] or die "usage: site.pl DIRECTORY\n";
my (%anchors, %links);
find { no_chdir => 1, wanted => sub {
	my $page = $_;
	return unless -f $page;
	my $anchors = $anchors{ realpath $page } = {};
	return unless $page =~ /\.html$/;
	open my $in, '<', $page or die "site.pl: cannot read $page: $!\n";
	my $tags = join '', do { local $/; <$in> } =~ /<[a-z][^>]*>/g;
	$anchors->{$_}++ == 1 and print "$page: two anchors are named $_\n" for $tags =~ /\sid="([^"]*)"/g;
	$links{$page} = [grep { !/^[a-z]+:/ } $tags =~ /\s(?:href|src|srcset)="([^"]*)"/g];
} }, '.';

for my $page (sort keys %links) {
	for my $link (@{ $links{$page} }) {
		my ($path, $anchor) = split /#/, $link;
		my $target = $anchors{ realpath(length $path ? dirname($page) . "/$path" : $page) // '' };
		print "$page: the link to $link is broken\n" unless $target && (!defined $anchor || $target->{$anchor});
	}
}
