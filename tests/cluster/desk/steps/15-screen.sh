# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # tests/cluster/desk/desk.t and its libraries set and use the variables
# Checks what a good and a broken release leave on a terminal of 80 columns.

edition=screen
set_edition $edition
keep_edits
on_screen 'a dry run' 0 deploy --dry-run
is "$(revision)" 1 'it commits nothing'
on_screen 'one changed line' 0 deploy
ok 'it leaves at most 20 rows' test "$(wc -l <"$work/screen")" -le 20
like "$(last_url_page)" 'Help desk screen' 'the last is the URL of the new release'

append desk/wsgi.py 'import whitenoise'
on_screen 'an error at import' 6 deploy
sed -n '/^ployzctl: /,$p' "$work/screen" >"$work/failure"
like "$(cat "$work/failure")" "No module named 'whitenoise'" 'the failure names the cause'
ok 'it has at most 20 rows with its effects' test "$(wc -l <"$work/failure")" -le 20
revert_edits
ok 'every gateway serves the last good release' within 60 serves
