/* `ployzctl mcp`, a server of the Model Context Protocol on standard input and output. Each call of
 * a tool runs this program again with one verb, so the server has the rights of its context and no
 * others. SKILL.md teaches a model to use the tools.
 *
 * It may use core/ and lib/. */
#ifndef PLOYZ_PLOYZCTL_MCP_H
#define PLOYZ_PLOYZCTL_MCP_H

#include <sys/queue.h>

#include "ployzctl/core/core.h"

#define MCP_MESSAGE_MAX ((size_t)4 << 20) /* bytes of a request */
#define MCP_RESULT_MAX ((size_t)16 << 10) /* bytes of the text of a result */

struct mcp_options {
	bool allow_changes;
	char *directory; /* NULL: no file may be read */
	uint64_t timeout;
};

/* --- tools.c */

enum tool_type {
	TOOL_WORD,     /* a string that becomes a part of the command line */
	TOOL_VERB,     /* the name of a verb, which may have two words */
	TOOL_FILE,     /* a path below the server's directory */
	TOOL_DOCUMENT, /* a string that becomes the command's standard input */
	TOOL_NUMBER,   /* an integer that is not negative */
	TOOL_FLAG,
};
struct tool_parameter {
	const char *name;
	enum tool_type type;
	bool required;
	const char *description;
	const char *fallback; /* the value if it is not given, or NULL */
};
/* A command line. `{NAME}` stands for an argument, and a word is left out if its argument is. */
struct tool_form {
	const char *verb;
	const char *words;
	const char *negative; /* what exit code 1 means after output; NULL: a failure */
};
enum tool_flag {
	TOOL_CHANGES = 1 << 0,	   /* it is offered only with --allow-changes */
	TOOL_READS_FILES = 1 << 1, /* its verb gets --confine */
	TOOL_RELAYS = 1 << 2,	   /* its result may quote the output of containers */
};
#define TOOL_PARAMETERS_MAX 9
#define TOOL_FORMS_MAX 5
struct tool_row {
	const char *name;
	const char *description;
	unsigned flags;
	/* Both lists end with an empty row. A call uses the first form that has all its arguments.
	 */
	struct tool_parameter parameters[TOOL_PARAMETERS_MAX + 1];
	struct tool_form forms[TOOL_FORMS_MAX + 1];
};
extern const struct tool_row tools[]; /* ends with an empty row */

/* --- invocation.c (pure) */

struct invocation {
	const struct tool_row *tool;
	const struct tool_form *form;
	char **words; /* those after the verb */
	char *input;  /* NULL: none */
};
/* Returns the definitions of the tools that the options offer, as a new array. */
json_t *invocation_list(const struct mcp_options *options);
/* Checks the `params` of a call, and fills `ret`, which the caller clears in every case. Returns 0,
 * or a negative errno and sets `failure`. */
int invocation_make(const struct mcp_options *options, json_t *params, struct invocation *ret,
		    struct failure *failure);
void invocation_clear(struct invocation *invocation);

/* --- result.c (pure) */

struct result_stream {
	const char *bytes;
	size_t size;
};
struct result_source {
	const struct invocation *invocation;
	bool running; /* the time is up */
	int status;   /* from waitpid(), unless it is running */
	struct result_stream out, err;
};
/* Both return a new result of `tools/call`. */
json_t *result_make(const struct result_source *source);
json_t *result_failure(const struct failure *failure);

/* --- protocol.c (pure) */

struct protocol_state {
	const struct mcp_options *options;
	bool initialized; /* requests without a version are of a revision with a handshake */
	bool has_batches; /* that revision has them */
};
/* What a response needs of its request. */
struct protocol_request {
	json_t *id;	/* NULL: it cannot be read */
	bool stateless; /* of revision 2026-07-28 */
};
/* What to do about a message. */
struct protocol_step {
	enum {
		PROTOCOL_IGNORE,
		PROTOCOL_RESPOND,
		PROTOCOL_CALL,
		PROTOCOL_CANCEL,
		PROTOCOL_BATCH
	} action;
	struct protocol_request request; /* for PROTOCOL_CANCEL, the one to cancel */
	json_t *response;
	json_t *messages; /* of a batch */
	struct invocation invocation;
};
/* Fills the zeroed `ret` for one line of input. */
void protocol_read(struct protocol_state *protocol, const char *line, size_t size,
		   struct protocol_step *ret);
/* The same for one message of a batch. */
void protocol_read_batched(struct protocol_state *protocol, const json_t *message,
			   struct protocol_step *ret);
void protocol_step_clear(struct protocol_step *step);
/* Returns a new response, and consumes the reference to `result`. */
json_t *protocol_response(const struct protocol_request *request, json_t *result);

/* --- call.c */

/* A child process that runs a tool. It writes to files in memory, so that a change can finish after
 * the server has exited. */
struct call {
	LIST_ENTRY(call) link;
	struct protocol_request request; /* has no id once it is answered or cancelled */
	struct invocation invocation;
	struct reply *reply; /* gets its response; NULL once the request has no id */
	pid_t pid;
	int out, err;
	uint64_t deadline_usec; /* CLOCK_BOOTTIME */
};
/* Starts the step's command, and moves its request and invocation to *ret. `cluster` has the
 * options that select the cluster. Returns 0, or a negative errno and sets `failure`. */
int call_start(struct protocol_step *step, char *const *cluster, struct call **ret,
	       struct failure *failure);
/* Returns a new result with the output so far. `status` is NULL while the process runs. */
json_t *call_result(const struct call *call, const int *status);
void call_free(struct call *call);

/* --- mcp.c */

extern const struct verb_options options_mcp;
int verb_mcp(struct ployzctl *ctl, const struct command *command);

#endif
