/* Runs the builder's commands that only read. They can begin before their answers are needed, so
 * that they run beside each other and beside requests to the cluster. Each runs only once. */
#include "ployzctl/app/project/project.h"
#include "ployzctl/client/attach/attach.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/mman.h>

#define OUTPUT_MAX_BYTES ((size_t)1 << 20)

struct query {
	pid_t pid; /* 0: it has ended, or could not start */
	int output;
	char *text; /* NULL unless it has succeeded */
};

static void query_begin(struct query *query, char *const *environment, const char *const *argv)
{
	_cleanup_close_ int null = open("/dev/null", O_RDWR | O_CLOEXEC);

	*query = (struct query){ .output = memfd_create("output", MFD_CLOEXEC) };
	if (query->output < 0 ||
	    tool_spawn(argv, environment, (int[]){ null, query->output, null }, &query->pid) < 0)
		query->pid = 0;
}

static void query_await(struct query *query)
{
	if (query->pid && tool_wait(query->pid) == 0 && lseek(query->output, 0, SEEK_SET) == 0 &&
	    fd_read(query->output, OUTPUT_MAX_BYTES, &query->text, NULL) < 0)
		query->text = NULL;
	query->pid = 0;
}

static void query_clear(struct query *query)
{
	if (query->pid) {
		kill(query->pid, SIGKILL);
		tool_wait(query->pid);
	}
	closep(&query->output);
	free(query->text);
}

static void query_free(void *query)
{
	query_clear(query);
	free(query);
}

static struct query *find_or_begin(struct queries *queries, const char *setting,
				   const char *const *argv)
{
	_cleanup_free_ char *command = strv_join((char *const *)argv, " ");
	_cleanup_free_ char *key = xasprintf("%s %s", setting ? setting : "", command);
	_cleanup_(strv_freep) char **environment = NULL;
	struct query *query = map_get(&queries->by_command, key);

	if (query)
		return query;
	environment = strv_copy(queries->environment);
	if (setting)
		strv_push(&environment, xstrdup(setting));
	query = xmalloc(sizeof(*query));
	query_begin(query, environment, argv);
	map_put(&queries->by_command, key, query);
	return query;
}

void queries_begin(struct queries *queries, const char *setting, const char *const *argv)
{
	find_or_begin(queries, setting, argv);
}

const char *queries_output(struct queries *queries, const char *setting, const char *const *argv)
{
	struct query *query = find_or_begin(queries, setting, argv);

	query_await(query);
	return query->text;
}

void queries_clear(struct queries *queries)
{
	map_clear(&queries->by_command, query_free);
}

char *queries_run(char *const *environment, const char *const *argv)
{
	_cleanup_(query_clear) struct query query = { .output = -1 };

	query_begin(&query, environment, argv);
	query_await(&query);
	return steal(query.text);
}
