/* Compares the features that something needs with those that the machines support. */
#ifndef PLOYZ_MODEL_SUPPORT_H
#define PLOYZ_MODEL_SUPPORT_H

#include "lib/codec/codec.h"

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
