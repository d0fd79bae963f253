# shellcheck shell=sh
# shellcheck disable=SC2154 # the test and its libraries set the variables
# PostgreSQL from examples/feeds as the service `db` of one `ployzctl dev`, and its clients. Sourced after cluster.sh;
# $image_tar is the output of `examples/feeds/image --tar`.

PASSWORD=bench
client_root=$ENGINE_TMPDIR/client

# The clients run from a copy of the image, so that the host needs no PostgreSQL.
postgres_setup() {
	mkdir "$client_root" && tar -C "$client_root" -xf "$image_tar" && examples/feeds/image >/dev/null
}

# postgres_manifest NAMESPACE DRIVER [VOLUME]: the further volume is mounted at /VOLUME.
postgres_manifest() {
	cat <<-END
	namespace: $1
	volumes: {data: {driver: $2}${3:+, $3: {driver: $2\}}}
	services:
	  db:
	    image: ployz-feeds:1
	    user: postgres
	    command: [start-postgres]
	    stop_signal: SIGQUIT
	    env: {PGDATA: /var/lib/postgresql/data, PGUSER: bench, PGDATABASE: bench, POSTGRES_PASSWORD_FILE: /password}
	    files: {/password: {text: $PASSWORD}}
	    ports: {sql: {port: 5432}}
	    ready: {exec: [pg_isready, --host, 127.0.0.1], interval: 500ms, start_period: 5m}
	    mounts: [{volume: data, target: /var/lib/postgresql}${3:+, {volume: $3, target: /$3\}}]
	END
}

client() { # client NAMESPACE PROGRAM ARGUMENT…
	client_host=$(ask "db.$1.ployz.internal" A)
	shift
	PGHOST=$client_host PGUSER=bench PGPASSWORD=$PASSWORD PGDATABASE=bench chroot "$client_root" "$@"
}

sql() { # sql NAMESPACE STATEMENT
	client "$1" psql --no-psqlrc --quiet --tuples-only --no-align --field-separator ' ' --command "$2"
}
