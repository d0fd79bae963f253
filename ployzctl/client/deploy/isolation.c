/* Explains the failure of a service in an internal copy. */
#include "ployzctl/client/deploy/isolation.h"

#include "lib/model/namespace/lookups.h"
#include "lib/model/rules/safeguards.h"

constexpr uint64_t LOOKUPS_USEC = 2'000'000;
constexpr int64_t REPORT_MS = 2000; /* allowed between the end of a deploy and the request */

char **isolation_lookups(struct ployzctl *ctl, const struct deploy *record, uint64_t ago_usec)
{
	const int64_t ms = record->n_phases ? record->phases[record->n_phases - 1].elapsed_ms : 0;
	const struct lookups_request request = {
		.ns = record->ns, .within_ms = ms + REPORT_MS + (int64_t)ago_usec / 1000
	};
	_cleanup_(answers_clear) struct answers answers = {};
	_cleanup_(strv_freep) char **machines = nullptr;
	char **hosts = nullptr;

	for (size_t i = 0; i < record->n_starts; i++)
		strv_push_unique(&machines, xstrdup(record->starts[i].machine));
	for (size_t i = 0; i < record->n_effects; i++)
		if (record->effects[i].machine)
			strv_push_unique(&machines, xstrdup(record->effects[i].machine));
	/* The bus of an older member does not permit the subject. */
	if (!machines || novelty_check_members(ctl, "list the lookups", nullptr) < 0 ||
	    await_machines(ctl, SUBJECT_DNSD_LOOKUPS, machines, &request, LOOKUPS_USEC, &answers) <
		    0)
		return nullptr;
	for (size_t i = 0; i < answers.count; i++) {
		const struct lookups *lookups = answers.items[i].value;

		for (char **host = lookups ? lookups->hosts : nullptr; host && *host; host++)
			strv_push_unique(&hosts, xstrdup(*host));
	}
	strv_sort(hosts);
	return hosts;
}

/* Returns the last entry of a namespace, which the caller owns, or NULL. */
static struct head *read_head(struct ployzctl *ctl, const char *ns)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *subject = subject_make(SUBJECT_NAMESPACE, ns, nullptr);
	struct head *head = nullptr;

	await_entry(ctl, STREAM_INTENT, subject, 0, &head_schema, &head, &failure);
	return head;
}

/* A branch of an internal branch is internal too, so the step then names the first source. */
static char *step_of_branch(struct ployzctl *ctl, const struct head *head,
			    const struct lineage *lineage, bool is_new)
{
	_cleanup_(head_freep) struct head *parent = read_head(ctl, lineage->source);
	const bool inherits = lineage->ancestors && *lineage->ancestors && parent &&
			      parent->lineage && parent->lineage->internal;
	const char *source = inherits ? *lineage->ancestors : lineage->source;

	if (is_new && !inherits)
		return xstrdup("repeat the command with --allow-outside");
	if (is_new)
		return xasprintf("run `ployzctl branch %s %s --allow-outside` instead", source,
				 head->ns);
	if (head->restored)
		return xasprintf(
			"run `ployzctl ns rm %s --volumes`, and repeat the command that has "
			"made the copy with --allow-outside",
			head->ns);
	return xasprintf("run `ployzctl ns rm %s --volumes`, and then `ployzctl branch %s %s "
			 "--allow-outside` with its other options",
			 head->ns, source, head->ns);
}

/* Returns NULL unless the namespace is internal. The caller owns the result. */
static char *next_step(struct ployzctl *ctl, const struct deploy *record,
		       const struct lineage *requested)
{
	_cleanup_(head_freep) struct head *head = read_head(ctl, record->ns);
	const struct lineage *lineage = requested ?: safeguards_lineage(head, record->verb);

	if (!head)
		return nullptr;
	if (head->internal && head->n_services)
		return xasprintf(
			"run `ployzctl ns rm %s`, and then deploy it with --not-a-copy, or "
			"restore it without --internal",
			head->ns);
	if (head->internal)
		return xstrdup(operation_has(record->verb, TRAIT_FROM_BACKUP)
				       ? "repeat the command without --internal"
				       : "deploy it with --not-a-copy");
	return lineage && lineage->internal ? step_of_branch(ctl, head, lineage, requested)
					    : nullptr;
}

void isolation_explain(struct ployzctl *ctl, const struct deploy *record,
		       const struct lineage *requested)
{
	_cleanup_(strv_freep) char **hosts = nullptr;
	_cleanup_free_ char *step = nullptr, *list = nullptr;

	if (!record || !record->aborted || !record->failure || record->oom_killed ||
	    record->failure->code != FAILURE_FAILED || ctl->ended || ctl->signalled)
		return;
	step = next_step(ctl, record, requested);
	if (!step)
		return;
	hosts = isolation_lookups(ctl, record, 0);
	list = strv_join(hosts, ", ");
	terminal_line(stderr,
		      SESSION_ERROR_MARK "namespace %s is an internal copy, and cannot reach %s%s; "
					 "if it needs that, %s",
		      record->ns, hosts ? "the hosts that it has looked up: " : "the outside",
		      hosts ? list : "", step);
}
