/* Reads the earlier entries of all namespaces, and finds the instances that were replaced. */
#include "ployzctl/inspect/past.h"

struct reading {
	past_fn fn;
	void *userdata;
	uint64_t sequence;
	bool done;
	int code;
};

static void on_entry(const struct stream_entry *entry, void *userdata)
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

static void on_live(_unused_ uint64_t sequence, void *userdata)
{
	((struct reading *)userdata)->done = true;
}

static void on_lost(const struct failure *why, void *userdata)
{
	struct reading *reading = userdata;

	reading->code = session_report(why);
	reading->done = true;
}

int past_read(struct ployzctl *ctl, uint64_t *sequence, past_fn fn, void *userdata)
{
	static const struct stream_follow_ops ops = { .entry = on_entry,
						      .live = on_live,
						      .lost = on_lost };
	struct reading reading = { .fn = fn, .userdata = userdata, .sequence = *sequence };
	_cleanup_free_ char *filter = subject_filter(SUBJECT_NAMESPACE);
	const char *const filters[] = { filter, NULL };
	const struct stream_follow_options options = {
		.domain = STORE_DOMAIN,
		.stream = STREAM_INTENT,
		.filters = filters,
		.from = *sequence ? STREAM_FROM_SEQUENCE : STREAM_FROM_ALL,
		.sequence = *sequence ? *sequence + 1 : 0,
		.once = true,
	};
	_cleanup_(stream_follow_freep) struct stream_follow *follow =
		stream_follow_new(ctl->bus, &options, &ops, &reading);
	int code = await_flag(ctl, &reading.done);

	*sequence = reading.sequence;
	return code ? code : reading.code;
}

void past_note_replaced(const struct head *head, void *userdata)
{
	struct replaced *replaced = userdata;
	_cleanup_(head_freep) struct head *before =
		map_put(&replaced->heads, head->ns, codec_copy(&head_schema, head));

	for (size_t i = 0; before && i < before->n_services; i++) {
		const struct head_service *service = &before->services[i];
		_cleanup_free_ char *key = xasprintf("%s/%s", head->ns, service->name);
		char **ids = NULL;

		for (size_t j = 0; j < service->n_slots; j++)
			if (!head_instance(head, service->slots[j].instance, NULL))
				strv_push(&ids, xstrdup(service->slots[j].instance));
		if (ids)
			strv_free(map_put(&replaced->services, key, ids));
	}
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
