# shellcheck shell=sh
# shellcheck disable=SC2154,SC2034 # the variables are shared with tests/release/machines.sh and its other steps
# Half-way, this tree's m1 uses what the steps 22 and 29 have made, together with the release's agentd on m2 and m3.

projects_check half-way
copies_use half half-way
