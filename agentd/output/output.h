/* Sends progress to the client that follows a deploy, and keeps the output of the containers that a
 * deploy has removed. It may use engine/ and lib/. */
#ifndef PLOYZ_AGENTD_OUTPUT_H
#define PLOYZ_AGENTD_OUTPUT_H

#include "agentd/engine/engine.h"
#include "lib/ployz.h"

/* When following output, agentd sends an unterminated line after this delay. */
#define LINE_HOLD_USEC 500000ull
/* Limits on the output that is kept from failed deploys, and separately from replaced instances. */
#define KEPT_LINES 200 /* per container */
#define KEPT_LINE_BYTES 2048
#define KEPT_PER_NAMESPACE 8 /* number of deploys */
#define KEPT_REPLACED_PER_NAMESPACE 32
#define KEPT_PER_MACHINE 128
#define KEPT_BYTES (64ull << 20)
/* Timeout for reading a container's output from the engine; leased waits 30 s for a removal. */
#define KEPT_READ_USEC (10 * 1000000ull)

struct agentd;

/* --- progress.c */
/* Records that progress for `deploy` is to be sent to the sender of `call`. */
void progress_set_reader(struct agentd *agentd, const char *deploy, const struct bus_call *call);
void progress_forget_reader(struct agentd *agentd, const char *deploy);
/* Sends a deploy's progress to the sender of the deploy's last command. After a restart of agentd,
 * progress is published locally until the next command arrives. */
void progress_send(struct agentd *agentd, const char *deploy, struct progress *progress);
/* Sends progress of a deploy or an output stream to the inbox `reader`, or publishes it locally if
 * `reader` is NULL. */
void progress_send_to(struct agentd *agentd, const char *reader, const char *id,
		      struct progress *progress);

/* --- excerpt.c (pure) */
#define REASON_MAX 600 /* bytes of output that a reason quotes */
/* Whether the line looks like the message of an error or an exception. */
bool excerpt_is_error(const char *line);
/* Reads the engine's answer with a container's log. Returns NULL if it has no output. */
struct excerpt *excerpt_read(const struct engine_answer *answer);

/* --- kept.c: the last output of containers removed by a deploy */
struct last_lines {
	struct strbuf frames; /* one frame per line, in the engine's format */
	size_t count;
};
/* A line_fn that appends to the struct last_lines in `userdata`, keeping the last KEPT_LINES
 * lines. */
void last_lines_add(const char *stream, const char *line, size_t size, bool cut, void *userdata);
/* Drops all but the last `count` lines. */
void last_lines_limit(struct last_lines *last, size_t count);
void last_lines_clear(struct last_lines *last);
/* Saves an instance's output lines under the directory `state`, and removes the output of the
 * oldest deploys if a limit is exceeded. Errors are logged. */
void kept_save(const char *state, const struct instance *of, const struct last_lines *last);
/* Requests a container's last lines of output; `fn` and `ret` work as in engine_ask. */
void kept_ask(struct engine *engine, const char *container, engine_fn fn, void *userdata,
	      struct engine_request **ret);
/* Like kept_save, but takes the lines from the answer to a kept_ask request. */
void kept_take(const char *state, const struct instance *of, const struct engine_answer *answer);
/* Like kept_take, for an instance that a later deploy removes. */
void kept_take_replaced(const char *state, const struct instance *of,
			const struct engine_answer *answer);
/* Returns the directory that replaces `state` when such output is read; the caller frees it. */
char *kept_replaced(const char *state);
/* Whether the instance has saved output. */
bool kept_exists(const char *state, const struct instance *of);
/* Adds the stored lines of an instance to `last`. Returns 0 or a negative errno. */
int kept_load(const char *state, const struct instance *of, struct last_lines *last);
/* Calls `fn` for each of the deploy's instances that has saved output. */
void kept_each(const char *state, const char *ns, const char *deploy,
	       void (*fn)(const char *service, int64_t slot, void *userdata), void *userdata);

#endif
