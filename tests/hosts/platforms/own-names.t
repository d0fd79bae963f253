#!/bin/sh
# test: long, 90 s; needs: clients other-debians
# agentd's own name keeps an image in each store while a revision needs it, and its removal deletes nothing.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/hosts/platforms/hosts.sh

id_on() { # id_on MACHINE IMAGE
	at "$1" engine_api GET "/images/$2/json" | sed -n 's/.*"Id":"\(sha256:[0-9a-f]*\)".*/\1/p'
}
own_name() { # own_name MACHINE ID
	at "$1" engine_api GET "/images/$2/json" | jq -r '.RepoTags[]?' | grep '^localhost/ployz/kept:'
}
lacks_own_name() {
	! own_name "$@"
}
has() { # has MACHINE IMAGE
	at "$1" engine_api GET "/images/$2/json" >/dev/null 2>&1
}
lacks() {
	! has "$@"
}
restart_agentd() { # a pass follows the start
	inside "$1" sh -c 'kill "$(cat "$1/run/agentd.pid")"' sh "$lab/$1"
}
# release MACHINE TEXT: replaces the name as a build does with containerd's store, which deletes an image without another
# name. The image counts as the user's, because it is not new. Sets $id.
release() {
	! has "$1" "localhost/$1:latest" || should at "$1" engine_api DELETE "/images/localhost/$1:latest"
	mkdir -p "$work/root/bin" "$work/load"
	cp "$BUILD/tool/testsvc" "$work/root/bin"
	echo "$2 on $1" >"$work/root/version"
	tar -C "$work/root" -cf "$work/load/layer.tar" .
	jq -n --arg layer "sha256:$(sha256sum <"$work/load/layer.tar" | cut -c 1-64)" --arg arch "$(dpkg --print-architecture)" \
		--arg time "2020-01-0$2T00:00:00Z" \
		'{architecture: $arch, os: "linux", created: $time, config: {}, rootfs: {type: "layers", diff_ids: [$layer]}}' \
		>"$work/load/config"
	echo '[{"Config":"config","RepoTags":["localhost/'"$1"':latest"],"Layers":["layer.tar"]}]' >"$work/load/manifest.json"
	tar -C "$work/load" -cf "$work/load.tar" config layer.tar manifest.json
	should at "$1" engine_api POST /images/load -H 'Content-Type: application/x-tar' --data-binary "@$work/load.tar"
	id=$(id_on "$1" "localhost/$1:latest")
	web "$1" "localhost/$1:latest" "$1"
	should ctl deploy -f "$work/$1.yaml"
}
serves() { # serves MACHINE TEXT
	should fetch "$1" "$1.test" /file/version
	prints "^$2 on $1"
}

export PLOYZ_IMAGE_WAIT=1s
hosts_start 'containerd docker podman-4'
for machine in m1 m2 m3; do
	release "$machine" 1
	first=$id
	release "$machine" 2
	second=$id
	should ctl rollback "$machine" --yes
	serves "$machine" 1
	case_result "$machine: a rollback finds the image whose tag a build has taken"

	release "$machine" 3
	release "$machine" 4
	should at "$machine" engine_api DELETE "/images/$(own_name "$machine" "$id")"
	should at "$machine" engine_api POST "/images/$first/tag?repo=localhost/aside&tag=1"
	should at "$machine" engine_api DELETE "/images/$(own_name "$machine" "$first")"
	restart_agentd "$machine"
	happens 90 own_name "$machine" "$id" || wrong 'the current image gets no name'
	happens 90 own_name "$machine" "$first" || wrong 'the earlier image gets no name'
	case_result "$machine: the images that an earlier version has committed get the name"

	happens 90 lacks_own_name "$machine" "$second" || wrong 'the name stays'
	has "$machine" "$second" || wrong "the user's image is deleted"
	case_result "$machine: an image that is not needed loses the name, and stays"
	within 30 all_answer || bail "machines do not answer: $(cat "$work/answer")"
done

should ctl image ls
prints 'localhost/m1:latest'
refuses grep ployz/kept "$work/output"
should ctl image prune --keep 1 --yes
lacks m3 "$first" || wrong 'an image with the name is not pruned'
has m3 "$id" || wrong 'the current image is pruned'
should cat "$lab"/m?/log/agentd.log
! grep 'the own name' "$work/output" >&2 || wrong 'a name was not changed'
case_result '`image ls` omits the name, and `image prune` deletes the image with it'
done_testing
