# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # tests/desk/run and its libraries set and use the variables
# Ships a worker that crashes after it has taken tasks for 3 s, while web is still starting.

append desk/wsgi.py 'import time' 'time.sleep(20)'
append desk/celery.py '
import os
import threading
from celery.signals import worker_ready

def crash():
    os.write(2, b"fatal: the search index is damaged\n")
    os._exit(1)

@worker_ready.connect
def crash_later(**kwargs):
    threading.Timer(3, crash).start()'
ship_broken 'a crash after 3 s' 'the search index is damaged'
