# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # tests/cluster/desk/desk.t and its libraries set and use the variables
# Ships a web that runs, but no longer has the path of its health check.

edit desk/urls.py 's,"health","healthz",'
ship_broken 'a probe that fails' '404 Not Found|Not Found: /health'
