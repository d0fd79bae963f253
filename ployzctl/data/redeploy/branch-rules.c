/* Decides which values and secrets a new branch gets, what a failed one removes, and what `promote`
 * takes from a branch (pure decision). */
#include "ployzctl/data/redeploy/branch-rules.h"

#include "lib/model/namespace/branch-env.h"

/* --- a new branch */

void branch_override(struct pairs *variables, const struct pairs *newer)
{
	_cleanup_(pairs_free) struct pairs older = *variables;

	*variables = (struct pairs){ NULL, 0 };
	branch_env_inherit(variables, newer);
	branch_env_inherit(variables, &older);
}

void branch_combine(struct branch_values *b, struct manifest *manifest, size_t n_given)
{
	struct own_values *own = &b->own;

	branch_override(&own->sealed, &b->given);
	for (size_t i = 0; i < manifest->branch_env.count; i++) {
		const struct pair *variable = &manifest->branch_env.items[i];

		if (i < n_given || !pairs_get(&own->sealed, branch_env_name(variable->key)))
			pairs_add(&own->readable, variable->key, variable->value);
	}
	for (size_t i = 0; i < b->parent.sealed.count; i++)
		if (!own_get(own, NULL, b->parent.sealed.items[i].key))
			pairs_add(&own->sealed, b->parent.sealed.items[i].key,
				  b->parent.sealed.items[i].value);
	pairs_free(&manifest->branch_env);
	branch_env_inherit(&manifest->branch_env, &own->readable);
}

bool branch_loses_env_file(const struct secret *stored, const struct pairs *given)
{
	return stored && !stored->n_versions && stored->origin != SECRET_COPIED && !given->count;
}

char **branch_replaced_secrets(const struct branch_values *b)
{
	char **names = strv_copy((char *[]){ SECRET_BRANCH_ENV, SECRET_VARIABLES, NULL });

	for (const struct map_item *i = NULL; (i = map_next(&b->values.made, i));)
		strv_push(&names, xstrdup(i->key));
	for (char **name = b->used; name && *name; name++)
		if (secret_is_generated(*name) && !values_are_used(b->values.manifest, *name) &&
		    !strv_contains(b->own.secrets, *name) &&
		    !strv_contains(b->parent.secrets, *name))
			strv_push(&names, xstrdup(*name));
	return names;
}

bool branch_secret_is_copy(const char *name, bool is_new, const struct pairs *given)
{
	return !streq(name, SECRET_BRANCH_ENV) || (is_new && !given->count);
}

bool branch_needs_consent(const struct lineage *lineage, bool yes)
{
	return lineage->n_volumes && !yes;
}

int branch_isolate(struct lineage *lineage, const struct lineage *parent, bool internal,
		   bool allow_outside, struct failure *failure)
{
	_cleanup_free_ char *hint = nullptr;

	lineage->internal = !allow_outside;
	if (allow_outside && internal)
		return failure_set(failure, FAILURE_INVALID, "give only one of them",
				   "cannot use --allow-outside: the command also has --internal");
	if (!allow_outside || !parent || !parent->internal)
		return 0;
	hint = xasprintf("leave out that option, or copy %s instead",
			 parent->ancestors && *parent->ancestors ? *parent->ancestors
								 : parent->source);
	return failure_set(
		failure, FAILURE_REFUSED, hint,
		"cannot use --allow-outside: %s is an internal branch, and so are its copies",
		lineage->source);
}

/* --- a failed branch */

bool branch_has_failed(int code)
{
	return code == EXIT_USAGE || code == EXIT_LEASE_HELD || code == EXIT_STALE ||
	       code == EXIT_FAILED || code == EXIT_NO_QUORUM;
}

bool branch_name_is_taken(const struct head *head, const char *deploy)
{
	return head->n_services || (head->open && !streq(head->open->deploy, deploy));
}

bool branch_has_made(const struct inventory_item *item, const char *deploy)
{
	return item->state == ITEM_UNCOMMITTED && streq(item->record->uncommitted, deploy);
}

/* --- a branch and its source */

bool branch_is_of(const struct head *head, const char *source)
{
	return head->lineage && streq(head->lineage->source, source);
}

void branch_promote_images(struct release *source, const struct release *branch)
{
	struct pairs digests = { NULL, 0 };

	for (size_t i = 0; i < source->manifest->n_services; i++) {
		struct service *service = &source->manifest->services[i];
		const struct service *theirs = manifest_service(branch->manifest, service->name);
		const char *digest = pairs_get(&(theirs ? branch : source)->digests, service->name);

		if (digest)
			pairs_add(&digests, service->name, digest);
		if (!theirs)
			continue;
		free(service->image);
		service->image = xstrdup(theirs->image);
	}
	pairs_free(&source->digests);
	source->digests = digests;
}
