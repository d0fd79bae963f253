/* The parts of `ployzctl logs`. */
#ifndef PLOYZ_PLOYZCTL_LOGS_H
#define PLOYZ_PLOYZCTL_LOGS_H

#include "ployzctl/report/inspect/inspect.h"

struct logs_options {
	bool follow, timestamps, raw, previous, gateway;
	char *since, *until;
	char **grep;
	char *tail;
	char *deploy;
};
/* One requested service or namespace. */
struct logs_output {
	struct target target; /* borrowed */
	const char *deploy;   /* failed deploy (borrowed), or NULL */
	char **replaced;      /* with --previous: the instances */
	int64_t removal;      /* agent_logs_removal() of the namespace */
	int64_t instances;    /* number of instances that the machines have reported */
	bool printed;	      /* at least one line */
};
struct logs_query {
	struct ployzctl *ctl;
	struct logs_options options;
	uint64_t since_usec, until_usec; /* CLOCK_REALTIME, inclusive */
	int64_t tail;			 /* -1: all lines */
	struct snapshot *snapshot;
	struct logs_output *outputs;
	size_t n_outputs;
	bool namespaces; /* the targets span namespaces, so each line names its namespace */
	bool printed;	 /* at least one line */
	size_t width;	 /* of the longest line prefix so far */
	bool colours;
};

/* A search includes the containers of failed deploys. */
static inline bool logs_is_search(const struct logs_options *options)
{
	return options->since || options->until || options->grep;
}

/* --- logs-print.c */
void logs_print(struct logs_query *query, const struct progress *line);

/* --- logs-feed.c, which also serves the page of `ployzctl ui` */

enum logs_notice {
	LOGS_OPENED,	/* the machine has opened the stream */
	LOGS_REACHABLE, /* it answers again after a failure */
	LOGS_RESUMED,	/* it has lost the stream, which continues after its last line */
	LOGS_GAP,	/* the text states which lines are missing */
};
/* No function may free the feed. */
struct logs_reader {
	void (*line)(const struct progress *line, void *userdata);
	void (*notice)(enum logs_notice notice, const char *machine, const char *text,
		       void *userdata);
	void (*failure)(const struct failure *failure, void *userdata);
	/* Called after each batch of lines, unless it is NULL. */
	bool (*wants_more)(bool ended, void *userdata);
};
struct logs_feed;
/* Borrows the query and the reader. */
struct logs_feed *logs_feed_new(struct logs_query *query, char *const *machines,
				const struct logs_reader *reader, void *userdata);
/* Also asks the machines to stop their streams. */
void logs_feed_free(struct logs_feed *feed);

/* --- logs-containers.c and logs-gateway.c: both print the outputs, and return the exit code */
int logs_containers(struct logs_query *query);
int logs_gateway(struct logs_query *query);

#endif
