#!/bin/sh
# test: long, 53 s; needs: compose
# Builds a Compose project with each client of Docker on this machine, and with Podman.
. tests/cluster/commands/commands.sh

use docker
mkdir -p "$work/app/web" "$work/bin" "$work/config"
cd "$work/app" || bail 'cannot enter the project'
export DOCKER_HOST="unix://$lab/m1/run/docker.sock" DOCKER_CONFIG="$work/config"
path=$PATH

# project DOCKERFILE [KEYS OF THE BUILD]
project() {
	printf 'FROM ployz-hello:1\n%s\n' "$1" >web/Dockerfile
	cat >compose.yaml <<END
services:
  web: {image: "mine:latest", build: {context: web, ${2-}}, stop_grace_period: 1s, restart: always, x-ployz: {placement: {machines: [m1]}}}
secrets: {word: {file: word}}
END
}
deploy_project() {
	run ployzctl deploy
	said="$code $(echo "$err $out" | tr '\n' ' ')"
}
page() {
	ployzctl exec app/web -- cat /page
}

for client in $(IFS=:; for directory in $PATH; do readlink -e "$directory/docker"; done | sort -u); do
	ln -sf "$client" "$work/bin/docker"
	PATH=$work/bin:$path
	version=$(docker --version)
	echo "$version" | tee word >web/page
	project "$(printf 'COPY page /draft\nRUN cat /draft >/page')" "cache_from: ['type=local,src=$work/absent'], cache_to: ['type=local,dest=$work/cache']"
	deploy_project
	like "$said" '^0 ' "$version: a build with caches"
	is "$(page)" "$version" '  is deployed'
	is "$(docker run --rm --pull never --network none mine:latest cat /page)" "$version" '  and has the name in `image`'

	project 'RUN --mount=type=secret,id=word cat /run/secrets/word /run/secrets/word >/page' 'secrets: [word], no_cache: true, network: none'
	deploy_project
	if DOCKER_BUILDKIT=1 docker build --help >/dev/null 2>&1; then
		like "$said" '^0 ' '  BuildKit builds with a secret'
		is "$(page | xargs)" "$version $version" '  and its result is deployed'
	else
		like "$said" '^[1-9].*has no option for .secrets.*docker-buildx' '  a secret is refused with the package to install'
	fi
done

printf '#!/bin/sh\nexit 1\n' >"$work/absent" && chmod +x "$work/absent" && ln -sf "$work/absent" "$work/bin/docker"
export CONTAINER_HOST="unix://$lab/m2/run/docker.sock"
echo podman >web/page
project 'COPY page /page'
deploy_project
like "$said" '^0 .*building service web with podman' 'Podman builds it'
like "$said" 'warning: .docker version. fails' '  with a warning'
is "$(page)" podman '  and its result is deployed'

for command in version 'build*--tag=*'; do
	printf '#!/bin/sh\ncase "$*" in %s) kill -INT $PPID; exit 130 ;; esac\n' "$command" >"$work/absent"
	deploy_project
	like "$said" '^130 ' "Ctrl-C during \`docker ${command%%\**}\` is an interruption"
	unlike "$said" 'has failed|with podman' '  and no failure'
done
done_testing
