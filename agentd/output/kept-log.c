/* Kept log (pure): describes the output of one container, and decides which output is deleted. */
#include "agentd/output/kept.h"

static const char *const kind_names[] = {
	"live", "replaced", "failed", "aborted", "command", NULL
};
static const char *const loss_names[] = { "none",    "evicted",	  "rotated", "maybe_rotated",
					  "unread",  "unwritten", "removed", "damaged",
					  "untimed", NULL };

static const struct codec_field kept_segment_fields[] = {
	FIELD(struct kept_segment, number, CODEC_INT),
	FIELD(struct kept_segment, bytes, CODEC_INT, .max = INT32_MAX),
	FIELD(struct kept_segment, lines, CODEC_INT, .max = INT32_MAX),
	FIELD(struct kept_segment, last_usec, CODEC_INT),
	FIELD_END,
};
static const struct codec_schema kept_segment_schema = SCHEMA(kept_segment);

static const struct codec_field kept_log_fields[] = {
	FIELD_KEY(struct kept_log, ns, "namespace", CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct kept_log, service, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct kept_log, instance, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct kept_log, deploy, CODEC_STRING),
	FIELD(struct kept_log, slot, CODEC_INT, .min = INSTANCE_RUN_SLOT, .max = INT64_MAX),
	FIELD(struct kept_log, epoch, CODEC_INT),
	FIELD(struct kept_log, container, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct kept_log, directory, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct kept_log, kind, CODEC_ENUM, .names = kind_names),
	FIELD(struct kept_log, untimed, CODEC_BOOL),
	FIELD(struct kept_log, limit, CODEC_INT),
	FIELD(struct kept_log, first_usec, CODEC_INT),
	FIELD(struct kept_log, saved_usec, CODEC_INT),
	FIELD_LIST(struct kept_log, segments, n_segments, CODEC_LIST, &kept_segment_schema),
	FIELD(struct kept_log, loss, CODEC_ENUM, .names = loss_names),
	FIELD(struct kept_log, lost_from_usec, CODEC_INT),
	FIELD(struct kept_log, lost_until_usec, CODEC_INT),
	FIELD(struct kept_log, torn_from_usec, CODEC_INT, .flags = CODEC_OMIT),
	FIELD(struct kept_log, torn_until_usec, CODEC_INT, .flags = CODEC_OMIT),
	FIELD_END,
};
const struct codec_schema kept_log_schema = SCHEMA(kept_log);

struct kept_log *kept_log_new(const struct instance *of, const char *container,
			      const struct service *service)
{
	_cleanup_free_ char *id = id_new();
	struct kept_log *log = codec_new(&kept_log_schema);

	log->ns = xstrdup(of->ns);
	log->service = xstrdup(of->service);
	log->instance = xstrdup(of->id);
	log->deploy = xstrdup(of->deploy);
	log->slot = of->slot;
	log->epoch = of->epoch;
	log->container = xstrdup(container);
	log->directory = xasprintf("%s.%s.%s", of->ns, of->service, id);
	log->limit = service ? (int64_t)service->resources.log : RESOURCES_LOG;
	return log;
}

void kept_log_lose(struct kept_log *log, enum loss loss, int64_t until_usec)
{
	if (log->loss == LOSS_NONE)
		log->lost_from_usec = log->first_usec;
	log->loss = loss;
	log->lost_until_usec = MAX2(log->lost_until_usec, until_usec);
}

char *kept_log_loss(const struct kept_log *log, const char *machine)
{
	static const char *const reasons[] = {
		[LOSS_EVICTED] = "older lines were deleted to stay within the budget for logs",
		[LOSS_ROTATED] = "the engine has rotated a log; raise `resources.log` to keep more",
		[LOSS_MAYBE_ROTATED] =
			"the engine may have rotated a log; raise `resources.log` to keep more",
		[LOSS_UNREAD] = "the engine did not deliver a whole log in time before its "
				"container was removed",
		[LOSS_UNWRITTEN] = "the disk was full or not writable when a container was removed",
		[LOSS_REMOVED] = "a container was removed before its output could be saved",
		[LOSS_DAMAGED] = "a saved file is missing or damaged",
		[LOSS_UNTIMED] = "an earlier version has kept only the last lines; read them with "
				 "--previous or --deploy",
	};
	_cleanup_free_ char *until = time_format((uint64_t)log->lost_until_usec);

	return xasprintf("the complete record of %s/%s on machine %s begins at %s: %s", log->ns,
			 log->service, machine, until, reasons[log->loss]);
}

bool kept_log_is_selected(const struct kept_log *log, const struct agent_logs *request)
{
	if (!streq(log->ns, request->ns) ||
	    (request->service && !streq(log->service, request->service)) ||
	    (request->instance && !streq(log->instance, request->instance)))
		return false;
	if (request->replaced)
		return log->kind != KEPT_LIVE && strv_contains(request->replaced, log->instance);
	if (request->deploy)
		return (log->kind == KEPT_FAILED || log->kind == KEPT_ABORTED) &&
		       streq(log->deploy, request->deploy);
	if (log->kind == KEPT_ABORTED || log->kind == KEPT_COMMAND)
		return request->history == LOG_HISTORY_ALL;
	return log->kind == KEPT_LIVE || request->history != LOG_HISTORY_NONE;
}

/* --- budgets */

bool kept_log_is_marker(const struct kept_log *log)
{
	return !log->n_segments && log->loss == LOSS_EVICTED;
}

struct share {
	uint64_t bytes;
	struct kept_log *oldest;
};

static bool is_evicted_before(const struct kept_log *a, const struct kept_log *b)
{
	if (kept_log_is_marker(a) != kept_log_is_marker(b))
		return kept_log_is_marker(b);
	return a->saved_usec < b->saved_usec;
}

/* Finds the largest service of `ns`, or the largest namespace if that is NULL. Returns the size of
 * all of them. */
static uint64_t find_largest(const struct map *logs, const char *ns, struct share *ret)
{
	struct map shares = MAP_INIT;
	uint64_t total = 0;

	*ret = (struct share){ 0, NULL };
	for (struct map_item *i = NULL; (i = map_next(logs, i));) {
		struct kept_log *log = i->value;
		const char *key = ns ? log->service : log->ns;
		struct share *share = NULL;
		uint64_t bytes = KEPT_OVERHEAD_BYTES;

		if (log->kind == KEPT_LIVE || (ns && !streq(log->ns, ns)))
			continue;
		share = map_get(&shares, key);
		if (!share) {
			share = xcalloc(1, sizeof(*share));
			map_put(&shares, key, share);
		}
		for (size_t j = 0; j < log->n_segments; j++)
			bytes += (uint64_t)log->segments[j].bytes;
		share->bytes += bytes;
		total += bytes;
		if (!share->oldest || is_evicted_before(log, share->oldest))
			share->oldest = log;
		if (share->bytes > ret->bytes)
			*ret = *share;
	}
	map_clear(&shares, free);
	return total;
}

struct kept_log *kept_log_victim(const struct map *logs, const struct kept_budget *budget)
{
	struct share largest;
	const uint64_t total = find_largest(logs, NULL, &largest);

	if (!largest.oldest ||
	    (total <= budget->machine_bytes && largest.bytes <= budget->namespace_bytes))
		return NULL;
	find_largest(logs, largest.oldest->ns, &largest);
	return largest.oldest;
}
