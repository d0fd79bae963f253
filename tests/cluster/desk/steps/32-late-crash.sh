# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # tests/cluster/desk/desk.t and its libraries set and use the variables
# Ships a worker that crashes after it has taken tasks for 3 s, while web is still starting. It crashes just after
# it has recorded a task as unacknowledged, because Celery loses a task that Redis is sending at the time of a crash.

append desk/wsgi.py 'import time' 'time.sleep(20)'
web_awaits /uploads/late-crash
append desk/celery.py '
import os
import time
from celery.signals import task_received

received = []

@task_received.connect
def crash_later(**kwargs):
    received.append(time.monotonic())
    if received[-1] - received[0] >= 3:
        os.write(2, b"fatal: the search index is damaged\n")
        open("/uploads/late-crash", "w").close()
        os._exit(1)'
ship_broken 'a crash after 3 s' 'the search index is damaged'
