/* Signals and ends the commands that run in instances. Each has an empty file with its id as the
 * name. The file is not synced, because a power failure ends the command too. */
#include "agentd/agentd.h"

#include <fcntl.h>
#include <signal.h>

#define RETRY_USEC 250000ull /* doubles with each attempt */
#define RETRY_DOUBLINGS 8u

struct exec {
	LIST_ENTRY(exec) link;
	struct agentd *agentd;
	char *id, *file;
	struct engine_request *request;
	struct job *job;
	struct timer *retry;
	bool has_run;
	unsigned attempts; /* to end it */
};

static char *directory_of(const struct agentd *agentd)
{
	return xasprintf("%s/execs", agentd->config->daemon.state);
}

static void exec_free(struct exec *exec)
{
	LIST_REMOVE(exec, link);
	engine_cancel(exec->request);
	job_cancel(exec->job);
	timer_free(exec->retry);
	free(exec->id);
	free(exec->file);
	free(exec);
}

static void on_signalled(const struct volume_step *step, void *userdata)
{
	struct exec *exec = userdata;

	if (step->state != VOLUME_STEP_RUNNING)
		exec->job = NULL;
	if (step->state == VOLUME_STEP_FAILED)
		log_warning("cannot signal command %.12s: %s", exec->id, step->reason);
}

void exec_signal(struct exec *exec, const char *container, pid_t pid, int number)
{
	const struct volume_job job = {
		.kind = JOB_SIGNAL, .name = (char *)container, .pid = pid, .signal = number
	};

	job_cancel(exec->job);
	exec->job = job_start(exec->agentd, &job, -1, on_signalled, exec);
}

/* The engine may still start a command that has not run yet. */
static void on_inspected(const struct engine_answer *answer, void *userdata)
{
	struct exec *exec = userdata;
	const bool running = json_is_true(json_object_get(answer->json, "Running"));
	const pid_t pid = (pid_t)json_integer_value(json_object_get(answer->json, "Pid"));
	const char *container = json_string_value(json_object_get(answer->json, "ContainerID"));

	exec->request = NULL;
	if (answer->status == 404 ||
	    (engine_ok(answer) && !running &&
	     (pid || exec->has_run || exec->attempts >= RETRY_DOUBLINGS))) {
		exec_release(exec, true);
		return;
	}
	exec->has_run |= running;
	if (running && pid > 0 && !exec->job)
		exec_signal(exec, container, pid, SIGHUP);
	timer_arm(exec->retry, RETRY_USEC << MIN2(exec->attempts, RETRY_DOUBLINGS));
	exec->attempts++;
}

static void inspect(void *userdata)
{
	struct exec *exec = userdata;
	_cleanup_free_ char *path = xasprintf("/exec/%s/json", exec->id);

	if (exec->agentd->engine->up)
		engine_ask(exec->agentd->engine, "GET", path, NULL, ENGINE_USEC, on_inspected, exec,
			   &exec->request);
	else
		timer_arm(exec->retry, RETRY_USEC);
}

int exec_new(struct agentd *agentd, const char *id, struct exec **ret)
{
	_cleanup_free_ char *directory = directory_of(agentd);
	_cleanup_free_ char *file = xasprintf("%s/%s", directory, id);
	_cleanup_close_ int fd = -1;
	struct exec *exec;
	int r = id[strspn(id, "0123456789abcdef")] ? -EINVAL : directory_make(directory, 0700);

	if (r < 0)
		return r;
	fd = open(file, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
	if (fd < 0)
		return -errno;
	exec = xcalloc(1, sizeof(*exec));
	exec->agentd = agentd;
	exec->id = xstrdup(id);
	exec->file = steal(file);
	exec->retry = timer_new(agentd->daemon->loop, inspect, exec);
	LIST_INSERT_HEAD(&agentd->attachments.execs, exec, link);
	*ret = exec;
	return 0;
}

void exec_release(struct exec *exec, bool exited)
{
	if (!exec)
		return;
	if (exited) {
		unlink(exec->file);
		exec_free(exec);
	} else {
		timer_arm(exec->retry, 0);
	}
}

void exec_sweep(struct agentd *agentd)
{
	_cleanup_free_ char *directory = directory_of(agentd);
	_cleanup_(closedirp) DIR *stream = opendir(directory);
	const struct dirent *entry;

	while (stream && (entry = readdir(stream))) {
		struct exec *exec = NULL;
		int r = entry->d_name[0] == '.' ? 0 : exec_new(agentd, entry->d_name, &exec);

		if (r < 0)
			log_errno(LOG_WARNING, r, "cannot end the command in %s/%s", directory,
				  entry->d_name);
		exec_release(exec, false);
	}
}

void exec_free_all(struct agentd *agentd)
{
	for (struct exec *at = LIST_FIRST(&agentd->attachments.execs), *next; at; at = next) {
		next = LIST_NEXT(at, link);
		exec_free(at);
	}
}
