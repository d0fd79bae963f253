/* Resolves the arguments of `ployzctl logs`, such as `web`, `shop/web` or `shop`, to services. */
#include "ployzctl/report/inspect/inspect.h"

/* Takes over the target's texts, unless it is a duplicate. */
static void take(struct targets *targets, struct target *target)
{
	for (size_t i = 0; i < targets->count; i++) {
		const struct target *other = &targets->items[i];

		if (other->form == target->form && streq(other->ns, target->ns) &&
		    streq(other->name, target->name) && other->slot == target->slot &&
		    streq(other->instance, target->instance))
			return;
	}
	*array_add(targets->items, targets->count) = *target;
	*target = (struct target){ 0 };
}

void targets_add(struct targets *targets, const char *ns, const char *service)
{
	_cleanup_(target_clear) struct target target = { .form = service ? TARGET_SERVICE
									 : TARGET_NAMESPACE,
							 .ns = xstrdup(ns),
							 .name = xstrdup(service) };

	take(targets, &target);
}

void targets_clear(struct targets *targets)
{
	for (size_t i = 0; i < targets->count; i++)
		target_clear(&targets->items[i]);
	free(targets->items);
	*targets = (struct targets){ NULL, 0 };
}

static int not_found(const struct targets *known, const char *name, struct failure *failure)
{
	_cleanup_(strv_freep) char **names = NULL;
	_cleanup_free_ char *hint = NULL;
	const char *nearest;

	for (size_t i = 0; i < known->count; i++) {
		const struct target *target = &known->items[i];

		strv_push(&names, xasprintf("%s/%s", target->ns, target->name));
		strv_push(&names, xstrdup(target->name));
		strv_push(&names, xstrdup(target->ns));
	}
	nearest = names ? str_nearest(name, (const char *const *)names) : NULL;
	if (nearest)
		hint = xasprintf("did you mean '%s'? Run `ployzctl ps` for a list", nearest);
	return failure_set(failure, FAILURE_NOT_FOUND, hint ? hint : "run `ployzctl ps`",
			   "cannot show the output of '%s': no such service or namespace", name);
}

static int several(const struct targets *matches, const char *name, struct failure *failure)
{
	_cleanup_(strbuf_clear) struct strbuf list = STRBUF_INIT;
	_cleanup_free_ char *hint =
		xasprintf("run `ployzctl logs %s/%s`", matches->items[0].ns, name);

	for (size_t i = 0; i < matches->count; i++)
		strbuf_printf(&list, "%s%s", i ? ", " : "", matches->items[i].ns);
	return failure_set(failure, FAILURE_INVALID, hint,
			   "cannot choose service '%s': it exists in several namespaces: %s", name,
			   list.text);
}

int targets_find(const struct targets *known, const char *name, struct targets *to,
		 struct failure *failure)
{
	_cleanup_(targets_clear) struct targets found = { NULL, 0 };
	_cleanup_(target_clear) struct target target = { 0 };

	if (target_parse(name, TARGET_RUNNING, &target, NULL) < 0)
		return not_found(known, name, failure);
	for (size_t i = 0; target.name && i < known->count; i++)
		if (streq(known->items[i].ns, target.ns) &&
		    streq(known->items[i].name, target.name)) {
			take(to, &target);
			return 0;
		}
	for (size_t i = 0; i < known->count; i++)
		if (streq(known->items[i].name, name))
			targets_add(&found, known->items[i].ns, known->items[i].name);
	if (found.count > 1)
		return several(&found, name, failure);
	if (found.count == 1) {
		targets_add(to, found.items[0].ns, found.items[0].name);
		return 0;
	}
	for (size_t i = 0; i < known->count; i++)
		if (streq(known->items[i].ns, name)) {
			targets_add(to, name, NULL);
			return 0;
		}
	return not_found(known, name, failure);
}
