/* View (pure): saves the gateway's view as JSON, restores entries from it, and looks up facts. */
#include "routed/table.h"

json_t *view_encode(const struct view *view)
{
	const struct map *maps[] = { &view->heads,  &view->claims,  &view->members, &view->facts,
				     &view->pauses, &view->regions, &view->trust };
	json_t *json = json_object();

	for (size_t i = 0; i < ARRAY_SIZE(maps); i++)
		for (struct map_item *j = NULL; (j = map_next(maps[i], j));) {
			const struct view_item *item = j->value;

			json_object_set_new(json, item->subject,
					    json_pack("{s:I, s:o}", "sequence",
						      (json_int_t)item->sequence, "entry",
						      codec_encode(item->schema, item->object)));
		}
	return json;
}

void view_settle(struct view *view, const struct watermark *applied, const json_t *saved)
{
	_cleanup_(strv_freep) char **pending = NULL;

	view_apply(view, applied);
	pending = saved ? view_pending(view) : NULL;
	for (char **subject = pending; subject && *subject; subject++) {
		const json_t *last = json_object_get(saved, *subject);
		json_int_t sequence = json_integer_value(json_object_get(last, "sequence"));
		_cleanup_free_ char *text = last ? json_text(json_object_get(last, "entry")) : NULL;

		if (text)
			view_restore(view, *subject, (uint64_t)sequence, text, strlen(text));
	}
}

char *view_foreign(const struct view *view, const char *subject)
{
	_cleanup_free_ char *machine = NULL, *ns = NULL, *key = NULL;
	const struct view_item *item = NULL;
	const struct instances *facts;

	if (subject_match(SUBJECT_INSTANCES, subject, &machine, &ns)) {
		key = xasprintf("%s.%s", machine, ns);
		item = map_get(&view->facts, key);
	}
	facts = item ? item->object : NULL;
	for (size_t i = 0; facts && i < facts->n_instances; i++) {
		const struct instance *fact = &facts->instances[i];

		if (fact->address &&
		    !member_has_container(view_member(view, machine), fact->address))
			return xasprintf("machine %s reports instance %.200s at %.40s, which is "
					 "outside the machine's container address range",
					 machine, fact->id, fact->address);
	}
	return NULL;
}

const struct instance *view_instance(const struct view *view, const char *machine, const char *ns,
				     const char *instance)
{
	_cleanup_free_ char *key = xasprintf("%s.%s", machine, ns);
	const struct view_item *item = map_get(&view->facts, key);

	if (!item || !view_machine_is_member(view, machine))
		return NULL;
	return instances_find(item->object, instance);
}
