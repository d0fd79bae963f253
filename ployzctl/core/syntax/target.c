/* Parses the arguments that name a namespace or something in it (pure). */
#include <ctype.h>

#include "ployzctl/core/syntax/syntax.h"

#define NAMED (TARGET_SERVICE | TARGET_VOLUME | TARGET_SECRET)

/* The first row with an accepted form describes an error. */
static const struct {
	enum target_form form;
	const char *object, *usage;
} descriptions[] = {
	{ TARGET_COUNT, "a service and its replicas", "NS/SERVICE=N, such as shop/web=3" },
	{ TARGET_SERVICE, "a service", "NS/SERVICE, such as shop/db" },
	{ TARGET_VOLUME, "a volume", "NS/VOLUME, such as shop/data" },
	{ TARGET_SECRET, "a secret", "NS/NAME, such as shop/db" },
	{ TARGET_REGISTRY, "a registry",
	  "NS/HOST, such as shop/ghcr.io, or system/ghcr.io for all namespaces" },
};

void target_clear(struct target *target)
{
	free(target->ns);
	free(target->name);
	free(target->instance);
	*target = (struct target){ 0 };
}

/* The next two functions fill the target, and return the forms that the word may have. */

static unsigned read_instance(const char *word, struct target *target)
{
	_cleanup_free_ char *text = xstrdup(word);
	char *rest = text;
	const char *slot = NULL;

	target->instance = xstrdup(word);
	target->ns = xstrdup(strsep(&rest, "."));
	target->name = xstrdup(strsep(&rest, "."));
	slot = strsep(&rest, ".");
	if (!rest || !*rest || !instance_id_valid(word) || !name_valid(target->ns) ||
	    !name_valid(target->name))
		return 0;
	return int_parse(slot, INSTANCE_RUN_SLOT, INT32_MAX, &target->slot) < 0 ? 0
										: TARGET_INSTANCE;
}

static unsigned read_path(const char *word, unsigned forms, struct target *target)
{
	const char *rest = strchrnul(word, '/');

	target->ns = xstrndup(word, (size_t)(rest - word));
	if (!name_valid(target->ns))
		return 0;
	if (!*rest++)
		return TARGET_NAMESPACE;
	if (forms & TARGET_REGISTRY) {
		_cleanup_free_ char *secret = registry_secret(rest);

		target->name = xstrdup(rest);
		return secret ? TARGET_REGISTRY : 0;
	}
	/* The login of a registry is a secret too. */
	if (forms & TARGET_SECRET && registry_host(rest)) {
		target->name = xstrdup(rest);
		return TARGET_SECRET;
	}
	target->name = xstrndup(rest, strcspn(rest, "/="));
	rest += strlen(target->name);
	if (!name_valid(target->name))
		return 0;
	if (*rest == '=')
		return int_parse(rest + 1, 0, REPLICAS_MAX, &target->count) < 0 ? 0 : TARGET_COUNT;
	if (*rest == '/')
		return int_parse(rest + 1, 0, INT32_MAX, &target->slot) < 0 ? 0 : TARGET_SLOT;
	return NAMED;
}

static int refuse(const char *word, unsigned forms, struct failure *failure)
{
	const bool whole = forms & TARGET_NAMESPACE;

	for (size_t i = 0; i < ARRAY_SIZE(descriptions); i++) {
		_cleanup_(strbuf_clear) struct strbuf hint = STRBUF_INIT;

		if (!(forms & descriptions[i].form))
			continue;
		strbuf_printf(&hint, "write %s%s", whole ? "NS or " : "", descriptions[i].usage);
		if (forms & TARGET_COUNT)
			strbuf_printf(&hint, ", with N from 0 to %d", REPLICAS_MAX);
		if (strpbrk(word, "_ABCDEFGHIJKLMNOPQRSTUVWXYZ"))
			strbuf_puts(&hint, " (a name consists of a-z, 0-9 and -)");
		return failure_set(failure, FAILURE_INVALID, hint.text,
				   "cannot use '%s': it does not name %s%s", word,
				   whole ? "a namespace or " : "", descriptions[i].object);
	}
	return failure_set(failure, FAILURE_INVALID, "run `ployzctl ns ls`",
			   "cannot use namespace '%s': not a valid name", word);
}

int target_parse(const char *word, unsigned forms, struct target *ret, struct failure *failure)
{
	_cleanup_(target_clear) struct target target = { 0 };
	_cleanup_free_ char *hint = NULL;
	const bool dotted = word[strcspn(word, "./")] == '.';
	const unsigned found =
		dotted ? read_instance(word, &target) : read_path(word, forms, &target);

	if (found & forms) {
		target.form = found & forms;
		*ret = target;
		target = (struct target){ 0 };
		return 0;
	}
	if (found & TARGET_REPLICA && forms & TARGET_SERVICE)
		hint = xasprintf("write %s/%s if you mean all of its replicas", target.ns,
				 target.name);
	else if (found & TARGET_REPLICA && forms == TARGET_NAMESPACE)
		hint = xasprintf("write %s if you mean everything in it", target.ns);
	else
		return refuse(word, forms, failure);
	return failure_set(failure, FAILURE_INVALID, hint,
			   "cannot use '%s': the verb takes a whole %s", word,
			   forms & TARGET_SERVICE ? "service" : "namespace");
}

/* No name begins with a digit, so web/0 cannot be NS/NAME. */
size_t target_short_name(const char *word)
{
	const size_t length = strcspn(word, "/=:");

	return word[length] == '/' && !isdigit((unsigned char)word[length + 1]) ? 0 : length;
}

bool target_selects(const struct target *target, const char *service, int64_t slot,
		    const char *instance)
{
	if (target->instance)
		return streq(target->instance, instance);
	if (target->form == TARGET_SLOT && target->slot != slot)
		return false;
	return !target->name || streq(target->name, service);
}

int target_check(const struct target *target, const struct head *head, struct failure *failure)
{
	const struct head_service *service = NULL;
	_cleanup_free_ char *hint = NULL;

	if (!target->name)
		return 0;
	service = head ? head_service(head, target->name) : NULL;
	if (!service) {
		hint = xasprintf("run `ployzctl ns show %s` to list its services", target->ns);
		return failure_set(failure, FAILURE_NOT_FOUND, hint,
				   "cannot find service %s/%s: the namespace has no such service",
				   target->ns, target->name);
	}
	if (!target_has_slot(target))
		return 0;
	for (size_t i = 0; i < service->n_slots; i++)
		if (target_selects(target, service->name, service->slots[i].slot,
				   service->slots[i].instance))
			return 0;
	hint = xasprintf("run `ployzctl ps %s` to list its slots", target->ns);
	if (target->instance)
		return failure_set(
			failure, FAILURE_NOT_FOUND, hint,
			"cannot find instance %s: the committed revision does not have it",
			target->instance);
	return failure_set(failure, FAILURE_NOT_FOUND, hint,
			   "cannot find an instance of service %s/%s: it has no such slot",
			   target->ns, target->name);
}
