# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # tests/cluster/desk/desk.t and its libraries set and use the variables
# Ships an error at import. It is in a file that only gunicorn loads, so the migration succeeds.

append desk/wsgi.py 'import whitenoise'
ship_broken 'an error at import' "No module named 'whitenoise'"
