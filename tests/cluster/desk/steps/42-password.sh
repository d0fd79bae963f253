# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # tests/cluster/desk/desk.t and its libraries set and use the variables
# Ships web and the worker with a password that the database does not have.

append .env "APP_PASSWORD=$(random_hex)"
edit compose.yaml '/DATABASE_PASSWORD/s/DB_PASSWORD/APP_PASSWORD/'
ship_broken 'a wrong password' 'password authentication failed'
