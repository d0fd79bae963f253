# shellcheck shell=sh
# Uses what the steps 15, 23 and 27 have made after the upgrade, and ends the protection.

release_has values || return 0

taken_use late 'after the upgrade'
chain_check 'after the upgrade' moved-late
protect_check 'after the upgrade'
ok "the release's schedule heals" ctl m1 schedule run protect-heal
ok "this tree ends the release's protection" ctl m1 protect --off --yes
unlike "$(ctl m1 schedule ls 2>&1)" protect- 'its schedules are gone'
unlike "$(ctl m1 volume ls guarded 2>&1)" standby 'so is its standby'
