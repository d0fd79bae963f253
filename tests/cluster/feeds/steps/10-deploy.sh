# shellcheck shell=sh
# shellcheck disable=SC2154 # tests/cluster/feeds/feeds.t and its libraries set the variables
# Deploys the example as its README.md does, and prepares the database for the writers.

admin_password=$(od -An -N16 -tx1 /dev/urandom | tr -d ' ')

set_secret() { # set_secret NAME VALUE
	printf %s "$2" | on m1 secret set "feeds/$1"
}

ok 'the image is loaded on m1' env PLOYZ_DIR="$lab" examples/feeds/image
ok "the database's password is stored" set_secret db-password "$db_password"
ok "the administrator's password is stored" set_secret admin-password "$admin_password"
replace_web 'the first deploy' m1 deploy -f examples/feeds/feeds.yaml || bail 'the application is not running'
is "$(ready web machine | uniq | wc -l)" 3 'web runs on every machine'
for member in $members; do
	like "$(http "$member" /v1/me --user "admin:$admin_password" 2>&1)" '"username":"admin"' \
		"the administrator signs in through the gateway of $member"
done

find_database
like "$(db_password=wrong && sql 'SELECT 1' 2>&1)" 'password authentication failed' 'the database needs its password'
ok 'psql creates a table' sql 'CREATE TABLE notes (note text PRIMARY KEY)'
# Miniflux checks a key much faster than a password.
token=$(od -An -N16 -tx1 /dev/urandom | tr -d ' ')
ok 'psql adds a key for the API' \
	sql "INSERT INTO api_keys (user_id, token, description) SELECT id, '$token', 'test' FROM users"
