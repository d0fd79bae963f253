# Where Debian's packages come from on this machine. Sourced.

KEYRING=/usr/share/keyrings/debian-archive-keyring.gpg

# The mirror that this machine's own Debian comes from.
debian_mirror() {
	apt-get indextargets --format '$(SITE)' 'Created-By: Packages' 'Origin: Debian' 'Label: Debian' |
		head -n 1
}

# The number of this machine's release of Debian; empty if it has none.
debian_release() {
	(. /etc/os-release && [ "$ID" != debian ] || echo "${VERSION_ID-}")
}
