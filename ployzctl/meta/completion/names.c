/* Reads the names that completion offers. A shell inserts them into a command line, so only valid
 * names are passed on. */
#include <dirent.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include "lib/model/cluster/alert.h"
#include "lib/store/timetable.h"
#include "ployzctl/meta/completion/completion.h"

#define LOOKUP_SECONDS 2     /* covers a login with ssh */
#define STORE_USEC 300000ull /* after this time, the local mirrors are read */

struct lookup {
	struct ployzctl *ctl;
	unsigned names;
	int fd;
};

/* `parent` may be NULL. */
static void put(const struct lookup *lookup, enum complete_name kind, const char *parent,
		const char *name)
{
	if (lookup->names & kind && name && name_valid(name))
		dprintf(lookup->fd, "%s%s%s\n", parent ? parent : "", parent ? "/" : "", name);
}

static void put_namespace(const struct lookup *lookup, const struct head *head)
{
	if (!name_valid(head->ns) ||
	    !(head->n_services || head->n_volumes || head->n_uncommitted || head->open))
		return;
	put(lookup, COMPLETE_NAMESPACE, NULL, head->ns);
	for (size_t i = 0; i < head->n_services; i++) {
		const struct head_service *service = &head->services[i];
		bool slots = lookup->names & COMPLETE_SLOT && name_valid(service->name);

		put(lookup, COMPLETE_SERVICE, head->ns, service->name);
		put(lookup, COMPLETE_BARE_SERVICE, NULL, service->name);
		for (size_t k = 0; slots && k < service->n_slots; k++)
			dprintf(lookup->fd, "%s/%s/%lld\n", head->ns, service->name,
				(long long)service->slots[k].slot);
	}
	for (size_t i = 0; i < head->n_volumes; i++)
		put(lookup, COMPLETE_VOLUME, head->ns, head->volumes[i].name);
	for (size_t i = 0; i < head->n_uncommitted; i++)
		put(lookup, COMPLETE_VOLUME, head->ns, head->uncommitted[i].name);
}

static int put_schedules(const struct lookup *lookup, const struct snapshot *snapshot)
{
	_cleanup_(timetable_clear) struct timetable timetable = { .rows = MAP_INIT };
	_cleanup_(strv_freep) char **names = NULL;

	if (schedules_read(lookup->ctl, snapshot, &timetable, NULL) < 0)
		return EXIT_UNREACHABLE;
	names = schedules_names(&timetable);
	for (char **name = names; name && *name; name++)
		if (schedule_name_valid(*name))
			dprintf(lookup->fd, "%s\n", *name);
	return EXIT_DONE;
}

static int put_names(const struct lookup *lookup)
{
	_cleanup_(snapshot_freep) struct snapshot *snapshot = NULL;

	if (snapshot_read_within(lookup->ctl, STORE_USEC, &snapshot, NULL) < 0)
		return EXIT_UNREACHABLE;
	for (size_t i = 0; i < snapshot->n_heads; i++)
		put_namespace(lookup, snapshot->heads[i].head);
	for (size_t i = 0; i < snapshot->n_members; i++)
		if (snapshot->members[i]->life_cycle != MACHINE_REMOVED) {
			put(lookup, COMPLETE_MACHINE, NULL, member_name(snapshot->members[i]));
			put(lookup, COMPLETE_REGION, NULL, snapshot->members[i]->region);
		}
	for (size_t i = 0; i < snapshot->n_regions; i++)
		put(lookup, COMPLETE_REGION, NULL, snapshot->regions[i]->name);
	for (size_t i = 0; i < snapshot->n_alerts; i++)
		put(lookup, COMPLETE_ALERT, NULL, snapshot->alerts[i]->name);
	return lookup->names & COMPLETE_SCHEDULE ? put_schedules(lookup, snapshot) : EXIT_DONE;
}

static void on_alarm(_unused_ int number)
{
	kill(-getpid(), SIGKILL);
}

/* Runs in a child that leads a new session. Programs that it starts, such as ssh, thus have no
 * terminal for a prompt, and the alarm ends them too. */
static int run_lookup(struct lookup *lookup)
{
	_cleanup_close_ int null = open("/dev/null", O_RDWR | O_CLOEXEC);
	int code;

	if (null < 0 || setsid() < 0)
		return EXIT_FAILED;
	for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++)
		if (dup2(null, fd) < 0)
			return EXIT_FAILED;
	setenv("SSH_ASKPASS_REQUIRE", "never", 1);
	signal(SIGALRM, on_alarm);
	alarm(LOOKUP_SECONDS);
	code = session_open(lookup->ctl) ?: put_names(lookup);
	session_close(lookup->ctl);
	return code;
}

char **complete_names(struct ployzctl *ctl, unsigned names)
{
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;
	char buffer[4096];
	int ends[2], status;
	pid_t child;

	if (pipe2(ends, O_CLOEXEC) < 0)
		return NULL;
	child = fork();
	if (child == 0)
		_exit(run_lookup(&(struct lookup){ ctl, names, ends[1] }));
	close(ends[1]);
	for (ssize_t n; (n = read(ends[0], buffer, sizeof(buffer))) > 0;)
		strbuf_printf(&text, "%.*s", (int)n, buffer);
	close(ends[0]);
	/* Part of the names would make a prefix appear unique. */
	if (child < 0 || waitpid(child, &status, 0) < 0 || status || !text.size)
		return NULL;
	return strv_split(text.text, "\n");
}

char **complete_contexts(void)
{
	const char *home = getenv("HOME");
	_cleanup_free_ char *path = xasprintf("%s/.config/ployz", home ? home : "");
	DIR *dir = opendir(path);
	char **names = NULL;

	if (!dir)
		return NULL;
	for (const struct dirent *entry; (entry = readdir(dir));) {
		size_t length = strcspn(entry->d_name, ".");
		_cleanup_free_ char *name = xstrndup(entry->d_name, length);

		if (streq(entry->d_name + length, ".conf") && name_valid(name))
			strv_push(&names, steal(name));
	}
	closedir(dir);
	return names;
}
