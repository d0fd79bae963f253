# Shell functions that find this machine's Debian mirror and release. Sourced.

KEYRING=/usr/share/keyrings/debian-archive-keyring.gpg

# Prints the URL of the Debian mirror that this machine uses.
debian_mirror() {
	apt-get indextargets --format '$(SITE)' 'Created-By: Packages' 'Origin: Debian' 'Label: Debian' |
		head -n 1
}

# Prints the number of this machine's Debian release, or nothing if it has none.
debian_release() {
	(. /etc/os-release && [ "$ID" != debian ] || echo "${VERSION_ID-}")
}
