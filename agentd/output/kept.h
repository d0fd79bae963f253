/* The output of containers: how it is kept after their removal, and how it is read. */
#ifndef PLOYZ_AGENTD_KEPT_H
#define PLOYZ_AGENTD_KEPT_H

#include "agentd/output/output.h"

#define KEPT_SEGMENT_BYTES (1U << 20) /* output is deleted in files of this size */
#define KEPT_SEGMENTS_MAX 32	      /* of one container */
#define KEPT_NAMESPACE_BYTES (128ULL << 20)
#define KEPT_MACHINE_BYTES (512ULL << 20)
/* Each container counts with this much more than its output, which limits their number. */
#define KEPT_OVERHEAD_BYTES (64U << 10)

enum kept_kind {
	KEPT_LIVE,     /* the container exists, and the engine has its output */
	KEPT_REPLACED, /* a later deploy has removed it */
	KEPT_FAILED,   /* the same, after it had failed */
	KEPT_ABORTED,  /* a candidate of a failed deploy, or a failed pre_deploy command */
	KEPT_COMMAND,  /* a pre_deploy command that has succeeded */
};
enum loss {
	LOSS_NONE,
	LOSS_EVICTED,
	LOSS_ROTATED,
	LOSS_MAYBE_ROTATED,
	LOSS_UNREAD,
	LOSS_UNWRITTEN,
	LOSS_REMOVED,
	LOSS_DAMAGED,
	LOSS_UNTIMED,
};
/* A file with whole lines, in the engine's format. */
struct kept_segment {
	int64_t number; /* its name */
	int64_t bytes, lines;
	int64_t last_usec; /* the latest time of a line */
};
/* The output of one container. All times are CLOCK_REALTIME. */
struct kept_log {
	char *ns, *service, *instance, *deploy;
	int64_t slot, epoch;
	char *container; /* its id; with `untimed`, that of the instance */
	char *directory; /* below the root of struct kept */
	enum kept_kind kind;
	bool untimed;	    /* an earlier version has saved the lines, without their times */
	int64_t limit;	    /* the service's `resources.log` */
	int64_t first_usec; /* of the first line that agentd has seen */
	int64_t saved_usec;
	struct kept_segment *segments; /* oldest first */
	size_t n_segments;
	enum loss loss; /* why the lines between the next two times are missing */
	int64_t lost_from_usec, lost_until_usec;
	int64_t torn_from_usec,
		torn_until_usec; /* around the lines that Docker cannot read, or 0 */
	bool unsaved;		 /* this description differs from its file */
};
DEFINE_MODEL(kept_log);

/* --- kept-log.c (pure) */
/* Describes an existing container. `service` may be NULL. The caller owns the result. */
struct kept_log *kept_log_new(const struct instance *of, const char *container,
			      const struct service *service);
/* Records that the lines up to `until_usec` are missing. */
void kept_log_lose(struct kept_log *log, enum loss loss, int64_t until_usec);
/* Describes the loss for an operator. The caller frees the result. */
char *kept_log_loss(const struct kept_log *log, const char *machine);
/* Whether the request asks for this container. */
bool kept_log_is_selected(const struct kept_log *log, const struct agent_logs *request);
/* Whether the log only records that output of its service was evicted. */
bool kept_log_is_marker(const struct kept_log *log);
struct kept_budget {
	uint64_t namespace_bytes, machine_bytes;
};
/* Returns the log that must shrink next, or NULL if the budgets are met: the oldest one of the
 * largest service of the largest namespace. */
struct kept_log *kept_log_victim(const struct map *logs, const struct kept_budget *budget);

/* --- kept.c: the logs of this machine. The functions log their errors. */
struct kept {
	char *root;
	struct kept_budget budget;
	struct map logs;     /* container → struct kept_log */
	struct map removals; /* namespace → struct kept_removal */
	struct quotes *quotes;
};
struct kept *kept_new(const char *state);
void kept_free(struct kept *kept);
/* The caller frees these paths. */
char *kept_directory(const struct kept *kept, const struct kept_log *log);
char *kept_segment_path(const struct kept *kept, const struct kept_log *log, int64_t number);
/* Returns the names in a directory, without hidden ones. The caller owns the list. */
char **kept_names(const char *directory);
/* Takes ownership of `log`, which replaces that of its container, and applies the budgets. */
void kept_add(struct kept *kept, struct kept_log *log);
/* Deletes the oldest segment of the log, if it has one, and records the loss. */
void kept_shorten(const struct kept *kept, struct kept_log *log);
/* Applies the budgets, and writes the descriptions that are `unsaved`. */
void kept_settle(struct kept *kept);
/* Whether this machine has or had output of the namespace. */
bool kept_knows(const struct kept *kept, const char *ns);
/* Deletes the namespace's output if the head shows a new removal. agentd must pass each head here
 * before it starts a container for that head's deploy. */
void kept_take_head(struct kept *kept, const struct head *head, const char *machine);
/* Whether the container belongs to a namespace that has been removed since. */
bool kept_is_obsolete(const struct kept *kept, const struct kept_log *log);
/* Whether a client knows of a removal that kept_take_head() has not seen yet. */
bool kept_is_behind(const struct kept *kept, const struct agent_logs *request);

/* --- kept-import.c */
/* Moves the files of earlier versions from the state directory into `kept`. */
void kept_import(struct kept *kept, const char *state);

/* --- rotation.c */
/* What has been read of a container's log, from its beginning. */
struct log_start {
	int64_t first_usec; /* 0: no line */
	int64_t bytes;	    /* their size in Docker's files */
};
void rotation_count(struct log_start *start, uint64_t usec, const char *line, size_t size);
/* Records the first line in `log`, or the loss if that line has changed. */
void rotation_judge(struct kept_log *log, const struct log_start *start, bool podman);
struct rotation;
/* Reads the beginning of the container's log, and updates its entry in agentd->kept. `done` may
 * free the check. */
struct rotation *rotation_check(struct agentd *agentd, const struct kept_log *of, loop_fn done,
				void *userdata);
void rotation_free(struct rotation *rotation);

/* --- saving.c */
#define SAVING_USEC (10 * 1000000ULL) /* for each of two attempts; leased waits 30 s */
#define SAVING_HURRIED_USEC 100000ULL
struct saving;
/* Takes ownership of `log`, and saves the container's output. With `hurried`, an instance may be
 * waiting for the removal. `done` is called later, also after a failure, and may free the saving.
 */
struct saving *saving_new(struct agentd *agentd, struct kept_log *log, bool hurried, loop_fn done,
			  void *userdata);
void saving_free(struct saving *saving);

/* --- log-source.c */
struct log_line {
	STAILQ_ENTRY(log_line) link;
	int64_t usec;
	const char *stream;
	bool cut;
	size_t size;
	char text[] _counted_by_(size);
};
/* Selects lines; the fields apply in this order. */
struct log_range {
	int64_t tail;			/* -1: all */
	int64_t since_usec, until_usec; /* inclusive; 0 and INT64_MAX: no limit */
	char *const *grep;		/* borrowed */
	int64_t skip;
	bool follow;
};
enum log_step {
	LOG_STEP_MORE, /* the next step can follow at once */
	LOG_STEP_WAIT, /* `wake` is called when the engine has sent more */
	LOG_STEP_END,
};
struct log_source;
/* Begins to read from the engine or from the saved files. `log` is borrowed; it is updated if the
 * container has been removed meanwhile, or if a file is missing. */
struct log_source *log_source_new(struct agentd *agentd, struct kept_log *log,
				  const struct log_range *range, loop_fn wake, void *userdata);
void log_source_free(struct log_source *source);
/* Returns the next line (borrowed), or NULL if a step is needed. */
const struct log_line *log_source_peek(const struct log_source *source);
void log_source_pop(struct log_source *source);
/* Parses a limited amount of input. */
enum log_step log_source_step(struct log_source *source);
/* Returns why the source has ended early (borrowed), or NULL. */
const char *log_source_error(const struct log_source *source);
/* Returns the time from which a later source continues this one. */
int64_t log_source_next_usec(const struct log_source *source);
/* Requests the container's lines with their times. */
void log_source_ask(struct engine *engine, const char *container, const struct log_range *range,
		    http_body_fn on_body, http_done_fn done, void *userdata,
		    struct engine_request **ret);
#define LOG_RANGE_ALL ((struct log_range){ .tail = -1, .until_usec = INT64_MAX })

/* --- log-seek.c (pure) */
/* The state of the current request. */
enum seek_state {
	SEEK_OFF,    /* it is the only one */
	SEEK_READ,   /* it is the first one */
	SEEK_PROBE,  /* a probe without a line; it may have begun at a damaged one */
	SEEK_EARLY,  /* a probe that has begun before the missed lines */
	SEEK_LATE,   /* a probe that has begun among them, or later */
	SEEK_RESUME, /* it delivers missed lines */
	SEEK_IDLE,   /* there is none */
};
/* The search for missed lines between two times. */
struct log_search {
	int64_t after_usec, before_usec;
	int64_t tail; /* the largest one that is known to begin after `after_usec` */
	int64_t step;
	int probes;
	int repeats;	     /* probes that have begun with the line at `before_usec` */
	bool halved;	     /* by the last probe */
	bool found, resumed; /* a missed line was seen; one was delivered */
	bool blocked;	     /* a larger `tail` does not reach them */
};
struct log_seek {
	struct log_range request; /* for the engine */
	bool enough;		  /* the caller ends the request */
	bool polls; /* Docker cannot follow this log; the caller repeats log_seek_next() */
	enum seek_state state;
	struct log_range wanted;
	int64_t asked_usec, last_usec;
	uint64_t stamps;
	bool has_lines;
	struct log_search pause; /* the longest one in the first answer */
	struct log_search search;
	bool at_end; /* `search` is for the time after the last line, and not for the pause */
};
void log_seek_begin(struct log_seek *seek, const struct log_range *range, bool podman,
		    int64_t now_usec);
/* Returns whether a line of the answer belongs to the output. Records damage in `log`. */
bool log_seek_take(struct log_seek *seek, const struct lines *lines, const char *text, size_t size,
		   struct kept_log *log);
/* Ends an answer. Returns whether `request` is to be sent, and read with a new struct lines. */
bool log_seek_next(struct log_seek *seek, int64_t now_usec);

/* --- log-merge.c */
struct log_merge;
/* `request` and `page` are borrowed. The steps append to `page`, which the caller may empty. */
struct log_merge *log_merge_new(struct agentd *agentd, const struct agent_logs *request,
				const struct log_range *range, struct agent_streaming *page,
				loop_fn wake, void *userdata);
void log_merge_free(struct log_merge *merge);
/* Includes a copy of the log if the request selects it. Call it before the first step, and again
 * for all logs while the merge has caught up. */
void log_merge_add(struct log_merge *merge, const struct kept_log *log);
/* Parses a limited amount of input, or appends one line. */
enum log_step log_merge_step(struct log_merge *merge);
/* Sets the fields of the page that describe the whole stream. */
void log_merge_describe(const struct log_merge *merge);
bool log_merge_has_caught_up(const struct log_merge *merge);

#endif
