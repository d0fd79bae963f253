#!/bin/sh
# test: long, 45 s; needs: clients
# The store does not grow to three machines while an off-site backup runs, but afterwards.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/verbs.sh

has_stores() { # has_stores COUNT
	[ "$(ctl quorum show | sed -n 's/^the store runs on \([m0-9, ]*[0-9]\).*/\1/p' | wc -w)" -eq "$1" ]
}

mkdir "$work/bin"
cat >"$work/bin/restic" <<END
#!/bin/sh
case " \$* " in *' backup '*) while [ -e "$work/held" ]; do : >"$work/waits"; sleep 0.2; done ;; esac
exec $(command -v restic) "\$@"
END
chmod 755 "$work/bin/restic"
PATH=$work/bin:$PATH

machines_start 3
gateway=$(address m1):80
journal_on shop m1
succeeds machine rm m3 --force --yes
turn_off m3
rm -rf "${lab:?}/m3/etc" "$lab/m3/state"
succeeds offsite set "$work/repository" --recovery-file "$work/recovery" --cron '0 0 29 2 *'
: >"$work/held"
start "$work/backup" ctl offsite backup
backup=$started
within 60 test -e "$work/waits" || wrong 'the backup does not begin'
turn_on m3
succeeds machine invite
grep -v ' ' "$work/out" >"$lab/m3/token"
within 90 eval 'ctl --json status | grep -q "the store grows to three machines when it has ended"' || wrong 'the wait is not reported'
has_stores 1 || wrong 'the store has grown'
case_result 'a third machine joins during a backup' "$work/out"

rm "$work/held"
wait "$backup" || wrong "the backup ends with $?"
within 120 has_stores 3 || wrong 'the store does not grow'
case_result 'the backup ends, and then the store grows' "$work/backup"
done_testing
