/* Compares the features that something needs with those that the machines support. */
#ifndef PLOYZ_MODEL_SUPPORT_H
#define PLOYZ_MODEL_SUPPORT_H

#include "lib/codec/codec.h"

enum support_verdict {
	SUPPORT_ALL,
	SUPPORT_UNKNOWN, /* the known machines have the feature, and another one is not known */
	SUPPORT_LACKING, /* a machine lacks it, or no machine is known */
};
struct support_tally {
	enum feature feature;
	size_t having, lacking, unknown; /* machines */
};
/* Counts one machine. `known`: it has facts or has answered, and `features` is its list. */
void support_count(struct support_tally *tally, bool known, char *const *features);
/* Decides whether all machines have the feature. A write that an older machine would refuse, and
 * the advice to make one, need SUPPORT_ALL. A check or a plan also accepts SUPPORT_UNKNOWN, because
 * a silent machine must neither hide a problem nor change a plan. */
enum support_verdict support_judge(const struct support_tally *tally);

/* The same for one machine: whether its list, or a daemon's answer to `status`, has the feature.
 * Both may be NULL. */
bool support_has(char *const *features, enum feature feature);
bool support_status_has(const json_t *status, enum feature feature);

/* One report of a machine's features. A machine may have several, such as one for each daemon. */
struct support_report {
	char *machine;
	char **features;
	bool live; /* the machine answered; otherwise the features are those that it recorded */
};
struct support {
	struct support_report *reports;
	size_t n_reports;
};

/* Adds a report; the arguments are copied. */
void support_add(struct support *support, const char *machine, char *const *features, bool live);
/* Adds the features in a daemon's answer to `status`, or `recorded` if `status` is NULL. */
void support_add_status(struct support *support, const char *machine, const json_t *status,
			char *const *recorded);
void support_clear(struct support *support);

/* Checks that every report has every feature in `needs`, which maps the name of a feature to what
 * needs it. Returns 0, or a negative errno and sets `failure`. Its message is a reason that names
 * the machines, to follow `cannot VERB OBJECT: `. */
int support_check(const struct support *support, const struct pairs *needs,
		  struct failure *failure);

#endif
