/* Keeps a rollback from returning a branch to the values of its source. */
#include "ployzctl/client/deploy/rollback-values.h"

#include "lib/model/namespace/branch-env.h"
#include "ployzctl/client/deploy/rollback-rules.h"

void rollback_values_clear(struct rollback_values *r)
{
	revisions_clear(&r->current);
	values_clear(&r->values);
	own_clear(&r->own);
	reader_clear(&r->reader);
}

static bool has_variables(const struct manifest *manifest)
{
	for (size_t i = 0; i < manifest->n_services; i++)
		for (const struct setting *at = NULL;
		     (at = service_secret(&manifest->services[i], at));)
			if (at->field && secret_is_generated(at->secret))
				return true;
	return false;
}

static int check_older(const struct values *values)
{
	const char *variable = rollback_unsafe_variable(values);

	if (!variable)
		return 0;
	return session_refuse(FAILURE_REFUSED, "deploy the files of that revision instead",
			      "cannot roll back branch %s: that revision may have the source's "
			      "value of %s within other values",
			      values->manifest->ns, variable);
}

/* The revision's own versions count as the running ones, so that equal values change nothing. */
static int apply_own(struct rollback_values *r)
{
	const struct manifest *current = r->values.committed;
	_cleanup_(manifest_freep) struct manifest *stored =
		codec_copy(&manifest_schema, r->values.manifest);
	_cleanup_free_ char *before = manifest_hash(stored), *after = NULL;
	int code = own_check_stored(&r->own, &r->values);

	r->values.committed = stored;
	rollback_replace_copies(r->values.manifest, &r->reader.stored, r->own.branched_at);
	branch_env_inherit(&r->own.readable, &stored->branch_env);
	if (!code)
		code = own_apply(&r->own, &r->values);
	if (!code)
		code = versions_choose(&r->values, &r->reader, VERSIONS_BRANCH);
	r->values.committed = current;
	for (size_t i = 0; current && i < r->values.n_sets; i++)
		r->values.sets[i].keep = secret_pinned(current, r->values.sets[i].name);
	after = manifest_hash(r->values.manifest);
	r->is_changed = !streq(before, after);
	return code ?: check_older(&r->values);
}

int rollback_values_apply(struct rollback_values *r, struct ployzctl *ctl,
			  const struct revisions *revisions)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const struct release *release = revisions->items[0].content;
	const struct revision_list *list = &revisions->list;
	const int64_t current = REVISION_CURRENT;
	int code = 0;

	r->reader = (struct secret_reader){ .ctl = ctl, .ns = release->ns };
	r->own = (struct own_values){ .reader = &r->reader,
				      .branched_at = list->branched_at ?: "",
				      .is_unbranched = !list->branched_at };
	r->values = (struct values){ .manifest = release->manifest, .reader = &r->reader };
	if (revisions->items[0].number == list->rows[list->count - 1].number)
		return 0;
	code = own_read(&r->own);
	if (code || (!own_applies(&r->own) && !has_variables(release->manifest)))
		return code;
	if (revisions_read(ctl, release->ns, &current, 1, &r->current, &failure) < 0)
		return await_report(ctl, &failure);
	if (r->current.items[0].content)
		r->values.committed = r->current.items[0].content->manifest;
	return own_applies(&r->own) ? apply_own(r) : 0;
}
