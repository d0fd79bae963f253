/* Looks up what each verb of a rollout does, in the table of operations.def (pure). */
#include "lib/model/namespace/operations.h"

#include "lib/base/str.h"

#define OPERATION(id, verb, ...) const char VERB_##id[] = verb;
#include "lib/model/namespace/operations.def"
#undef OPERATION

const struct operation operations[OPERATION_COUNT] = {
#define OPERATION(id, verb, subject, members, traits, pre_deploy, repeat, action) \
	{ VERB_##id, traits, pre_deploy, repeat, action },
#include "lib/model/namespace/operations.def"
#undef OPERATION
};

const struct operation *operation_of(const char *verb)
{
	for (size_t i = 0; i < OPERATION_COUNT; i++)
		if (streq(operations[i].verb, verb))
			return &operations[i];
	return &operations[OPERATION_DEPLOY];
}

bool operation_has(const char *verb, enum trait trait)
{
	return operation_of(verb)->traits & trait;
}

bool operation_is_release(const char *verb)
{
	return operation_has(verb, TRAIT_COUNTS_FOR_ROLLBACK) && !operation_has(verb, TRAIT_SCALES);
}

bool operation_is_same(const char *verb, const char *other)
{
	return operation_of(verb) == operation_of(other);
}

char *operation_next_step(const char *verb, const char *text)
{
	const char *at = text ? strstr(text, NEXT_DEPLOY) : NULL;

	if (!at)
		return xstrdup(text);
	return xasprintf("%.*s%s%s", (int)(at - text), text, operation_of(verb)->repeat,
			 at + strlen(NEXT_DEPLOY));
}

void operation_adapt_record(const char *verb, struct deploy *record)
{
	struct error *failure = record->failure;
	_cleanup_free_ char *hint = failure ? steal(failure->hint) : NULL;

	if (!hint)
		return;
	failure->hint = operation_next_step(verb, hint);
	if (failure->code != FAILURE_CLEANUP_PENDING || streq(failure->hint, hint))
		return;
	free(failure->hint);
	failure->hint =
		xasprintf("run `ployzctl deploy sweep %s` to finish the clean-up", record->ns);
}

const char *relocation_verb(const struct relocation *relocation)
{
	if (relocation->restart)
		return VERB_RESTART;
	if (relocation->service)
		return VERB_MIGRATE;
	if (relocation->heal)
		return VERB_HEAL;
	return relocation->from ? VERB_DRAIN : VERB_REBALANCE;
}

bool request_yields(const struct deploy_request *request)
{
	return operation_has(request->verb, TRAIT_YIELDS) &&
	       ((request->capture && request->capture->yields) ||
		(request->relocation && request->relocation->yields));
}

bool request_is_routine(const struct deploy_request *request)
{
	return request->capture && request->capture->routine && request_yields(request) &&
	       request->capture->kind == CAPTURE_STANDBY;
}
