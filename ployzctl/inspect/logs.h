/* The parts of `ployzctl logs`. */
#ifndef PLOYZ_PLOYZCTL_LOGS_H
#define PLOYZ_PLOYZCTL_LOGS_H

#include "ployzctl/inspect/inspect.h"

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

/* --- logs-feed.c and logs-gateway.c: both print the outputs, and return the exit code */
int logs_feed(struct logs_query *query);
int logs_gateway(struct logs_query *query);

#endif
