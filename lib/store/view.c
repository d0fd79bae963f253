/* View (pure): decodes entries and keeps the last good entry of each subject. */
#include "lib/store/view.h"

#include <errno.h>

#include "lib/base/str.h"
#include "lib/model/gateway/pause.h"
#include "lib/model/gateway/route.h"
#include "lib/model/gateway/trust.h"
#include "lib/model/manifest/policy.h"
#include "lib/model/namespace/instance.h"
#include "lib/bus/head-decode.h"

struct kind {
	enum subject_id subject;
	const struct codec_schema *schema;
	size_t map;  /* offset in struct view */
	size_t name; /* offset of the object's field that must equal the first placeholder */
};

static const struct kind kinds[] = {
	{ SUBJECT_NAMESPACE, &head_schema, offsetof(struct view, heads),
	  offsetof(struct head, ns) },
	{ SUBJECT_INSTANCES, &instances_schema, offsetof(struct view, facts),
	  offsetof(struct instances, machine) },
	{ SUBJECT_MEMBER, &member_schema, offsetof(struct view, members),
	  offsetof(struct member, id) },
	{ SUBJECT_ROUTE, &route_claim_schema, offsetof(struct view, claims),
	  offsetof(struct route_claim, key) },
	{ SUBJECT_REGION, &region_schema, offsetof(struct view, regions),
	  offsetof(struct region, name) },
	{ SUBJECT_POLICY, &policy_schema, offsetof(struct view, policies),
	  offsetof(struct policy, ns) },
	{ SUBJECT_PAUSE, &route_pause_schema, offsetof(struct view, pauses),
	  offsetof(struct route_pause, ns) },
	{ SUBJECT_TRUST, &route_trust_schema, offsetof(struct view, trust), 0 },
};

/* A parsed subject. */
struct location {
	const struct kind *kind;
	struct map *map;
	char *a, *b; /* values of the subject's placeholders */
	char *key;   /* key in `map`; NULL if the route token is invalid */
};

static void location_clear(struct location *at)
{
	free(at->a);
	free(at->b);
	free(at->key);
}

char *view_claim_key(const char *token)
{
	_cleanup_free_ char *key = route_token_decode(token);
	_cleanup_free_ char *canonical = key ? route_token(key) : NULL;

	return streq(canonical, token) ? steal(key) : NULL;
}

/* Returns false for a subject that views do not store. */
static bool locate(struct view *view, const char *subject, struct location *ret)
{
	for (const struct kind *kind = kinds; kind < kinds + ARRAY_SIZE(kinds); kind++) {
		if (!subject_match(kind->subject, subject, &ret->a, &ret->b))
			continue;
		ret->kind = kind;
		ret->map = (struct map *)((char *)view + kind->map);
		if (kind->subject == SUBJECT_ROUTE)
			ret->key = view_claim_key(ret->a);
		else if (!ret->a)
			ret->key = xstrdup(subject);
		else
			ret->key = ret->b ? xasprintf("%s.%s", ret->a, ret->b) : xstrdup(ret->a);
		return true;
	}
	return false;
}

static void item_free(void *value)
{
	struct view_item *item = value;

	if (!item)
		return;
	codec_destroy(item->schema, item->object);
	free(item->subject);
	free(item->data);
	free(item);
}
DEFINE_CLEANUP(struct view_item, item_free);

static bool matches(const struct location *at, const void *object)
{
	const char *name;

	if (!at->a)
		return true;
	name = *(char *const *)((const char *)object + at->kind->name);
	if (at->kind->subject == SUBJECT_INSTANCES)
		return streq(name, at->a) && streq(((const struct instances *)object)->ns, at->b);
	return streq(name, at->key);
}

/* Calls `on_change` if the view has one. */
static int notify(const struct view *view, const struct view_change *change,
		  struct failure *failure)
{
	return view->on_change ? view->on_change(change, failure, view->userdata) : 0;
}

static const void *object_of(const struct map *map, const char *key)
{
	const struct view_item *item = map_get(map, key);

	return item ? item->object : NULL;
}

static int decode(const struct location *at, const struct view_change *change, void **ret,
		  struct failure *failure)
{
	if (at->kind->subject == SUBJECT_INSTANCES)
		return instances_parse(change->data, change->size, object_of(at->map, at->key),
				       (struct instances **)ret, failure);
	return head_decode_or_parse(at->kind->schema, change->subject, change->data, change->size,
				    ret, failure);
}

/* Decodes an entry and stores it in `map`, which is either the subject's map or `waiting`. */
static int put(struct view *view, const struct location *at, struct map *map,
	       struct view_change *change, uint64_t sequence, struct failure *failure)
{
	_cleanup_(item_freep) struct view_item *item = NULL;
	void *object = NULL;

	if (!at->key)
		return failure_set(failure, FAILURE_INVALID, NULL,
				   "its subject does not name a route");
	if (decode(at, change, &object, failure) < 0)
		return -EBADMSG;
	item = xmalloc(sizeof(*item));
	*item = (struct view_item){
		xstrdup(change->subject), at->kind->schema, object, sequence, NULL, change->size
	};
	change->object = object;
	if (!matches(at, object))
		return failure_set(failure, FAILURE_INVALID, NULL,
				   "its content does not match its subject");
	if (map != &view->waiting && notify(view, change, failure) < 0)
		return -EBADMSG;
	if (map == &view->waiting && view->on_change)
		item->data = xmemdup(change->data, change->size);
	item_free(map_put(map, at->key, steal(item)));
	return 0;
}

int view_take(struct view *view, const char *subject, uint64_t sequence, const char *data,
	      size_t size)
{
	_cleanup_(location_clear) struct location at = { .kind = NULL };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct view_change change;
	struct map *map;

	if (!locate(view, subject, &at))
		return 0;
	change = (struct view_change){ at.kind->subject, subject, at.a, at.b, NULL, data, size };
	map = at.map == &view->heads ? &view->waiting : at.map;
	free(map_remove(&view->errors, subject));
	if (!data && at.key) {
		notify(view, &change, NULL);
		item_free(map_remove(at.map, at.key));
		item_free(map_remove(map, at.key));
	}
	if (!data || put(view, &at, map, &change, sequence, &failure) >= 0)
		return 1;
	map_put(&view->errors, subject,
		xasprintf("entry %llu on %s: %s%s%s", (unsigned long long)sequence, subject,
			  failure.path ? failure.path : "", failure.path ? ": " : "",
			  failure.message));
	return -EBADMSG;
}

bool view_apply(struct view *view, const struct watermark *applied)
{
	bool any = false;

	for (struct map_item *i = NULL; (i = map_next(&view->waiting, i));) {
		struct view_item *item = i->value;
		const struct head *head = item->object;

		if (applied && !head_may_serve(head, applied))
			continue;
		notify(view,
		       &(struct view_change){ SUBJECT_NAMESPACE, item->subject, head->ns, NULL,
					      head, item->data, item->size },
		       NULL);
		free(steal(item->data));
		map_remove(&view->waiting, head->ns);
		item_free(map_put(&view->heads, head->ns, item));
		any = true;
	}
	return any;
}

struct watermark view_awaited(const struct view *view)
{
	struct watermark awaited = { 0 };

	for (struct map_item *i = NULL; (i = map_next(&view->waiting, i));) {
		const struct head *head = ((const struct view_item *)i->value)->object;

		awaited.generation = MAX2(awaited.generation, head->generation);
	}
	return awaited;
}

char **view_pending(const struct view *view)
{
	char **list = NULL;

	for (struct map_item *i = NULL; (i = map_next(&view->errors, i));)
		strv_push(&list, xstrdup(i->key));
	for (struct map_item *i = NULL; (i = map_next(&view->waiting, i));)
		strv_push(&list, xstrdup(((const struct view_item *)i->value)->subject));
	return list;
}

int view_restore(struct view *view, const char *subject, uint64_t sequence, const char *data,
		 size_t size)
{
	_cleanup_(location_clear) struct location at = { .kind = NULL };
	struct view_change change;

	if (!data || !locate(view, subject, &at) || !at.key || map_get(at.map, at.key))
		return 0;
	change = (struct view_change){ at.kind->subject, subject, at.a, at.b, NULL, data, size };
	return put(view, &at, at.map, &change, sequence, NULL) < 0 ? -EBADMSG : 1;
}

const struct head *view_head(const struct view *view, const char *ns)
{
	return object_of(&view->heads, ns);
}

const struct member *view_member(const struct view *view, const char *machine)
{
	return object_of(&view->members, machine);
}

const struct view_item *view_claim(const struct view *view, const char *key)
{
	return map_get(&view->claims, key);
}

bool view_machine_is_member(const struct view *view, const char *machine)
{
	const struct member *member = view_member(view, machine);

	return member && member->life_cycle != MACHINE_REMOVED;
}

void view_clear(struct view *view)
{
	for (size_t i = 0; i < ARRAY_SIZE(kinds); i++)
		map_clear((struct map *)((char *)view + kinds[i].map), item_free);
	map_clear(&view->waiting, item_free);
	map_clear(&view->errors, free);
}
