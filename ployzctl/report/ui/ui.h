/* `ployzctl ui`: serves the read-only page in page/, and sends each open page one stream of events.
 *
 * An event is a line of JSON with a `type`; page/store.js describes them. The log is followed for
 * as long as a page is open. Everything else is a topic, which is gathered only while a page
 * watches it.
 *
 * It may use syntax/, core/, workload/, diagnosis/, deploy/, copies/, setup/, inspect/, web/ and
 * lib/. */
#ifndef PLOYZ_PLOYZCTL_UI_H
#define PLOYZ_PLOYZCTL_UI_H

#include <sys/queue.h>

#include "ployzctl/report/inspect/inspect.h"
#include "ployzctl/report/web/web.h"

struct page;

/* --- assets.c */

struct asset {
	const char *name, *text;
};
/* Returns the file of the page that has this path, or NULL. */
const struct asset *assets_find(const char *path);
const char *assets_type(const struct asset *asset);

/* --- feed.c: follows the store, and sends its entries to a page */

enum feed_kind { FEED_INTENT, FEED_FACTS, FEED_DEPLOYS };
struct feed;
/* `ns` is needed for FEED_DEPLOYS, which has no mirror. */
struct feed *feed_new(struct page *page, enum feed_kind kind, const char *ns, bool mirror);
void feed_free(struct feed *feed);

/* --- tail.c: sends the output of containers to a page */

struct tail;
/* Whether the words are those of logs/NS[/SERVICE[/SLOT]], or of output/NS/DEPLOY. */
bool tail_has_key(char *const *words);
struct tail *tail_new(struct page *page, char *const *words);
void tail_free(struct tail *tail);

/* --- topics.c */

struct topic {
	const char *name;
	size_t min, max; /* number of arguments, which are names or numbers */
	/* Sets *ret to a new reference. Returns like await_answer(). */
	int (*gather)(struct ployzctl *ctl, char *const *arguments, json_t **ret,
		      struct failure *failure);
	uint64_t interval_usec; /* between two results; 0: it is not polled */
	bool follows_log;	/* it is gathered again after a change of intent */
};
const struct topic *topics_find(const char *name);

/* --- summary.c */

/* The topic `status`: the problems of `ployzctl doctor`, and what the log does not show. */
int summary_gather(struct ployzctl *ctl, char *const *arguments, json_t **ret,
		   struct failure *failure);

/* --- pages.c */

struct watch {
	char *key; /* the words, joined by slashes */
	char **words;
	const struct topic *topic; /* NULL for a feed or a tail */
	struct feed *feed;
	struct tail *tail;
	uint64_t due_usec; /* CLOCK_BOOTTIME; UINT64_MAX: not due */
};
struct page {
	LIST_ENTRY(page) entry;
	struct ployzctl *ctl;
	struct web_request *request;
	char *id;
	struct feed *intent, *facts;
	bool mirror; /* these two follow the local mirrors */
	struct bus_subscription *reach;
	struct timer *beat;
	char **machines;     /* the members that take part, as the page has got them */
	struct map removals; /* namespace → int64_t: agent_logs_removal() of its head */
	struct watch *watches;
	size_t n_watches;
};
LIST_HEAD(pages, page);

/* Answers the request with the stream of a new page, which ends with that request. The first event
 * has `settings`. */
void pages_open(struct pages *pages, struct ployzctl *ctl, json_t *settings,
		struct web_request *request);
/* Ends every stream at once. */
void pages_close(struct pages *pages);
struct page *pages_find(const struct pages *pages, const char *id);
/* Replaces what the page watches. Returns false, and changes nothing, if a key is not valid. */
bool page_watch(struct page *page, char *const *keys);
/* A web_work_fn for a struct pages: gathers the topic that has been due for the longest time. */
int pages_gather(void *userdata, uint64_t *ret_usec);

/* --- page-events.c */

/* Consumes the reference to `event`. */
void page_send(struct page *page, json_t *event);
/* Makes the topics that follow the log due. */
void page_changed(struct page *page);

/* --- uplink.c */

struct uplink {
	struct ployzctl *ctl;
	struct pages *pages;
	char *loss;	/* names the lost machine; NULL while the session has a bus */
	bool is_wanted; /* a page has asked for a stream since the loss or the last attempt */
	bool is_connected, is_reported, has_ended_session;
	/* The bus of the same machine has accepted a new connection, and no probe has had an answer
	 * since. A further timeout then shows only that meshd hangs, which the page reports. */
	bool has_hung_daemon;
	unsigned misses;
	uint64_t next_attempt_usec; /* CLOCK_BOOTTIME */
	struct timer *timer;
	struct bus_request *probe;
};
/* The loss of the machine ends the session. */
void uplink_start(struct uplink *uplink, struct ployzctl *ctl, struct pages *pages);
/* Whether the loss of the machine has ended the session. If so, the session continues without its
 * bus and its pages. */
bool uplink_survives_end(struct uplink *uplink);
/* Makes an attempt if one is wanted and due. It blocks while ssh connects. */
void uplink_reconnect(struct uplink *uplink);
void uplink_clear(struct uplink *uplink);

/* --- lab-gateway.c: the int functions return 0 or a negative errno */

struct lab_port {
	struct ployzctl *ctl;
	bool is_tls;
	uint16_t number; /* on 127.0.0.1; 0: it is closed */
	int listener;
	sd_event_source *source;
	LIST_HEAD(, visit) visits;
};
/* Call it before the session enters the machine's network. */
int lab_port_open(struct lab_port *port, bool is_tls);
int lab_port_serve(struct lab_port *port, struct ployzctl *ctl);
void lab_port_end_visits(struct lab_port *port);
void lab_port_close(struct lab_port *port);

/* --- ui.c */

extern const struct verb_options options_ui;
int verb_ui(struct ployzctl *ctl, const struct command *command);

#endif
