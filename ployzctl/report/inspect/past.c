/* Reads the earlier entries of all namespaces, and finds the instances that were replaced. */
#include "ployzctl/report/inspect/past.h"

struct reading {
	past_fn fn;
	void *userdata;
	uint64_t sequence;
	int code;
};

static void take_head(const struct stream_entry *entry, void *userdata)
{
	struct reading *reading = userdata;
	_cleanup_(strv_freep) char **errors = NULL;
	_cleanup_(head_freep) struct head *head = snapshot_decode(&head_schema, entry, &errors);

	reading->sequence = entry->sequence;
	if (head)
		reading->fn(head, reading->userdata);
	else if (!reading->code)
		reading->code = session_refuse(
			FAILURE_REFUSED, "repeat the command with a newer version of ployzctl",
			"%s", errors[0]);
}

int past_read(struct ployzctl *ctl, uint64_t *sequence, past_fn fn, void *userdata)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct reading reading = { .fn = fn, .userdata = userdata, .sequence = *sequence };
	_cleanup_free_ char *filter = subject_filter(SUBJECT_NAMESPACE);
	const char *const filters[] = { filter, NULL };
	struct stream_scan scan = {
		.stream = STREAM_INTENT,
		.filters = filters,
		.from = *sequence ? STREAM_FROM_SEQUENCE : STREAM_FROM_ALL,
		.sequence = *sequence ? *sequence + 1 : 0,
		.take = take_head,
		.target = &reading,
	};
	const int r = await_scan(ctl, &scan, &failure);

	*sequence = reading.sequence;
	return r < 0 ? await_report(ctl, &failure) : reading.code;
}

/* The removal of a namespace deletes its output. */
static void forget_namespace(struct replaced *replaced, const char *ns)
{
	_cleanup_free_ char *prefix = xasprintf("%s/", ns);

	for (struct map_item *i = NULL; (i = map_next(&replaced->services, i));)
		if (str_starts(i->key, prefix))
			strv_free(map_remove(&replaced->services, i->key));
}

void past_note_replaced(const struct head *head, void *userdata)
{
	struct replaced *replaced = userdata;
	_cleanup_(head_freep) struct head *before =
		map_put(&replaced->heads, head->ns, codec_copy(&head_schema, head));

	for (size_t i = 0; before && i < before->n_services; i++) {
		const struct head_service *service = &before->services[i];
		_cleanup_free_ char *key = xasprintf("%s/%s", head->ns, service->name);
		char **ids = head_service_gone(service, head_service(head, service->name));

		if (ids)
			strv_free(map_put(&replaced->services, key, ids));
	}
	/* The first entry names those whose own entries the log has dropped. */
	for (size_t i = 0; !before && i < head->n_services; i++) {
		_cleanup_free_ char *key = xasprintf("%s/%s", head->ns, head->services[i].name);

		if (head->services[i].replaced)
			map_put(&replaced->services, key, strv_copy(head->services[i].replaced));
	}
	if (before && !head->n_services)
		forget_namespace(replaced, head->ns);
}

char **past_replaced(const struct replaced *replaced, const char *ns, const char *service)
{
	_cleanup_free_ char *key = xasprintf("%s/%s", ns, service ? service : "");
	char **ids = NULL;

	for (struct map_item *i = NULL; (i = map_next(&replaced->services, i));)
		if (service ? streq(i->key, key) : str_starts(i->key, key))
			for (char **id = i->value; *id; id++)
				strv_push(&ids, xstrdup(*id));
	return ids;
}

void past_clear(struct replaced *replaced)
{
	for (struct map_item *i = NULL; (i = map_next(&replaced->heads, i));)
		head_free(i->value);
	for (struct map_item *i = NULL; (i = map_next(&replaced->services, i));)
		strv_free(i->value);
	map_clear(&replaced->heads, NULL);
	map_clear(&replaced->services, NULL);
}
