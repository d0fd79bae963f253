#!/bin/sh
# test: gate, 5 s
# debian/install.sh, for a user without privileges, against a web server on loopback. Its archives have a script in place
# of the client; tests/hosts/install uses real ones.
. tests/lib/tap.sh
. tests/lib/fixture.sh

home="$work/ann's home"
link=$home/.local/bin/ployzctl
clients=$home/.local/lib/ployz
www=$work/www
port=$(free_port)
url=http://127.0.0.1:$port
export GNUPGHOME="$work/gnupg"

# publish VERSION [KEY]: writes a release as debian/dist does.
publish() (
	rm -rf "${www:?}"/*
	sed "s|^PUBLISHED_AT=''|PUBLISHED_AT='$url'|" debian/install.sh >"$www/install.sh"
	cd "$www" || exit
	for architecture in amd64 arm64; do
		name=ployzctl-$1-linux-$architecture
		mkdir "$name"
		printf '#!/bin/sh\necho client %s %s\n' "$1" $architecture >"$name/ployzctl"
		printf '#!/bin/sh\necho launcher %s %s\n' "$1" $architecture >"$name/ployzctl-docker"
		chmod +x "$name"/*
		tar -czf "$name.tar.gz" "$name" && rm -r "$name"
	done
	[ -z "${2-}" ] || gpg --batch --export --output ployz.gpg "$2"
	sha256sum -- * >"$work/sums" && mv "$work/sums" SHA256SUMS
	[ -z "${2-}" ] || gpg --batch --local-user "$2" --armor --detach-sign SHA256SUMS
)

platform() { # platform SYSTEM MACHINE
	printf '#!/bin/sh\n[ "$1" = -s ] && echo %s || echo %s\n' "$1" "$2" >"$work/bin/uname"
	chmod 755 "$work/bin/uname"
}

as_user() {
	setpriv --reuid 4242 --regid 4242 --clear-groups env -C / HOME="$home" PATH="${user_path:-$work/bin:$PATH}" no_proxy=127.0.0.1 "$@"
}

install_line() {
	curl -fsS --noproxy '*' "$url/install.sh" | as_user sh
}

state() {
	(cd "$home" && find . -printf '%p %l\n' | sort)
}

# refuses WHAT PATTERN COMMAND…
refuses() {
	refused=$1 reason=$2 before=$(state)
	shift 2
	run "$@"
	like "$code $(printf '%s\n' "$err" | tail -n 1)" "^1 install.sh: .*$reason" "$refused is refused"
	is "$(state)" "$before" 'and changes nothing'
}

mkdir -m 700 "$GNUPGHOME"
mkdir "$home" "$www" "$work/bin"
chown 4242 "$home"
chmod go+x "$work"
at_end 'gpgconf --kill gpg-agent'
for key in first second; do
	gpg --batch --passphrase '' --quick-generate-key "$key@ployz.test" ed25519 sign never 2>"$work/gpg.log" ||
		bail "cannot make a key: $(cat "$work/gpg.log")"
done
start "$work/httpd.log" busybox httpd -f -p "127.0.0.1:$port" -h "$www"
within 30 listens "127.0.0.1:$port" || bail 'the web server does not start'
platform Linux x86_64

publish 1.0
run install_line
exits 0 'one line installs the client'
is "$("$link")" 'client 1.0 amd64' 'the link runs that of this architecture'
like "$out" 'export PATH=' 'a directory outside the PATH is named'

for version in 1.0 1.1 1.2; do
	publish $version
	run install_line
done
run install_line
like "$code $out" '^0 .*already installed' 'a repetition keeps the installed client'
is "$("$link")" 'client 1.2 amd64' 'the same line upgrades it'
is "$(find "$clients" -mindepth 1 -maxdepth 1 -printf '%f\n' | cut -d - -f 2 | sort | xargs)" '1.1 1.2' \
	'only the previous version stays beside it'

publish 1.2.1
mkdir "$clients/ployzctl-0.9-linux-amd64"
ln -s .local "$home/other"
as_user env PLOYZ_PREFIX="$home/other" sh "$www/install.sh" >"$work/first" &
first=$!
ok 'two installers may run at once' install_line
wait $first
is $? 0 '  also through another path to the prefix'
is "$("$link")" 'client 1.2.1 amd64' '  and leave a client'
ok 'a directory of the user stays' rmdir "$clients/ployzctl-0.9-linux-amd64"
refuses 'a prefix that cannot be in PATH' colon as_user env PLOYZ_PREFIX="$home/a:b" sh "$www/install.sh"

publish 1.3
before=$(state)
head -n -1 "$www/install.sh" | as_user sh 2>/dev/null
is "$(state)" "$before" 'a script without its end does nothing'
truncate -s -10 "$www/ployzctl-1.3-linux-amd64.tar.gz"
refuses 'a part of an archive' 'checksum is wrong' install_line
rm "$www/ployzctl-1.3-linux-amd64.tar.gz"
refuses 'a missing archive' 'cannot get' install_line

# This server sends the checksums, and then only the beginning of the archive.
stalling=127.0.0.1:$(free_port)
start "$work/stalling.log" perl -MIO::Socket::INET -e '$| = 1; my $sums = `cat $ARGV[1]`;
	my $listener = IO::Socket::INET->new(Listen => 5, LocalAddr => $ARGV[0]) or die;
	while (my $client = $listener->accept) {
		sysread $client, my $request, 4096 or next;
		print $client "HTTP/1.0 200 OK\r\n\r\n$sums";
		print "stalled\n" and sleep if $request =~ /tar\.gz/;
	}' "$stalling" "$www/SHA256SUMS"
within 30 listens "$stalling" || bail 'the second web server does not start'
as_user setsid sh -c 'echo $$; exec sh "$@"' sh "$www/install.sh" "http://$stalling" >"$work/pid" 2>&1 &
interrupted=$!
within 30 grep -q stalled "$work/stalling.log" || bail 'the download does not begin'
kill -TERM "-$(head -n 1 "$work/pid")"
wait "$interrupted"
is "$? $(state)" "1 $before" 'an interrupted download changes nothing'

publish 1.4 first@ployz.test
sed -i 1p "$www/SHA256SUMS"
refuses 'a change of signed checksums' 'signature is wrong' install_line
rm "$www/SHA256SUMS.asc"
refuses 'a signed release without its signature' 'cannot get .*asc' install_line
publish 1.4 first@ployz.test
run install_line
like "$out" 'checksum and signature' 'a signature is verified'
publish 1.5 second@ployz.test
refuses 'a release with another key' 'has not signed it' install_line
publish 1.5
refuses 'a release without one' 'is not signed' install_line
rm "$(printf '%s\n' "$err" | sed 's/.*, delete //')"
run install_line
is "$("$link")" 'client 1.5 amd64' 'its next step works'

platform Darwin arm64
publish 1.6
cp -r "$www" "$work/downloaded"
publish 1.7
run as_user sh "$work/downloaded/install.sh"
is "$("$link")" 'launcher 1.6 arm64' 'a Mac gets the launcher, here from the release beside the script'
platform Linux riscv64
refuses 'another architecture' riscv64 as_user sh "$www/install.sh"

rm "$work/bin/uname"
for applet in uname gzip sh wget sha256sum tar sed grep cut mkdir mktemp dirname readlink rm mv ln sync; do
	ln -s "$(command -v busybox)" "$work/bin/$applet"
done
user_path=$work/bin
run as_user sh "$www/install.sh" "$url/"
like "$("$link")" '^client 1.7 ' "busybox's shell and tools suffice" || diag "$err"

ln -sf /bin/true "$link"
refuses 'a link of the user' 'has not made it' as_user sh "$www/install.sh"
done_testing
