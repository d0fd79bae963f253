#!/bin/sh
# test: gate, 66 s
# Tries every verb that takes a target with every form, with the real daemons and the fake engine.
# shellcheck disable=SC2086 # the rows of the tables are lists of words
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/engine.sh
. tests/lib/cluster.sh
. tests/lib/apart.sh
apart "$0"

# rows [TARGET]: each line of the input is `ARGUMENTS|CODE|REGEX[|ABSENT]`, with @ for the target.
rows() {
	sed "s,@,${1-},g" >"$work/rows"
	while IFS='|' read -r arguments wanted regex absent; do
		run timeout 60 ployzctl $arguments
		like "$code $(cat "$work/run.out" "$work/run.err" | tr '\n' ' ')" "^$wanted .*$regex" "$arguments"
		[ -z "$absent" ] || unlike "$out" "$absent" "$arguments selects nothing else"
		echo "$arguments" >>"$work/tried"
	done <"$work/rows"
}
# spawns TARGET INSTANCE: a container of the fake engine never exits, so agentd's log has the result.
spawns() {
	start "$work/run.log" ployzctl run "$1" "for-$1"
	ok "run $1" within 30 grep -q "runs .for-$1. in .*$2" "$cluster_dir/log/agentd.log"
	kill -KILL "$started"
}
forwards() {
	start "$work/forward.log" ployzctl port-forward "$1" "$(free_port):80"
	ok "port-forward $1" within 30 grep -q 'shop/web$' "$work/forward.log"
	end_pid "$started"
	rm "$work/forward.log"
}

export PLOYZ_DIR="$cluster_dir"
start "$work/engine.log" engine "$work/engine.sock" "$work/engine.json" "$PWD/tests/lib/engine-link"
DOCKER_HOST=unix://$work/engine.sock
within 30 engine_answers "$DOCKER_HOST" || bail 'no engine'
cluster_start --name box
mkdir -p "$work/shop/src" && cd "$work/shop" || bail 'no directory'
cat >compose.yaml <<'END'
x-quick: &quick {ready: {running: 100ms}}
services:
  web: {image: "web:1", environment: [OUTPUT=up], x-ployz: {<<: *quick, replicas: 2}}
  blog: {image: "blog:1", environment: [OUTPUT=up], x-ployz: *quick}
  my_db: {image: "db:1", environment: [OUTPUT=up], volumes: ["my_data:/data"], x-ployz: *quick}
  report: {image: "web:1", x-ployz: {schedule: {cron: "@yearly"}}}
volumes: {my_data: {}}
END
echo '{namespace: blog, services: {web: {image: "web:1", env: {OUTPUT: up}, ready: {running: 100ms}}}}' >../blog.yaml
ok 'the project is deployed' ployzctl deploy
ok 'and a namespace with the name of one of its services' ployzctl deploy -f ../blog.yaml
instance=$(ployzctl ps shop | grep -o 'shop\.web\.1\.[a-z0-9]*') || bail 'no instance'

# --- services and replicas; the fake engine measures nothing and runs no command, but the errors name the instance

for target in web shop/web web/1 shop/web/1 "$instance"; do
	case $target in
	*web) slot=0 other=blog ;;
	*) slot=1 other='blog|web[./]0' ;;
	esac
	rows "$target" <<-END
	ps @|0|$instance|$other
	top @|1|shop/web/1|$other
	logs --json -n 5 @|0|$instance|$other
	exec @ true|125|shop.web.$slot
	cp @:/etc web|[1-9]|shop.web.$slot
	migrate @ --to box --dry-run|0|shop
	describe @|[01]|shows all of namespace shop
	events @|0|shows all of namespace shop
	diff @ 1|0|shows all of namespace shop
	ns show @|0|my-db.*shows all of namespace shop
	ns history @|0|shows all of namespace shop
	ns manifest @|0|namespace: shop
	END
	forwards "$target"
	spawns "$target" shop.web.$slot
done
for target in web shop/web; do
	rows $target <<-'END'
	restart @ --dry-run|0|shop.*web
	scale @=3 --dry-run|0|shop.*web
	rollback @ -y|[12]|whole namespace; write shop if
	route pause @|[12]|whole namespace; write shop if
	deploy ls @|0|shows all of namespace shop
	volume ls @|0|shows all of namespace shop
	rollback @/1 -y|2|cannot use
	restart @/1|2|write shop/web if you mean all
	scale @/1=3|2|write NS/SERVICE=N
	logs --gateway @/1|2|name its service
	schedule add a --every 1h --json -- restart -y --why web @|0|"restart","--why","web","shop/web"]
	schedule add c --every 1h --json -- exec -u web @/1 apt -y web|0|"exec","-u","web","shop/web/1","apt","-y","web"]
	END
done
for target in web/7 shop/web/7 shop.web.1.replaced; do
	rows $target <<-'END'
	ps @|1|cannot find
	top @|1|cannot find
	logs @|1|cannot find
	exec @ true|125|cannot find
	run @ true|125|cannot find
	port-forward @ 80|1|cannot find
	migrate @ --to box --dry-run|[16]|cannot
	END
done
for target in shop/ /web shop//0 shop/web/ shop/web/-1 shop/web/0/0 shop.web shop.web.0. shop.web.x.y Shop/web; do
	rows $target <<-'END'
	ps @|2|does not name a namespace or a service
	END
done

# --- jobs, volumes and secrets

for ns in '' shop/; do
	rows "$ns" <<-'END'
	schedule pause @report|0|shop/report paused
	schedule resume @report|0|shop/report resumed
	schedule show @report|0|shop/report
	schedule run @web|1|shop/web
	volume show @my-data|0|shop/my-data
	volume snapshot @my-data|.|shop/my-data
	volume accept @my-data|.|shop/my-data
	volume standby @my-data|.|shop/my-data
	volume export @my-data --snapshot none|1|shop/my-data
	volume import @my-data -f src|.|shop/my-data
	volume adopt @my-data --on box|0|namespace shop: nothing to change
	secret set @key -f compose.yaml|0|shop/key
	secret seal @key|0|
	END
done

# --- words that keep their meaning, and commands that discard data

rows "$instance" <<'END'
ps blog|0|blog.web.0.*using namespace blog, and not shop/blog|shop
restart blog --dry-run|0|using namespace blog|shop
ps blog/0|0|shop.blog.0
restart my_db web --dry-run|0|my-db
restart typo|1|namespace typo
schedule add report --every 1h -- restart shop|0|
schedule pause report|0|schedule report paused
schedule delete report|0|schedule report removed
schedule rm report|1|report
schedule add b --every 1h -- exec @ true|2|not a valid argument
schedule add b --every 1h --json -- image prune -y|0|"prune","--yes"]
ns rm web -y|1|namespace web
ns rm shop/web -y|2|takes a whole namespace
volume rm my_data -y|2|write shop/my-data if
volume restore my-data old -y|1|write shop/my-data if
offsite restore my_data -y|2|does not name
migrate my_db --from-standby -y|2|write shop/my-db if
secret set shop/My-Key|2|a name consists of
secret set blog -f compose.yaml|2|write blog/NAME, or shop/blog if
secret ls shop/web|0|key
secret ls web|1|cannot find namespace web
secret rm key -y|2|write shop/key if
secret remove shop/key -y|0|shop/key
registry login registry.test|2|write NS/HOST
registry logout registry.test|2|write NS/HOST
logs --tail all --json|0|@|blog.web
logs -n many web|2|not a number
events --since 1h shop|0|revision 1
events --since 0s blog|0||revision
events --since soon|2|not a duration or a time
END
ployzctl help | sed -n 's/^  \([a-z][a-z-]\{1,\}\( [a-z][a-z-]\{1,\}\)\{0,1\}\) .*/\1/p' >"$work/verbs"
is "$(while read -r verb; do
	! ployzctl $verb -h | grep -Eq '^Usage.*(NS\[?/|TARGET|SCHEDULE)' || grep -q "^$verb " "$work/tried" || echo "$verb"
done <"$work/verbs")" '' 'the tables have every verb with a target'

# --- which project applies

like "$(cd src && ployzctl ps web)" "$instance" 'a subdirectory belongs to the project'
like "$(COMPOSE_PROJECT_NAME=blog ployzctl ps web)" 'blog.web.0' 'the variable selects another namespace'
like "$(COMPOSE_PROJECT_NAME=new ployzctl logs --json my-db)" 'shop.my-db' 'logs still finds the only service of a name'
like "$(PLOYZ_SCHEDULE=a ployzctl restart web --dry-run 2>&1)" 'namespace web' 'a scheduled run ignores its directory'
# shellcheck disable=SC2094 # the input stays open until the answer is written
{
	echo '{"jsonrpc":"2.0","id":1,"method":"initialize","params":{"protocolVersion":"2025-06-18"}}'
	echo '{"jsonrpc":"2.0","id":2,"method":"tools/call","params":{"name":"ps","arguments":{"namespace":"web"}}}'
	within 30 grep -q '"id":2' "$work/answers"
} | ployzctl mcp >"$work/answers"
like "$(cat "$work/answers")" 'cannot find namespace web' 'and so does a tool'
# shellcheck disable=SC2016 # a variable of Compose
echo 'name: shop${STAGE_SUFFIX:?}' >>compose.yaml
rows <<'END'
scale web=0|2|the project in this directory has errors
ps web|0|shop.web.0
END
cd "$work" || bail 'no directory'
rows "$instance" <<'END'
ps web|1|cannot find namespace web
logs web|2|several namespaces
exec web true|125|write NS/SERVICE
ps @|0|@
END
done_testing
