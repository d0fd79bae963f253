/* Keeps a rollback from bringing back values that have been replaced, and from returning a branch
 * to the values of its source. */
#include "ployzctl/client/deploy/rollback-values.h"

#include "lib/model/namespace/branch-env.h"
#include "ployzctl/client/deploy/rollback-rules.h"

void rollback_values_clear(struct rollback_values *r)
{
	head_free(r->head);
	pairs_free(&r->versions);
	strv_free(r->kept);
	stored_variables_free(r->stored);
	stored_variables_free(r->next);
	revisions_clear(&r->current);
	values_clear(&r->values);
	own_clear(&r->own);
	reader_clear(&r->reader);
}

/* --- the own values of a branch */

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
static int apply_own(struct rollback_values *r, const struct manifest *stored)
{
	const struct manifest *current = r->values.committed;
	_cleanup_free_ char *before = manifest_hash(stored), *after = NULL;
	int code = own_check_stored(&r->own, &r->values);

	r->values.committed = stored;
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

/* --- the replaced values */

/* Only a clear no gives the newest values up. */
static bool wants_newest(const struct ployzctl *ctl, const char *names)
{
	_cleanup_free_ char *question = xasprintf(
		"That revision has values that have been replaced: %s. Keep the newest ones?",
		names);
	char answer[16];

	if (ctl->options.yes || ctl->options.dry_run || !session_can_ask())
		return true;
	terminal_prompt(question, "[Y/n]");
	return !fgets(answer, sizeof(answer), stdin) || (answer[0] != 'n' && answer[0] != 'N');
}

/* A rollback that the data or a failed release requires is not held up by a failed request. */
static int check_read(struct rollback_values *r)
{
	struct failure *failure = &r->reader.failure;

	if (!failure_is_set(failure) || reader_only_plans(r->reader.ctl, failure))
		return 0;
	if (failure->cause == CAUSE_UNAUTHORISED)
		return await_report(r->reader.ctl, failure);
	if (r->earlier == EARLIER_STAY_AWAY)
		return session_refuse(
			failure->code,
			"repeat the command, or add --accept-variables to return to the "
			"values of that revision",
			"cannot compare the variables of namespace %s: %s", r->reader.ns,
			failure->message);
	terminal_line(stderr, "warning: any variable may return to an earlier value: %s",
		      failure->message);
	failure_clear(failure);
	return 0;
}

static int choose_values(struct rollback_values *r, int64_t revision)
{
	struct newest newest = { .revision = revision, .own = &r->own };
	_cleanup_(stored_variables_freep) struct stored_variables *target = NULL;
	_cleanup_free_ char *names = NULL;
	int code = 0;

	newest.stored = r->stored = stored_read(&r->own, r->head, r->values.committed);
	if (r->stored->version)
		target = stored_read(&r->own, r->head, r->values.manifest);
	record_read(&r->values);
	newest_find(&newest, &r->values, false);
	r->kept = steal(newest.names);
	names = strv_join(r->kept, ", ");
	code = check_read(r);
	if (code)
		return code;
	if (r->kept && r->earlier == EARLIER_STAY_AWAY && !wants_newest(r->reader.ctl, names))
		r->earlier = EARLIER_ACCEPTED;
	if (target && !target->is_unread)
		r->next = stored_rolled_back(r->stored, target, r->earlier, revision);
	if (r->kept && r->earlier != EARLIER_STAY_AWAY) {
		terminal_line(stderr, "these return to their earlier values: %s", names);
		strv_free(steal(r->kept));
	}
	if (r->kept)
		newest_find(&newest, &r->values, true);
	strv_free(newest.names);
	r->is_changed = newest.changes_settings;
	return 0;
}

/* `original` is the manifest as it is stored. */
static int keep_newest(struct rollback_values *r, const struct release *release,
		       const struct manifest *original)
{
	const struct release *current = r->current.items[0].content;
	_cleanup_free_ char *names = strv_join(r->kept, ", ");
	_cleanup_free_ char *ours = release_hash(release->manifest, &release->digests);
	_cleanup_free_ char *theirs = release_hash(current->manifest, &current->digests);

	if (r->head && r->head->n_services && streq(ours, theirs))
		return session_refuse(
			FAILURE_REFUSED, "to return to the earlier values, add --accept-variables",
			"cannot roll back namespace %s: that revision differs only in "
			"values that have been replaced: %s",
			release->ns, names);
	terminal_line(stderr,
		      "these keep their newest values: %s; --accept-variables would return to the "
		      "earlier ones",
		      names);
	for (size_t i = 0; i < r->reader.stored.count; i++) {
		const char *name = r->reader.stored.items[i]->name;
		const int64_t version = secret_pinned(release->manifest, name);
		_cleanup_free_ char *number = xasprintf("%lld", (long long)version);

		if (version != secret_pinned(original, name))
			pairs_add(&r->versions, name, number);
	}
	return 0;
}

int rollback_values_apply(struct rollback_values *r, struct ployzctl *ctl,
			  const struct revisions *revisions)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const struct release *release = revisions->items[0].content;
	const struct revision_list *list = &revisions->list;
	const int64_t revision = list->rows[list->count - 1].number;
	_cleanup_free_ char *subject = subject_make(SUBJECT_NAMESPACE, release->ns, NULL);
	int64_t current = REVISION_CURRENT;
	_cleanup_(manifest_freep) struct manifest *original = NULL;
	int code = 0;

	r->reader = (struct secret_reader){ .ctl = ctl, .ns = release->ns };
	r->own = (struct own_values){ .reader = &r->reader,
				      .branched_at = list->branched_at ?: "",
				      .is_unbranched = !list->branched_at };
	r->values = (struct values){ .manifest = release->manifest, .reader = &r->reader };
	if (revisions->items[0].number == revision)
		return 0;
	code = own_read(&r->own);
	if (code || (!own_applies(&r->own) && !r->reader.stored.count))
		return code;
	/* After a removal, the newest values are those of the revision before it. */
	for (size_t i = 0; !list->rows[list->count - 1].release && i < list->count; i++)
		if (list->rows[i].release)
			current = list->rows[i].number;
	if (revisions_read(ctl, release->ns, &current, 1, &r->current, &failure) < 0 ||
	    await_entry(ctl, STREAM_INTENT, subject, 0, &head_schema, &r->head, &failure) < 0)
		return await_report(ctl, &failure);
	if (r->current.items[0].content)
		r->values.committed = r->current.items[0].content->manifest;
	original = codec_copy(&manifest_schema, release->manifest);
	if (own_applies(&r->own))
		rollback_replace_copies(release->manifest, &r->reader.stored, r->own.branched_at);
	if (r->values.committed)
		code = choose_values(r, revision);
	if (!code && own_applies(&r->own))
		code = apply_own(r, original);
	else if (!code && r->kept)
		code = versions_choose(&r->values, &r->reader, 0);
	return code || !r->kept ? code : keep_newest(r, release, original);
}
