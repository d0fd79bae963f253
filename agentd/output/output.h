/* Sends progress to the client that follows a deploy, and keeps the output of the containers that a
 * deploy has removed (kept.h). It may use engine/ and lib/. */
#ifndef PLOYZ_AGENTD_OUTPUT_H
#define PLOYZ_AGENTD_OUTPUT_H

#include "agentd/engine/engine.h"
#include "lib/ployz.h"

/* When following output, agentd sends an unterminated line after this delay. */
#define LINE_HOLD_USEC 500000ull

struct agentd;

/* --- progress.c */
/* Records that progress for `deploy` is to be sent to the sender of `call`. */
void progress_set_reader(struct agentd *agentd, const char *deploy, const struct bus_call *call);
void progress_forget_reader(struct agentd *agentd, const char *deploy);
/* Sends a deploy's progress to the sender of the deploy's last command. After a restart of agentd,
 * progress other than output is published locally until the next command arrives. */
void progress_send(struct agentd *agentd, const char *deploy, struct progress *progress);
/* Sends progress of a deploy or an output stream to the inbox `reader`, or publishes it locally if
 * `reader` is NULL. */
void progress_send_to(struct agentd *agentd, const char *reader, const char *id,
		      struct progress *progress);

/* --- quotes.c */
struct quotes *quotes_new(const char *state);
void quotes_free(struct quotes *quotes);
/* Keeps output of a container, and returns the reference that a reason has in its place. The caller
 * owns the reference. */
char *quotes_add(const struct agentd *agentd, const char *ns, int64_t epoch, const char *text);
/* Deletes the quotes of the lower epochs. */
void quotes_forget(struct quotes *quotes, const char *ns, int64_t first_epoch);
void quotes_serve(struct bus_call *call, void *request, void *userdata);

/* --- excerpt.c (pure) */
#define EXCERPT_READ_LINES 200
#define REASON_MAX 600 /* bytes of output that a reason quotes */
/* Whether the line looks like the message of an error or an exception. */
bool excerpt_is_error(const char *line);
/* Reads the engine's answer with a container's log. Returns NULL if it has no output. */
struct excerpt *excerpt_read(const struct engine_answer *answer);

#endif
