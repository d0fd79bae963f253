/* Tests which messages and exit codes of rsync fail a pass. */
#include "ployz-volume/ployz-volume.h"

#include <sys/wait.h>

#include "tests/tap.h"

#define SUMMARY \
	"rsync error: some files/attrs were not transferred (code 23) at main.c(1) [sender=3]"

static const struct {
	const char *name;
	const char *line;
	int code;
	const char *reason; /* a part of it; NULL: the pass succeeds */
} rows[] = {
	{ "a vanished file", "file has vanished: \"/a (5)\"", 24, NULL },
	{ "a directory that became a link",
	  "rsync: [sender] link_stat \"/a/b\" failed: Too many levels of symbolic links (40)", 23,
	  NULL },
	{ "a truncated file", "rsync: [sender] read errors mapping \"/a\": No data available (61)",
	  23, NULL },
	{ "a directory that became a hard link",
	  "rsync: [generator] get_acl: sys_acl_get_file(a, ACL_TYPE_DEFAULT): Permission denied "
	  "(13)",
	  23, NULL },
	{ "an ACL that cannot be read",
	  "rsync: [generator] get_acl: sys_acl_get_file(a, ACL_TYPE_ACCESS): Permission denied "
	  "(13)",
	  23, "get_acl" },
	{ "a file that became a FIFO",
	  "rsync: [sender] send_files failed to open \"/a\": Interrupted system call (4)", 23,
	  NULL },
	{ "a read error", "rsync: [sender] read errors mapping \"/a\": Input/output error (5)", 23,
	  "Input/output error" },
	{ "an error of the receiver, which exits with 0",
	  "2026/01/01 00:00:00 [2] rsync: [receiver] chown \"a\" failed: Invalid argument (22)", 0,
	  ": rsync: [receiver] chown" },
	{ "a quota", "rsync: [receiver] write failed on \"a\": Disk quota exceeded (122)", 11,
	  "is full" },
	{ "a file whose directory was replaced",
	  "2026/01/01 00:00:00 [2] ABORTING due to invalid path from sender: volume/a/b", 2,
	  "changed while rsync listed it" },
	{ "a file with several names that was read again",
	  "Invalid packet at end of run (4) [sender]", 2, "changed while rsync read it" },
	{ "a closed stream", "rsync: connection unexpectedly closed (9 bytes received so far)", 12,
	  "unexpectedly closed" },
};

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(verdict_clear) struct verdict verdict = { 0 };
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		int r;

		verdict_read(&verdict, rows[i].line);
		verdict_read(&verdict, SUMMARY);
		r = verdict_judge(&verdict, W_EXITCODE(rows[i].code, 0), &failure);
		ok(rows[i].reason ? r < 0 && strstr(failure.message, rows[i].reason) : r == 0, "%s",
		   rows[i].name);
	}
	return tap_done();
}
