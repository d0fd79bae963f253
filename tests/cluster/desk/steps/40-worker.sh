# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # tests/cluster/desk/desk.t and its libraries set and use the variables
# Ships a worker that crashes at every start, beside a web that works.

append desk/settings.py 'CELERY_IMPORTS = ["tickets.reports"]'
ship_broken 'a worker that crashes' "No module named 'tickets.reports'"
