/* Blocking requests. A verb calls these functions one after the other, and the session's loop runs
 * only inside them.
 *
 * The int functions return 0, -EINTR without a failure if the session has ended, or another
 * negative errno with `failure`. await_report() turns either error into the verb's exit code. */
#ifndef PLOYZ_PLOYZCTL_AWAIT_H
#define PLOYZ_PLOYZCTL_AWAIT_H

#include "lib/model/namespace/outline.h"
#include "lib/ployz.h"

struct ployzctl;

/* --- record-list.c (pure) */
struct record_list {
	struct backup_record *items;
	size_t count;
};
/* Appends a record, and consumes the reference to `value`. */
void record_list_add(struct record_list *list, const char *subject, json_t *value);
void record_list_clear(struct record_list *list);

/* --- answers.c: requests that are pending at the same time */

struct machine_answer {
	char *machine; /* NULL for an entry of a stream */
	struct failure failure;
	/* The result of answers_ask(): the decoded answer, or NULL with `failure`. */
	enum subject_id subject;
	void *value;
	/* The result of answers_ask_json() and answers_ask_status(). */
	const char *daemon;
	int error;	/* negative errno if nothing has answered */
	json_t *reply;	/* NULL: no answer, or one that is not JSON */
	json_t *status; /* borrowed: the object `ok` in the reply, or NULL */
	/* The result of answers_ask_entry(): NULL if there is no such entry, or with `failure`. */
	struct stream_entry *entry;

	uint64_t took_usec;
	struct asking *asking; /* NULL once the request has ended */
};
/* All zero at the start. It must keep its address while a request is pending. */
struct answers {
	struct machine_answer *items; /* in the order of the requests */
	size_t count, pending;
};
/* One entry of a stream: the last on `subject`, the one at `sequence`, or with both, the first on
 * `subject` from `sequence` on. */
struct entry_query {
	const char *domain; /* NULL: the store */
	const char *stream, *subject;
	uint64_t sequence;
	uint64_t timeout_usec; /* 0: REQUEST_USEC */
};
/* These functions only send. The answers arrive during any blocking call, and await_answers() waits
 * for the last one. */
void answers_ask(struct ployzctl *ctl, struct answers *answers, enum subject_id subject,
		 const char *machine, const void *request, uint64_t timeout_usec);
void answers_ask_each(struct ployzctl *ctl, struct answers *answers, enum subject_id subject,
		      char *const *machines, const void *request, uint64_t timeout_usec);
/* `daemon` is borrowed. This request needs neither an operator nor a store. */
void answers_ask_status(struct ployzctl *ctl, struct answers *answers, const char *machine,
			const char *daemon, uint64_t timeout_usec);
/* For a subject outside subjects.def. */
void answers_ask_json(struct ployzctl *ctl, struct answers *answers, const char *subject,
		      const char *body, uint64_t timeout_usec);
/* For PLOYZ_MANIFESTS, it needs a sequence, and an earlier await_restriction(). The entry may
 * be an outline. */
void answers_ask_entry(struct ployzctl *ctl, struct answers *answers,
		       const struct entry_query *query);
/* Cancels the pending requests, and frees the answers. */
void answers_clear(struct answers *answers);

/* --- await.c */

/* Prints the failure, if it is set, and returns the exit code. `failure` may be NULL. */
int await_report(const struct ployzctl *ctl, const struct failure *failure);

int await_answers(struct ployzctl *ctl, const struct answers *answers);
/* Waits for the answer to a single request, and moves its failure to `failure`. */
int await_only_answer(struct ployzctl *ctl, struct answers *answers, struct failure *failure);
/* Sends the same request to each machine, and waits for all. Each answer has its own failure. */
int await_machines(struct ployzctl *ctl, enum subject_id subject, char *const *machines,
		   const void *request, uint64_t timeout_usec, struct answers *ret);
/* Sends a request to one machine. If `ret` is not NULL, *ret is set to the decoded answer, which
 * the caller owns. */
int await_machine(struct ployzctl *ctl, enum subject_id subject, const char *machine,
		  const void *request, uint64_t timeout_usec, void *ret, struct failure *failure);
/* Like await_machine(), for the session's machine. */
int await_answer(struct ployzctl *ctl, enum subject_id subject, const void *request,
		 uint64_t timeout_usec, void *ret, struct failure *failure);
/* Sets *ret to a new reference to a daemon's status, or to NULL if the daemon gives none. */
int await_status(struct ployzctl *ctl, const char *machine, const char *daemon,
		 uint64_t timeout_usec, json_t **ret);
int await_pause(struct ployzctl *ctl, uint64_t usec);
/* Waits until `holds` returns true, or at most until `end_usec` (CLOCK_BOOTTIME). */
int await_condition(struct ployzctl *ctl, bool (*holds)(const void *userdata), const void *userdata,
		    uint64_t end_usec);

/* Whether the bus keeps the session's key from PLOYZ_MANIFESTS. It asks meshd if need be. */
bool await_restriction(struct ployzctl *ctl);
/* Sets *ret to the entry, which the caller frees with free(), or to NULL if there is none. */
int await_raw_entry(struct ployzctl *ctl, const struct entry_query *query,
		    struct stream_entry **ret, struct failure *failure);
/* Reads the last entry of a subject, or without one the entry at `sequence`, from the store. *ret
 * is the decoded entry, which the caller owns, or NULL if there is none. */
int await_entry(struct ployzctl *ctl, const char *stream, const char *subject, uint64_t sequence,
		const struct codec_schema *schema, void *ret, struct failure *failure);
/* Reads the state of one of the store's streams. The caller clears `ret`. */
int await_stream(struct ployzctl *ctl, const char *stream, uint64_t timeout_usec,
		 struct stream_seen *ret, struct failure *failure);

struct stream_scan {
	const char *domain; /* NULL: the store */
	const char *stream;
	const char *const *filters; /* NULL: all subjects */
	enum stream_from from;
	uint64_t sequence;     /* for STREAM_FROM_SEQUENCE */
	uint64_t timeout_usec; /* 0: the stream's follower decides */
	/* Gets each entry, in order. It runs inside the loop, so it must not block. */
	void (*take)(const struct stream_entry *entry, void *target);
	void *target;

	/* Set by a scan that has reached the end of the stream. */
	uint64_t last;
	int64_t generation;
};
int await_scan(struct ployzctl *ctl, struct stream_scan *scan, struct failure *failure);
/* The same for all releases on one subject, also with a restricted key. */
int await_releases(struct ployzctl *ctl, struct stream_scan *scan, struct failure *failure);
/* The two halves of await_scan(), for scans that run at the same time. `scan` is borrowed. */
struct scanning;
struct scanning *scanning_new(struct ployzctl *ctl, struct stream_scan *scan);
int await_scanning(struct scanning *scanning, struct failure *failure);
void scanning_free(struct scanning *scanning);
DEFINE_CLEANUP(struct scanning, scanning_free);
/* Decodes the entry in an answer to answers_ask_entry(), with the results of await_entry(). */
int await_decode(const struct machine_answer *answer, const struct codec_schema *schema, void *ret,
		 struct failure *failure);
struct record_query {
	const char *domain, *stream;
	const enum subject_id *subjects; /* ends with SUBJECT_COUNT */
	int64_t after;			 /* entries up to this sequence are skipped */
};
/* Appends the last entry of each matching subject to `list`, in stream order. */
int await_records(struct ployzctl *ctl, const struct record_query *query, struct record_list *list,
		  struct failure *failure);
int await_keyring(struct ployzctl *ctl, enum keyring_part part, struct keyring *ret,
		  struct failure *failure);

struct http_call {
	struct http_options options; /* without callbacks */
	bool wants_json;
	/* As in struct http_answer. The caller frees `text` and `json`. */
	int error, status;
	char *text;
	json_t *json; /* with `wants_json`: the body, or NULL if it is not JSON */
	int64_t retry_after_s;
	char body_start[32];
};
/* Sends the requests at the same time, and waits for all. Each has its own result. */
int await_http(struct ployzctl *ctl, struct http_call *calls, size_t count);

/* The last three are for code that has callbacks, because it follows a stream or runs several
 * things in parallel. tests/tree/layers.t lists the files that may use them. */

/* Waits at most `usec` for one event, and handles it. */
int await_turn(struct ployzctl *ctl, uint64_t usec);
/* Gives a second session a loop that takes no signals. A callback of the first session can make
 * short blocking calls in it. Returns 0 or a negative errno. */
int await_side_loop(struct ployzctl *side);
int await_flag(struct ployzctl *ctl, const bool *done);
/* Returns the exit code after a callback or a signal has called session_end(). */
int await_end(struct ployzctl *ctl);
/* The verbs that change something wait for a slow machine, and so does a plan. Those that report
 * stay quick. A time limit below REQUEST_USEC marks an answer that the verb can do without. */
struct deadline answers_deadline(const struct ployzctl *ctl, enum subject_id subject,
				 uint64_t timeout_usec);

/* --- manifests.c: a restricted key gets the entries of PLOYZ_MANIFESTS from meshd */

/* Takes the status of the local meshd, or NULL if it has not answered. */
void manifests_take_status(struct ployzctl *ctl, const json_t *status);
/* `fn` passes its answer to manifests_deliver(), which calls back as stream_at() does. */
void manifests_ask(struct ployzctl *ctl, const struct entry_query *query, bus_answer_fn fn,
		   void *userdata, struct bus_request **ret);
void manifests_deliver(const struct failure *failure, const struct manifest_entry *answer,
		       stream_entry_fn fn, void *userdata);
/* Returns -EACCES with `failure` if the release, which may be NULL, is an outline. */
int manifests_check_whole(const struct ployzctl *ctl, const struct release *release,
			  struct failure *failure);

#endif
