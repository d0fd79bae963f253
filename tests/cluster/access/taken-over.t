#!/bin/sh
# test: long, 40 s; needs: compose clients
# An image that Compose has built belongs to the namespace that takes it over, also on a machine with another engine.
LAB_ENGINE=docker
. tests/cluster/access/access.sh
unset LAB_ENGINE

compose=$(realpath "$BUILD/compose/docker-compose")
shop() { # shop COMMAND…
	(cd "$work/shop" && DOCKER_HOST=unix://$lab/m1/run/docker.sock "$@")
}
id_on() { # id_on MACHINE IMAGE
	at "$1" engine_api GET "/images/$2/json" | sed -n 's/.*"Id":"\(sha256:[0-9a-f]*\)".*/\1/p'
}
borrow() { # borrow KEY NAMESPACE IMAGE
	echo "{namespace: $2, services: {a: {image: '$3', command: [/bin/testsvc], stop_grace: 0s, placement: {machines: [m1]}}}}" \
		>"$work/borrow.yaml"
	key "$1" deploy -f "$work/borrow.yaml"
}
is_refused() { # is_refused IMAGE…
	for name; do
		fails 'a build of namespace shop' borrow ci pr-1 "$name"
	done
}

access_start 2
add_key ci --namespaces 'pr-*'
add_key old --namespaces older
mkdir "$work/shop"
printf 'FROM %s\nCOPY .env /app/\n' "$image" >"$work/shop/Dockerfile"
echo KEY=canary >"$work/shop/.env"
cat >"$work/shop/compose.yaml" <<END
services:
  web: {build: ., command: [/bin/testsvc], stop_grace_period: 0s}
  db: {image: '$image', command: [/bin/testsvc], stop_grace_period: 0s}
END
echo 'services: {web: {network_mode: none}, db: {network_mode: none}}' >"$work/shop/old.yaml"
should shop "$compose" -f compose.yaml -f old.yaml up -d --build
id=$(id_on m1 shop-web)
should shop docker tag shop-web other:1
should borrow old older shop-web
should shop ctl deploy --take-over
prepared 'the takeover'

is_refused shop-web other:1 "$id" "$(echo "$id" | cut -c 8-19)"
fails 'a build of namespace shop' borrow ci pr-1 "$(at m1 engine_image_kept "$id")"
should borrow ci pr-1 "$image"
case_result "refused: the project's build under each name, but not its other image"

should borrow old older other:1
should key old restart older
case_result 'a namespace that has run the image keeps it'

should ctl ns rm older --yes
should ctl image push shop-web
should ctl ns rm shop --yes
should shop "$compose" down
should shop docker rmi --force "$id"
[ -n "$(id_on m2 docker.io/library/shop-web)" ] || wrong 'm2 has no copy'
is_refused shop-web
case_result 'refused: a copy on another machine, after the removal of the namespace'
done_testing
