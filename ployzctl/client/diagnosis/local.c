/* Checks the local installation for problems that the daemons cannot detect or report. */
#include <pwd.h>
#include <sys/stat.h>
#include <systemd/sd-journal.h>
#include <unistd.h>

#include "lib/daemon/check.h"
#include "lib/model/cluster/clone.h"
#include "ployzctl/client/diagnosis/diagnosis.h"
#include "ployzctl/core/context.h"

#define CREDENTIALS "/etc/ployz/credentials"
#define TARGET_LINK "/etc/systemd/system/multi-user.target.wants/ployz.target"
#define ENDPOINT_MAX_BYTES 128
/* Journal errors older than this are ignored; a failing daemon restarts every second. */
#define RECENT_USEC (3 * 1000000ull)

struct file_row {
	const char *path;
	const char *owner;  /* NULL: any owner */
	unsigned required;  /* mode bits that must be set */
	unsigned forbidden; /* mode bits that must not be set */
	bool optional;
};
static const struct file_row files[] = {
	{ "/etc/ployz", "root", 0755, 0022, false },
	{ "/etc/ployz/ployz.conf", "root", 0, 0002, true },
	{ CREDENTIALS, "root", 0700, 0027, false },
	{ CREDENTIALS "/machine", "root", 0400, 0022, false },
	{ CREDENTIALS "/public-keys", "root", 0400, 0022, false },
	{ CREDENTIALS "/wireguard.key", "root", 0400, 0077, false },
	{ CREDENTIALS "/operator.conf", "root", 0400, 0027, false },
	{ CREDENTIALS "/admin.conf", "root", 0400, 0077, false },
	{ CREDENTIALS "/meshd.conf", "root", 0400, 0077, false },
	{ CREDENTIALS "/agentd.conf", "root", 0400, 0077, false },
	{ CREDENTIALS "/placerd.conf", "root", 0400, 0077, false },
	{ CREDENTIALS "/leased.conf", "root", 0400, 0077, false },
	{ CREDENTIALS "/routed.conf", "root", 0400, 0077, false },
	{ CREDENTIALS "/certd.conf", "root", 0400, 0077, false },
	{ CREDENTIALS "/timerd.conf", "root", 0400, 0077, false },
	{ CREDENTIALS "/dnsd.conf", "root", 0400, 0077, false },
	{ "/run/ployz/nats.conf", "root", 0440, 0027, true },
	{ "/var/lib/ployz/bus", "ployz-nats", 0700, 0027, true },
	{ "/var/lib/ployz/store", "ployz-store", 0700, 0027, true },
	{ "/var/lib/ployz/meshd", NULL, 0, 0007, true },
	{ "/usr/sbin/haproxy", NULL, 0555, 0002, true },
};

static bool is_installed(const struct ployzctl *ctl)
{
	return streq(ctl->context_file, CREDENTIALS "/operator.conf") && !ctl->options.bus;
}

static void check_file(struct problem_list *list, const struct file_row *row)
{
	const struct passwd *owner = row->owner ? getpwnam(row->owner) : NULL;
	unsigned mode, wanted;
	struct stat file;

	if (stat(row->path, &file) < 0) {
		if (errno != EACCES && !(errno == ENOENT && row->optional))
			problem_add(list, PROBLEM_FILE_UNREADABLE, OBJECT_OF(row->path),
				    next_step_new("restore it before Ployz restarts"),
				    "cannot read %s: %s", row->path, strerror(errno));
		return;
	}
	mode = file.st_mode & 0777;
	wanted = (mode | row->required) & ~row->forbidden;
	if (S_ISREG(file.st_mode) && !file.st_size && !row->optional)
		problem_add(list, PROBLEM_FILE_UNREADABLE, OBJECT_OF(row->path),
			    next_step_new("restore it before Ployz restarts"), "%s is empty",
			    row->path);
	if (owner && owner->pw_uid != file.st_uid)
		problem_add(list, PROBLEM_FILE_OWNER, OBJECT_OF(row->path),
			    next_local("run `chown %s %s`", row->owner, row->path),
			    "%s not owned by user %s", row->path, row->owner);
	if (mode != wanted)
		problem_add(list, PROBLEM_FILE_MODE, OBJECT_OF(row->path),
			    next_local("run `chmod %03o %s`", wanted, row->path),
			    "%s %s: its mode is %03o", row->path,
			    mode & row->forbidden ? "accessible to other users" : "not accessible",
			    mode);
}

static void check_clone(const struct ployzctl *ctl, struct problem_list *list)
{
	_cleanup_free_ char *path = NULL, *file = NULL, *original = NULL;

	if (is_installed(ctl))
		path = xstrdup("/var/lib/ployz/meshd/" CLONE_FILE);
	else if (ctl->options.dir)
		path = xasprintf("%s/state/meshd/" CLONE_FILE, ctl->options.dir);
	file = path ? realpath(path, NULL) : NULL;
	if (!file || file_read(file, ENDPOINT_MAX_BYTES, &original, NULL) < 0)
		return;
	problem_add(
		list, PROBLEM_MACHINE_CLONED, NULL,
		next_local("delete this server; or, to let it take the original's place with its "
			   "older data, turn the original off for good, run `rm %s`, and reboot",
			   file),
		"this machine is a copy of the one at %s, so it stays out of the mesh, and neither "
		"Ployz nor the container engine starts",
		original);
}

void status_check_local(const struct ployzctl *ctl, struct problem_list *list)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	tunnel_problems(ctl, list);
	check_clone(ctl, list);
	if (!is_installed(ctl))
		return;
	for (size_t i = 0; i < ARRAY_SIZE(files); i++)
		check_file(list, &files[i]);
	if (servers_check_haproxy(&failure) < 0)
		problem_add_failure(list, PROBLEM_PROGRAM_UNUSABLE, OBJECT_OF("haproxy"), &failure);
	if (servers_check_nats(&failure) < 0)
		problem_add_failure(list, PROBLEM_PROGRAM_UNUSABLE, OBJECT_OF("nats-server"),
				    &failure);
	if (access(TARGET_LINK, F_OK) < 0 && errno == ENOENT)
		problem_add(list, PROBLEM_TARGET_DISABLED, NULL,
			    next_local("run `systemctl enable ployz.target`"),
			    "ployz.target disabled: Ployz will not start at the next boot");
	/* Checks the inotify limits only as root, because the path units that reload and restart
	 * the servers count against root's limits. */
	if (geteuid() == 0)
		check_inotify(list, CREDENTIALS);
}

/* Seeks to the last error logged by a process of this user. Returns false if there is no recent
 * error. */
static bool seek_error(sd_journal *journal, uid_t uid, uint64_t asked_usec)
{
	_cleanup_free_ char *match = xasprintf("_UID=%u", (unsigned)uid);
	uint64_t at_usec;

	return sd_journal_add_match(journal, match, 0) >= 0 &&
	       sd_journal_add_match(journal, "PRIORITY=3", 0) >= 0 &&
	       sd_journal_seek_tail(journal) >= 0 && sd_journal_previous(journal) > 0 &&
	       sd_journal_get_realtime_usec(journal, &at_usec) >= 0 &&
	       at_usec + RECENT_USEC > asked_usec;
}

char *status_last_error(const struct ployzctl *ctl, const char *daemon, uint64_t asked_usec)
{
	_cleanup_(sd_journal_closep) sd_journal *journal = NULL;
	_cleanup_free_ char *name = xasprintf("ployz-%s", daemon);
	const struct passwd *user = is_installed(ctl) ? getpwnam(name) : NULL;
	const size_t skipped = strlen("MESSAGE=");
	const void *field;
	size_t size;

	if (!user || sd_journal_open(&journal, SD_JOURNAL_LOCAL_ONLY) < 0 ||
	    !seek_error(journal, user->pw_uid, asked_usec) ||
	    sd_journal_get_data(journal, "MESSAGE", &field, &size) < 0)
		return NULL;
	return str_valid((const char *)field + skipped, size - skipped);
}
