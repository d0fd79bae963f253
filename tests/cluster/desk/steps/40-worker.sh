# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # tests/cluster/desk/desk.t and its libraries set and use the variables
# Ships a worker that crashes at every start, beside a web that works.

append tickets/mark.py 'open("/uploads/early-crash", "w").close()'
append desk/settings.py 'CELERY_IMPORTS = ["tickets.mark", "tickets.reports"]'
web_awaits /uploads/early-crash
ship_broken 'a worker that crashes' "No module named 'tickets.reports'"
