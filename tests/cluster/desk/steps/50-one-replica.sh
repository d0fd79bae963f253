# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # tests/cluster/desk/desk.t and its libraries set and use the variables
# Ships an error at import to a single web replica. It stops first, so the gateways hold the requests until it is back.

edit compose.yaml 's/replicas: 3/replicas: 1/'
ship_working 'one replica'

web_started() {
	with_engine "$(machine_of web)" docker inspect --format '{{.State.StartedAt}}' "$(instance desk web container)"
}

started_before=$(web_started)
append desk/wsgi.py 'import whitenoise'
ship_broken 'an error at import with one replica' "No module named 'whitenoise'"
isnt "$(web_started)" "$started_before" 'the old replica was stopped, and started again'

edit compose.yaml 's/replicas: 1/replicas: 3/'
ship_working 'three replicas again'
