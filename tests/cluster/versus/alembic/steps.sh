# The settings of this project for tests/cluster/versus/side.
# shellcheck disable=SC2034
SERVICES='db migrate web'
DATABASE_CHANGE='s,TZ: UTC,TZ: Europe/Berlin,'

# The program exits at every start.
break_release() {
	sed -i '1a import missing_dependency' app/web.py
}
