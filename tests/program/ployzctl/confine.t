#!/bin/sh
# test: gate, 6 s
# With --confine, the reader of projects uses no file outside the directory, and no variable of the environment.
# shellcheck disable=SC2016 # variables of Compose
. tests/lib/tap.sh
. tests/lib/fixture.sh

project=$work/shop
mkdir -p "$project/conf" "$work/shop-other"
export HOME="$work/shop-other" TOKEN=outside
echo 'VALUE=outside' >"$HOME/vars"
echo 'services: {base: {image: outside}}' | tee "$HOME/base.yaml" >"$work/compose.yaml"
echo 'VALUE=swordfish' | tee "$project/.env" >"$project/password.txt"
echo inside >"$project/conf/app.conf"
ln -s ../shop-other "$project/way-out"
ln -s ../shop-other/vars "$project/vars"
ln -s ../shop-other/absent "$project/dangling"
ln -s conf "$project/conf-link"
ln -s shop "$work/alias"

converts() { # converts TEXT [OPTION…]
	printf '%s\n' "$1" >"$project/compose.yaml"
	shift
	run ployzctl convert --confine "$project" "$@"
}

is_refused() { # is_refused NAME
	like "$code $(echo "$err" | tr '\n' ' ')" '^2 .*is outside the directory that may be read' "$1"
}

for path in ../shop-other/vars ./vars; do
	while read -r text; do
		converts "$(echo "$text" | sed "s,PATH,$path,")"
		is_refused "$path in $text"
	done <<-'END'
	include: [PATH]
	include: [{path: compose.yaml, env_file: PATH}]
	services: {web: {extends: {file: PATH, service: base}}}
	services: {web: {image: a, env_file: PATH}}
	services: {web: {image: a, env_file: [{path: PATH, required: false}]}}
	services: {web: {image: a, label_file: PATH}}
	{services: {web: {image: a, secrets: [s]}}, secrets: {s: {file: PATH}}}
	{services: {web: {image: a, configs: [c]}}, configs: {c: {file: PATH}}}
	services: {web: {image: a, x-ployz: {files: {/a: {from: PATH}}}}}
	END
	converts '' -f "$path"
	is_refused "-f $path"
	converts 'services: {web: {image: a}}' --env-file "$path"
	is_refused "--env-file $path"
done
for path in "$HOME/vars" '~'/vars ./way-out/vars ./way-out/absent ./dangling; do
	converts "services: {web: {image: a, env_file: $path}}"
	is_refused "the path $path"
done
for path in ../shop-other ./way-out ./vars ./way-out/absent '${PWD}/../shop-other'; do
	converts "services: {web: {image: a, volumes: ['$path:/a:ro']}}"
	is_refused "a mount of $path"
done
converts 'services: {web: {image: a, volumes: [".:/a:ro"]}}'
like "$code $err" '^2 .*is neither a file nor a link within the directory' 'a link in a directory that is copied'
converts 'services: {web: {image: a, volumes: ["~/data:/a"]}}'
like "$code $err" '^2 .*`~` is not expanded' 'the home directory is not shown'
converts 'namespace: a
services: {web: {image: a, files: {/a: {from: vars}}}}' -f compose.yaml
is_refused 'a file of a manifest'

converts 'services: {web: {image: "a:${TOKEN:-none}${HOME:+home}", volumes: ["./conf-link:/a:ro"]}}'
like "$code $out" '^0 ' 'a project within the directory is read'
like "$out" 'image: .?a:none.?$' 'without the variables of the environment'
like "$out" 'inside' 'and with a link that stays inside'
run ployzctl convert --confine "$work/alias"
exits 0 'the directory may be a link'
ln -s "$project/conf" "$project/absolute"
ln -s ../shop/conf "$project/returning"
ln -s "$project/conf/app.conf" "$project/conf/same.conf"
for path in "$project/conf" "$work/alias/conf" ./absolute ./returning/app.conf; do
	converts "services: {web: {image: a, x-ployz: {files: {/a: {from: $path}}}}}"
	like "$code $(echo "$out" | tr '\n' ' ')" '^0 .*inside' "the path $path stays inside"
done

converts '' -f password.txt
like "$code $err" '^2 .*does not end in .yaml' 'a file of another kind is not parsed'
run sh -c 'echo "services: {web: {image: \$VALUE}}" | ployzctl convert --confine "$1" -f -' sh "$project"
like "$code $out$err" '^2 .*cannot use the text as a Compose file' 'a text cannot show the variables of the directory'
rm "$project/compose.yaml"
run ployzctl convert --confine "$project"
like "$code $err" '^2 .*there is no compose.yaml here' 'no file is searched above the directory'
done_testing
