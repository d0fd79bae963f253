/* Runs the command of a tool in a child process, and reads its output. */
#include "ployzctl/meta/mcp/mcp.h"

#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/stat.h>

#include "lib/base/program.h"

#define OUTPUT_MAX ((rlim_t)64 << 20) /* bytes; a command that prints more gets SIGXFSZ */

static char **command_line(const struct invocation *invocation, char *const *cluster)
{
	const struct verb *verb = verb_find(invocation->form->verb);
	_cleanup_(strv_freep) char **name = strv_split(invocation->form->verb, " ");
	char *const *const parts[] = { name, verb && verb->flags & VERB_LOCAL ? NULL : cluster,
				       invocation->words };
	char **argv = NULL;

	strv_push(&argv, xstrdup("ployzctl"));
	for (size_t i = 0; i < ARRAY_SIZE(parts); i++)
		for (char *const *word = parts[i]; word && *word; word++)
			strv_push(&argv, xstrdup(*word));
	return argv;
}

/* Returns the variables with which ployzctl and ssh reach the cluster. */
static char **environment(void)
{
	static const char *const names[] = { "HOME",	  "PATH",	   "PLOYZ_CONTEXT",
					     "PLOYZ_DIR", "SSH_AUTH_SOCK", "XDG_RUNTIME_DIR" };
	char **variables = NULL;

	strv_push(&variables, xstrdup("NO_COLOR=1"));
	strv_push(&variables, xstrdup("PLOYZ_STATUS_LINE=no"));
	/* The directory in which the agent has started the server must not decide a target. */
	strv_push(&variables, xstrdup("COMPOSE_FILE=/dev/null"));
	strv_push(&variables, xstrdup("COMPOSE_ENV_FILES=/dev/null"));
	for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
		const char *value = getenv(names[i]);

		if (value)
			strv_push(&variables, xasprintf("%s=%s", names[i], value));
	}
	return variables;
}

/* A limit that is lower already stays. */
static int limit_output(_unused_ void *userdata)
{
	struct rlimit limit = { 0 };

	if (getrlimit(RLIMIT_FSIZE, &limit) < 0)
		return -errno;
	limit.rlim_cur = MIN2(limit.rlim_cur, OUTPUT_MAX);
	return setrlimit(RLIMIT_FSIZE, &limit) < 0 ? -errno : 0;
}

/* Stores the descriptor in *ret, also after a failure to write. */
static int memory_file(const char *text, int *ret)
{
	int r = 0;

	*ret = memfd_create("ployzctl-mcp", MFD_CLOEXEC);
	if (*ret < 0)
		return -errno;
	r = fd_write(*ret, text, strlen(text));
	return r == 0 && lseek(*ret, 0, SEEK_SET) < 0 ? -errno : r;
}

/* The child has no terminal, so ssh cannot ask for a password. */
static int spawn(struct call *call, const struct invocation *invocation, char *const *cluster)
{
	_cleanup_(strv_freep) char **argv = command_line(invocation, cluster);
	_cleanup_(strv_freep) char **variables = environment();
	_cleanup_free_ char *path = programs_client();
	_cleanup_close_ int in = -1;
	const int r = memory_file(invocation->input ?: "", &in) ?: memory_file("", &call->out) ?: memory_file("", &call->err);
	const struct program_options options = {
		.argv = argv,
		.path = path,
		.environment = variables,
		.fds = (const int[]){ in, call->out, call->err },
		.close_others = true,
		.group = PROGRAM_OWN_SESSION,
		.death_signal = invocation->tool->flags & TOOL_CHANGES ? 0 : SIGTERM,
		.reset = PROGRAM_RESET_ALL,
		.prepare = limit_output,
	};

	return r < 0 ? r : program_start(&options, &call->pid);
}

int call_start(struct protocol_step *step, char *const *cluster, struct call **ret,
	       struct failure *failure)
{
	struct call *call = xcalloc(1, sizeof(*call));
	int r = 0;

	call->out = call->err = -1;
	r = spawn(call, &step->invocation, cluster);
	if (r < 0) {
		call_free(call);
		failure_set(failure, FAILURE_FAILED, "nothing was run, so repeat the call",
			    "cannot start ployzctl %s: %s", step->invocation.form->verb,
			    strerror(-r));
		return r;
	}
	call->request = step->request;
	call->invocation = step->invocation;
	*step = (struct protocol_step){ 0 };
	*ret = call;
	return 0;
}

/* The child shares the file's offset, so the file is mapped instead of read. */
static struct result_stream output_map(int fd)
{
	struct stat st = { 0 };
	const char *bytes = NULL;

	if (fstat(fd, &st) < 0 || !st.st_size)
		return (struct result_stream){ 0 };
	bytes = mmap(NULL, (size_t)st.st_size, PROT_READ, MAP_SHARED, fd, 0);
	if (bytes == MAP_FAILED)
		mem_exhausted();
	return (struct result_stream){ bytes, (size_t)st.st_size };
}

static void output_unmap(struct result_stream *stream)
{
	if (stream->size)
		munmap((void *)stream->bytes, stream->size);
}

json_t *call_result(const struct call *call, const int *status)
{
	_cleanup_(output_unmap) struct result_stream out = output_map(call->out),
						     err = output_map(call->err);

	return result_make(&(struct result_source){ &call->invocation, !status,
						    status ? *status : 0, out, err });
}

void call_free(struct call *call)
{
	closep(&call->out);
	closep(&call->err);
	json_decref(call->request.id);
	invocation_clear(&call->invocation);
	free(call);
}
