# The settings of this project for tests/cluster/versus/side.
# shellcheck disable=SC2034
SERVICES=web
DATABASE_CHANGE='s/JOURNAL_MODE: delete/JOURNAL_MODE: wal/'
WEBSOCKET=/updates

# The program exits at every start.
break_release() {
	sed -i '1a import missing_dependency' app/web.py
}
