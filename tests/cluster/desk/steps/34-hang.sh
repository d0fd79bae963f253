# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # tests/cluster/desk/desk.t and its libraries set and use the variables
# Ships a start that hangs: gunicorn listens, but never answers.

append desk/wsgi.py 'import threading' 'threading.Event().wait()'
ship_broken 'a start that hangs' 'not ready after .*no answer within 5'
