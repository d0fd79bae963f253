# shellcheck shell=dash
# shellcheck disable=SC2154,SC2034 # the test and its libraries set and use the variables
# A real registry at $registry, and images for several architectures in it. Every variant has the programs of this
# machine, so that an engine which only claims another architecture can run them. Sourced after tests/lib/fixture.sh.

OCI=application/vnd.oci.image

# registry_start ADDRESS:PORT
registry_start() {
	registry=$1
	cat >"$work/registry.yml" <<-END
	version: 0.1
	storage: {filesystem: {rootdirectory: $work/registry}}
	http: {addr: '$registry'}
	END
	start "$work/registry.log" docker-registry serve "$work/registry.yml"
	registry_pid=$started
	within 30 listens "$registry" || bail "the registry does not start: $(cat "$work/registry.log")"
}

digest_of() {
	echo "sha256:$(sha256sum <"$1" | cut -d ' ' -f 1)"
}

descriptor() { # descriptor TYPE FILE
	printf '"mediaType":"%s","digest":"%s","size":%s' "$OCI.$1" "$(digest_of "$2")" "$(wc -c <"$2")"
}

registry_blob() { # registry_blob NAME FILE
	local location
	location=$(curl -fsS -X POST -o /dev/null -w '%header{location}' "http://$registry/v2/$1/blobs/uploads/") &&
		curl -fsS -T "$2" "$location&digest=$(digest_of "$2")"
}

registry_manifest() { # registry_manifest NAME REFERENCE TYPE FILE
	curl -fsS -T "$4" -H "Content-Type: $OCI.$3" "http://$registry/v2/$1/manifests/$2"
}

# image_layer FILE TEXT: writes a tar of testsvc and busybox, with TEXT in /www/version.
image_layer() {
	local root="$work/layer" applet
	mkdir -p "$root/bin" "$root/www" "$root/etc"
	cp "$BUILD/tool/testsvc" "$(command -v busybox)" "$root/bin"
	for applet in cat sh httpd sleep wget; do
		ln -sf busybox "$root/bin/$applet"
	done
	echo "$2" >"$root/www/version"
	tar -C "$root" --sort=name --mtime=@0 --owner=0 --group=0 --numeric-owner -cf "$1" .
}

# registry_layer NAME FILE: uploads the tar, compressed with gzip or $registry_packer, and prints its descriptor.
registry_layer() {
	"${registry_packer:-gzip}" -1nc "$2" >"$2.packed" && registry_blob "$1" "$2.packed" &&
		echo "{$(descriptor "layer.v1.tar+${registry_packer:-gzip}" "$2.packed")}"
}

# registry_variant NAME TEXT ARCHITECTURE: uploads one image, and prints its entry for an index. $registry_env may have
# its variables as JSON strings, and $registry_base the tar of a lower layer.
registry_variant() {
	local at="$work/variant" layer ids='' layers=''
	image_layer "$at.tar" "$2 $3"
	for layer in ${registry_base:+"$registry_base"} "$at.tar"; do
		ids=$ids,\"$(digest_of "$layer")\"
		layers=$layers,$(registry_layer "$1" "$layer") || return
	done
	printf '{"architecture":"%s","os":"linux","created":"%s","config":{"Env":[%s]},%s}' "$3" \
		"$(date -u +%FT%T.%NZ)" "${registry_env:-\"PATH=/bin\"}" "\"rootfs\":{\"type\":\"layers\",\"diff_ids\":[${ids#,}]}" >"$at.config"
	printf '{"schemaVersion":2,"mediaType":"%s","config":{%s},"layers":[%s]}' "$OCI.manifest.v1+json" \
		"$(descriptor config.v1+json "$at.config")" "${layers#,}" >"$at.manifest"
	registry_blob "$1" "$at.config" &&
		registry_manifest "$1" "$(digest_of "$at.manifest")" manifest.v1+json "$at.manifest" &&
		printf '{%s,"platform":{"architecture":"%s","os":"linux"}}' "$(descriptor manifest.v1+json "$at.manifest")" "$3"
}

# registry_publish NAME TAG TEXT ARCHITECTURE…: uploads an index, and sets $index to its digest. Each variant has
# `TEXT ARCHITECTURE` in /www/version.
registry_publish() {
	local name="$1" tag="$2" text="$3" entries='' architecture
	shift 3
	for architecture; do
		entries=$entries${entries:+,}$(registry_variant "$name" "$text" "$architecture") || bail "cannot upload $name:$tag"
	done
	printf '{"schemaVersion":2,"mediaType":"%s","manifests":[%s]}' "$OCI.index.v1+json" "$entries" >"$work/index"
	registry_manifest "$name" "$tag" index.v1+json "$work/index" || bail "cannot upload the index of $name:$tag"
	index=$(digest_of "$work/index")
}
