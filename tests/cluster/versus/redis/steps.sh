# The settings of this project for tests/cluster/versus/side.
# shellcheck disable=SC2034
SERVICES='redis worker web'
PORT=8080
DATABASE_CHANGE='s/64mb/128mb/'
BUSY_DURING=release-2

# The program starts, and answers every request with 500.
break_release() {
	sed -i 's/^def answer/def renamed/' app/web.py
}
