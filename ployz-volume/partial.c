/* Lets a new copy begin with the files of a partial one. Unless both sides still have the state of
 * the refresh that has compared them, nothing of them is trusted: their metadata is reset, and the
 * pass compares their blocks like those of any file that the receiver has. */
#include <fcntl.h>
#include <sys/xattr.h>

#include "ployz-volume/tracking.h"

#define NSEC_PER_USEC 1000
#define USEC_PER_SECOND 1000000

static int refuse_changed(const struct scan_entry *entry, void *userdata, struct failure *failure)
{
	const struct volume_job *job = userdata;
	const struct timespec changed = entry->st.st_ctim;

	if (changed.tv_sec * USEC_PER_SECOND + changed.tv_nsec / NSEC_PER_USEC < job->compared)
		return 0;
	return failure_set(failure, FAILURE_STALE, NULL, "%s has changed", entry->path);
}

/* Reports why the sums of the job's listing may not describe the files, or else ends a clean audit.
 */
static void check_sums(const struct work *work, const char *top)
{
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;
	_cleanup_(sums_close) struct sums sums = SUMS_INIT;
	_cleanup_(audit_clear) struct audit audit = { .fd = -1 };
	struct report *report = work->report;

	if (sums_open(&sums, work->state, work->job->listing, false) < 0 || sums.fd < 0)
		snprintf(report->suspect, sizeof(report->suspect), "its sums are gone");
	else if (audit_load(&audit, work->state, work->job->listing) < 0 || audit.suspects.count ||
		 (audit.state.finished && audit_conclude(&audit, work) < 0))
		snprintf(report->suspect, sizeof(report->suspect), "it has not passed its audit");
	else if (scan_tree(top, refuse_changed, (void *)work->job, &why) < 0)
		snprintf(report->suspect, sizeof(report->suspect), "%s", why.message);
}

/* One rename, so a crash leaves all files in one of the two volumes. */
int partial_swap(const struct work *work, struct failure *failure)
{
	_cleanup_free_ char *from = xasprintf(SANDBOX_VOLUME "/%s/" ENGINE_DATA, work->job->source);
	_cleanup_free_ char *to = xasprintf(SANDBOX_VOLUME "/%s/" ENGINE_DATA, work->job->name);

	if (work->job->listing)
		check_sums(work, from);
	if (renameat2(AT_FDCWD, from, AT_FDCWD, to, RENAME_EXCHANGE) < 0)
		return fail_errno(failure, errno, "take the files of %s", work->job->source);
	return 0;
}

struct pruning {
	FILE *requests;
	struct frame frame;
	const char *wanted; /* the path in `data` of a FRAME_FILE */
	char data[RUN_BYTES + 1];
};

/* Advances to the first requested file that does not precede `path`, or to FRAME_END. */
static int seek_request(struct pruning *p, const char *path)
{
	int r = 0;

	while (r == 0 && p->frame.kind != FRAME_END &&
	       (p->frame.kind != FRAME_FILE || scan_compare(p->wanted, path) < 0))
		r = frame_read(p->requests, &p->frame, p->data);
	return r;
}

static bool is_wanted(const struct pruning *p, const struct scan_entry *entry)
{
	if (streq(entry->path, "."))
		return true;
	if (p->frame.kind == FRAME_END)
		return false;
	if (S_ISDIR(entry->st.st_mode))
		return str_starts(p->wanted, entry->path) && p->wanted[strlen(entry->path)] == '/';
	return S_ISREG(entry->st.st_mode) && streq(p->wanted, entry->path);
}

/* Gives the entry the access of one that place.c has created. Returns 0, or -1 with errno set. */
static int reset_access(const struct scan_entry *entry)
{
	static const char *const lists[] = { "system.posix_acl_access",
					     "system.posix_acl_default" };

	for (size_t i = 0; i < ARRAY_SIZE(lists); i++)
		if (lgetxattr(entry->path, lists[i], NULL, 0) > 0 &&
		    lremovexattr(entry->path, lists[i]) < 0)
			return -1;
	return chmod(entry->path,
		     S_ISDIR(entry->st.st_mode) ? PLACE_DIRECTORY_MODE : S_IRUSR | S_IWUSR);
}

static int visit(const struct scan_entry *entry, void *userdata, struct failure *failure)
{
	struct pruning *p = userdata;
	const int r = seek_request(p, entry->path);

	if (r < 0)
		return fail_errno(failure, -r, "read the list of the pass");
	if ((is_wanted(p, entry) ? reset_access(entry) : removal_tree(entry->path)) < 0)
		return fail_errno(failure, errno, "reset %s of the partial copy", entry->path);
	return 0;
}

int partial_prune(FILE *requests, struct failure *failure)
{
	_cleanup_free_ struct pruning *p = xcalloc(1, sizeof(*p));
	const int r = spool_rewind(requests);

	if (r < 0)
		return fail_errno(failure, -r, "read the list of the pass");
	p->requests = requests;
	p->wanted = p->data + sizeof(struct hash);
	return scan_tree(SANDBOX_VOLUME, visit, p, failure);
}
