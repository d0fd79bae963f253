/* Filter view (pure): extracts all machines' containers and their services' access rules from the
 * store's entries. */
#include "agentd/network/network.h"
#include "lib/bus/head-decode.h"
#include "lib/model/rules/safeguards.h"

#define LONG_LIST 8 /* instances */

static void entry_free(void *p)
{
	struct filter_entry *entry = p;

	if (!entry)
		return;
	for (size_t i = 0; i < entry->n_items; i++) {
		free(entry->items[i].service);
		free(entry->items[i].address);
		strv_free(entry->items[i].reach.namespaces);
	}
	free(entry->items);
	free(entry->listens);
	instances_free(entry->facts);
	free(entry->ns);
	free(entry->machine);
	strv_free(entry->sources);
	free(entry);
}

static struct filter_entry *entry_of_head(const struct head *head)
{
	struct filter_entry *entry = xcalloc(1, sizeof(*entry));

	entry->ns = xstrdup(head->ns);
	entry->sources = head_sources(head);
	entry->tls = head_has_tls(head);
	entry->internal = safeguards_is_internal(head);
	for (size_t i = 0; i < head->n_routes; i++)
		entry->http |= head->routes[i].host != NULL;
	for (size_t i = 0; i < head->n_routes; i++)
		if (head->routes[i].listen > 0 && head->routes[i].listen <= UINT16_MAX)
			*array_add(entry->listens, entry->n_listens) = head->routes[i].listen;
	for (size_t i = 0; i < head->n_services; i++) {
		struct filter_seen *item = array_add(entry->items, entry->n_items);

		item->service = xstrdup(head->services[i].name);
		reach_copy(&item->reach, &head->services[i].reachable_from);
	}
	return entry;
}

static struct filter_entry *entry_of_instances(const struct instances *instances)
{
	struct filter_entry *entry = xcalloc(1, sizeof(*entry));

	entry->ns = xstrdup(instances->ns);
	entry->machine = xstrdup(instances->machine);
	for (size_t i = 0; i < instances->n_instances; i++) {
		const struct instance *instance = &instances->instances[i];
		struct filter_seen *item;

		if (instance->state == INSTANCE_GONE || !instance_address_valid(instance->address))
			continue;
		item = array_add(entry->items, entry->n_items);
		item->service = xstrdup(instance->service);
		item->address = xstrdup(instance->address);
		entry->internal |= instance->internal;
	}
	return entry;
}

static void drop_member(void *p)
{
	member_free(p);
}

static void *decode(const struct codec_schema *schema, const char *data, size_t size)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	void *object = NULL;

	codec_parse(schema, data, size, CODEC_LENIENT, &object, &failure);
	return object;
}

static int take_member(struct filter_view *view, const char *data, size_t size)
{
	struct member *member = decode(&member_schema, data, size);

	if (!member)
		return -EBADMSG;
	member_free(map_put(&view->members, member->id, member));
	return 0;
}

static struct filter_entry *decode_head(const char *subject, const char *data, size_t size)
{
	_cleanup_(head_freep) struct head *head = NULL;

	return head_decode(subject, data, size, &head, NULL) < 0 ? NULL : entry_of_head(head);
}

static struct filter_entry *decode_facts(const struct filter_entry *before, const char *data,
					 size_t size)
{
	_cleanup_(instances_freep) struct instances *facts = NULL;
	struct filter_entry *entry;

	if (instances_parse(data, size, before ? before->facts : NULL, &facts, NULL) < 0)
		return NULL;
	entry = entry_of_instances(facts);
	if (facts->n_instances >= LONG_LIST)
		entry->facts = steal(facts);
	return entry;
}

int filter_view_take(struct filter_view *view, const char *subject, const char *data, size_t size)
{
	struct filter_entry *entry;

	if (!data) {
		entry_free(map_remove(&view->entries, subject));
		return 0;
	}
	if (subject_match(SUBJECT_MEMBER, subject, NULL, NULL))
		return take_member(view, data, size);
	entry = subject_match(SUBJECT_NAMESPACE, subject, NULL, NULL)
			? decode_head(subject, data, size)
			: decode_facts(map_get(&view->entries, subject), data, size);
	if (!entry)
		return -EBADMSG;
	entry_free(map_put(&view->entries, subject, entry));
	return 0;
}

bool filter_view_is_current(const struct filter_view *view, const struct filter_entry *entry)
{
	const struct member *member =
		entry->machine ? map_get(&view->members, entry->machine) : NULL;

	return !member || member->life_cycle != MACHINE_REMOVED;
}

bool filter_view_has(const struct filter_view *view, const char *machine, const char *address)
{
	return member_has_container(map_get(&view->members, machine), address);
}

char **filter_view_machines(const struct filter_view *view)
{
	char **machines = NULL;

	for (struct map_item *i = NULL; (i = map_next(&view->members, i));)
		if (((const struct member *)i->value)->life_cycle != MACHINE_REMOVED)
			strv_push(&machines, xstrdup(i->key));
	return machines;
}

/* Returns the access rule of a committed service, or NULL. */
static const struct reach *reach_of(const struct filter_view *view, const char *ns,
				    const char *service)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_NAMESPACE, ns, NULL);
	const struct filter_entry *head = map_get(&view->entries, subject);

	for (size_t i = 0; head && i < head->n_items; i++)
		if (streq(head->items[i].service, service))
			return &head->items[i].reach;
	return NULL;
}

bool filter_view_has_target(const struct filter_view *view, const char *machine, const char *from,
			    bool open)
{
	for (struct map_item *i = NULL; (i = map_next(&view->entries, i));) {
		const struct filter_entry *entry = i->value;

		for (size_t j = 0; streq(entry->machine, machine) && j < entry->n_items; j++)
			if (filter_permits(reach_of(view, entry->ns, entry->items[j].service), open,
					   entry->ns, from))
				return true;
	}
	return false;
}

void filter_view_clear(struct filter_view *view)
{
	map_clear(&view->entries, entry_free);
	map_clear(&view->members, drop_member);
}
