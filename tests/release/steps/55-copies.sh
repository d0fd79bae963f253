# shellcheck shell=sh
# shellcheck disable=SC2154,SC2034 # the variables are shared with tests/release/cluster.t and its other steps
# Half-way, this tree's m1 uses what the steps 22 and 29 have made, together with the release's agentd on m2 and m3.

release_has branches || return 0

projects_check half-way
copies_use half half-way

# The power failure interrupts the requests to m3, and restarts its containers.
requests_check 'until half-way'
is "$(containers shop)" "$shop_before" 'half-way, the upgrade has restarted no container'
copies_fail_over half half-way
shop_before=$(containers shop)
requests_start
