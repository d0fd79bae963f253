# The settings of this project for tests/cluster/versus/side.
# shellcheck disable=SC2034
SERVICES='rabbitmq worker web'
DATABASE_CHANGE='s,TZ: UTC,TZ: Europe/Berlin,'
BUSY_DURING=release-3
SERVE_S=60

# The program passes its health check, but listens only on loopback.
break_release() {
	sed -i 's/0\.0\.0\.0/127.0.0.1/' app/Dockerfile
}
