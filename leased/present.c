/* Lists the namespaces that a check must read, so that removed ones cost it nothing. The heads are
 * followed from the first check on, so only on the machines on which checks run. */
#include "leased/leased.h"
#include "lib/bus/head-decode.h"

struct present {
	struct bus *bus;
	struct stream_follow *follow;
	struct map namespaces, removed; /* two sets of the names that have a head */
	uint64_t last;			/* sequence of the last head */
	char **with_secrets;		/* a namespace can have them before its first deploy */
	struct bus_request *info;
};

static void on_head(const struct stream_entry *entry, void *userdata)
{
	struct present *present = userdata;
	_cleanup_(head_freep) struct head *head = NULL;
	_cleanup_free_ char *ns = NULL;
	const bool removed =
		head_decode(entry->subject, entry->data, entry->size, &head, NULL) == 0 &&
		head->revision && head_is_empty(head) && !head->open && !head->down &&
		!head->n_grants;

	present->last = entry->sequence;
	if (!subject_match(SUBJECT_NAMESPACE, entry->subject, &ns, NULL))
		return;
	map_remove(removed ? &present->namespaces : &present->removed, ns);
	map_put(removed ? &present->removed : &present->namespaces, ns, present);
}

/* After a failure, the follower's next check asks again. */
static void on_secrets(const struct failure *failure, const json_t *info, void *userdata)
{
	json_t *counts = json_object_get(json_object_get(info, "state"), "subjects");
	struct present *present = userdata;
	const char *subject = NULL;
	const json_t *count = NULL;

	present->info = NULL;
	if (failure)
		return;
	strv_free(present->with_secrets);
	present->with_secrets = xcalloc(1, sizeof(char *));
	json_object_foreach (counts, subject, count) {
		_cleanup_free_ char *ns = NULL;

		if (subject_match(SUBJECT_SECRET, subject_from_store(subject), &ns, NULL) &&
		    !map_get(&present->removed, ns))
			strv_push_unique(&present->with_secrets, steal(ns));
	}
}

static void on_reached(_unused_ uint64_t sequence, void *userdata)
{
	struct present *present = userdata;

	if (!present->info && present->removed.count)
		stream_info_subjects(present->bus, STORE_DOMAIN, STREAM_SECRETS, 0, CAS_STORE_USEC,
				     on_secrets, present, &present->info);
}

static void on_restart(void *userdata)
{
	struct present *present = userdata;

	map_clear(&present->namespaces, NULL);
	map_clear(&present->removed, NULL);
	strv_free(steal(present->with_secrets));
	present->last = 0;
}

struct present *present_new(struct bus *bus)
{
	static const struct stream_follow_ops ops = {
		.entry = on_head, .live = on_reached, .reached = on_reached, .restart = on_restart
	};
	_cleanup_free_ char *heads = subject_filter(SUBJECT_NAMESPACE);
	const struct stream_follow_options options = {
		.domain = STORE_DOMAIN,
		.stream = STREAM_INTENT,
		.filters = (const char *const[]){ heads, NULL },
		.from = STREAM_FROM_LAST_PER_SUBJECT,
	};
	struct present *present = xcalloc(1, sizeof(*present));

	present->bus = bus;
	present->follow = stream_follow_new(bus, &options, &ops, present);
	return present;
}

/* A follower reads the last entry of each of its filters once more, so a filter for each namespace
 * pays only if most namespaces are removed. */
json_t *present_status(struct present *present)
{
	json_t *names = NULL;

	if (!present || !stream_follow_is_live(present->follow) ||
	    present->removed.count <= present->namespaces.count)
		return NULL;
	if (!present->with_secrets) {
		on_reached(0, present);
		return NULL;
	}
	names = json_array();
	for (struct map_item *i = NULL; (i = map_next(&present->namespaces, i));)
		json_array_append_new(names, json_string(i->key));
	for (char **ns = present->with_secrets; *ns; ns++)
		if (!map_get(&present->namespaces, *ns) && !map_get(&present->removed, *ns))
			json_array_append_new(names, json_string(*ns));
	return json_pack("{s:I, s:o}", "sequence", (json_int_t)present->last, "namespaces", names);
}

void present_free(struct present *present)
{
	if (!present)
		return;
	bus_request_cancel(present->info);
	stream_follow_free(present->follow);
	on_restart(present);
	free(present);
}
