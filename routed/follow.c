/* Follow: updates the table from the store and from the reachability reports of meshd. */
#include "routed/routed.h"

static void on_entry(const char *subject, uint64_t sequence, const char *data, size_t size,
		     void *userdata)
{
	struct routed *routed = userdata;
	_cleanup_free_ char *foreign = NULL;

	routed->partial = true;
	if (view_take(&routed->view, subject, sequence, data, size) == -EBADMSG)
		log_warning("cannot decode %s; serving its last good entry",
			    (const char *)map_get(&routed->view.errors, subject));
	foreign = view_foreign(&routed->view, subject);
	if (foreign)
		log_warning("%s; the instance receives no requests", foreign);
}

static void on_settled(const struct watermark *applied, void *userdata)
{
	struct routed *routed = userdata;
	const struct watermark awaited = view_awaited(&routed->view);

	projection_expect(routed->projection, &awaited);
	routed->partial = false;
	view_settle(&routed->view, applied, routed->last_good);
	/* The view now contains all last good entries, so the saved copy is no longer needed. */
	json_decref(steal(routed->last_good));
	sync_table(routed, applied);
}

static void on_checked(void *userdata)
{
	const struct routed *routed = userdata;

	observer_poll(routed->observer);
}

static void on_observed(void *userdata)
{
	sync_observed(userdata);
}

static const struct projection_ops ops = { .entry = on_entry,
					   .settled = on_settled,
					   .checked = on_checked };

int routed_follow(struct routed *routed)
{
	_cleanup_free_ char *heads = subject_filter(SUBJECT_NAMESPACE);
	_cleanup_free_ char *claims = subject_filter(SUBJECT_ROUTE);
	_cleanup_free_ char *members = subject_filter(SUBJECT_MEMBER);
	_cleanup_free_ char *pauses = subject_filter(SUBJECT_PAUSE);
	_cleanup_free_ char *regions = subject_filter(SUBJECT_REGION);
	_cleanup_free_ char *trust = subject_filter(SUBJECT_TRUST);
	_cleanup_free_ char *facts = subject_filter(SUBJECT_INSTANCES);
	const struct projection_options options = {
		.machine = routed->config->daemon.machine,
		.intent = (const char *const[]){ heads, claims, members, pauses, regions, trust,
						 NULL },
		.facts = (const char *const[]){ facts, NULL },
		.served = routed->table->watermark,
		.seen = routed->table->seen,
	};

	int r;

	routed->projection = projection_new(routed->bus, &options, &ops, routed);
	r = observer_new(routed->bus, routed->config->daemon.machine, routed->projection,
			 on_observed, routed, &routed->observer);
	return r < 0 ? log_errno(LOG_ERR, r, "cannot subscribe to reachability reports") : 0;
}
