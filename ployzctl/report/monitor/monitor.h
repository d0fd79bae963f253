/* The verbs `top`, `metrics`, `image ls` and `image prune`: what the cluster uses of its machines.
 *
 * It may use syntax/, core/, diagnosis/, deploy/, inspect/, web/ and lib/. */
#ifndef PLOYZ_PLOYZCTL_MONITOR_H
#define PLOYZ_PLOYZCTL_MONITOR_H

#include "ployzctl/client/deploy/deploy.h"
#include "ployzctl/core/core.h"

/* --- usage.c: both return 0, or an exit code after printing an error */

/* Prints each failure. A refusal of the operator is the same everywhere, and is printed once. */
int usage_report(const struct answers *answers);
/* Reads the namespaces of the session's operator, from the local mirror if `mirror` is set. */
int usage_scope(struct ployzctl *ctl, bool mirror, struct usage_request *ret);

/* --- top-routes.c */

/* All zero at the start. It borrows the snapshot and the list of namespaces. */
struct top_routes {
	struct top_route {
		const char *ns;
		const struct head_route *route;
		struct route_figures *figures; /* NULL: unknown */
	} *items;
	size_t count;
	char **namespaces;
	struct answers answers;
	struct problem_list notes; /* one for each route that is not measured */
};
void top_routes_find(struct top_routes *routes, const struct snapshot *snapshot, char **namespaces);
/* The first only sends. The second updates the figures, and returns 0 or -EINTR. */
void top_routes_ask(struct ployzctl *ctl, struct top_routes *routes, char *const *machines);
int top_routes_await(struct ployzctl *ctl, struct top_routes *routes);
void top_routes_json(const struct top_routes *routes);
/* Prints at most `limit` routes, and returns their number plus that of the notes. */
size_t top_routes_print(const struct top_routes *routes, size_t limit);
void top_routes_clear(struct top_routes *routes);

/* --- top.c */

extern const struct verb_options options_top;
int verb_top(struct ployzctl *ctl, const struct command *command);

/* --- exposition.c (pure) */

struct scrape {
	json_t *status; /* the output of `status --json` */
	struct usage_request scope;
	struct answers usage, traffic, certificates;
};
/* Returns the metrics in Prometheus's text format. The caller owns the result. */
char *exposition_text(const struct scrape *scrape);

/* --- exporter.c */

/* Serves GET /metrics with the output of `argv` until SIGINT or SIGTERM, and returns the exit code.
 * No session may be open. */
int exporter_run(struct ployzctl *ctl, const char *listen_at, char *const *argv);

/* --- metrics.c */

extern const struct verb_options options_metrics;
int verb_metrics(struct ployzctl *ctl, const struct command *command);

/* --- needs.c: the images that revisions need */

struct needs {
	int64_t keep;		    /* number of revisions of each namespace */
	uint64_t sequence;	    /* of the last head that was read */
	struct map committed;	    /* the set of the image ids in all retained heads */
	struct image_needs *answer; /* of placerd */
};
enum image_state { IMAGE_NEEDED, IMAGE_FOREIGN, IMAGE_USED, IMAGE_NEW, IMAGE_UNUSED };
/* Asks placerd, unless no namespace has changed since. Returns 0, or an exit code after printing an
 * error. */
int needs_update(struct ployzctl *ctl, struct needs *needs);
/* Returns each NS@REVISION that needs the image. The caller owns the list. */
char **needs_revisions(const struct needs *needs, const struct stored_image *image);
enum image_state needs_state(const struct needs *needs, const struct stored_image *image);
void needs_clear(struct needs *needs);

/* --- images.c */

int verb_image_ls(struct ployzctl *ctl, const struct command *command);
extern const struct verb_options options_image_prune;
int verb_image_prune(struct ployzctl *ctl, const struct command *command);

#endif
