/* Leaves the removed namespaces out of a check, except those that another answer names. */
#include "lib/model/recovery/offsite.h"
#include "lib/model/recovery/unfinished.h"
#include "ployzctl/client/diagnosis/diagnosis.h"

#define PRESENT_USEC 400000ULL /* without an answer, all namespaces are read */

/* leased's list counts only if it covers the store's last head. */
char **status_present_namespaces(struct ployzctl *ctl)
{
	_cleanup_json_ json_t *status = NULL;
	_cleanup_free_ char *heads = subject_filter(SUBJECT_NAMESPACE);
	const struct entry_query query = { .stream = STREAM_INTENT,
					   .subject = heads,
					   .timeout_usec = PRESENT_USEC };
	_cleanup_free_ struct stream_entry *last = NULL;
	const json_t *present = NULL, *name = NULL;
	char **names = NULL;
	size_t i = 0;

	await_status(ctl, ctl->local, "leased", PRESENT_USEC, &status);
	present = json_object_get(status, "present");
	if (!present || await_raw_entry(ctl, &query, &last, NULL) < 0 || !last ||
	    (json_int_t)last->sequence != json_integer_value(json_object_get(present, "sequence")))
		return NULL;
	strv_push(&names, xstrdup(SYSTEM_NAMESPACE));
	json_array_foreach (json_object_get(present, "namespaces"), i, name)
		if (json_is_string(name))
			strv_push_unique(&names, xstrdup(json_string_value(name)));
	return names;
}

/* The caller owns the list. */
static char **named_namespaces(const struct status *status)
{
	char **names = NULL;

	if (status->history_ns && name_valid(status->history_ns))
		strv_push(&names, xstrdup(status->history_ns));
	for (size_t i = 0; status->records && i < status->records->count; i++)
		strv_push_unique(&names, xstrdup(status->records->items[i]->ns));
	for (size_t i = 0; status->offsite && i < status->offsite->n_restores; i++)
		strv_push_unique(&names, xstrdup(status->offsite->restores[i].ns));
	for (size_t i = 0; i < status->workload.n_responses; i++) {
		const struct agent_listed *listed = status->workload.responses[i].listed;

		for (size_t j = 0; listed && j < listed->n_instances; j++)
			strv_push_unique(&names, xstrdup(listed->instances[j].ns));
	}
	return names;
}

void status_add_removed(struct status *status)
{
	_cleanup_(strv_freep) char **names = named_namespaces(status);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	for (char **ns = names; ns && *ns; ns++) {
		if (strv_contains(status->present, *ns) ||
		    snapshot_add_removed(status->ctl, status->owned, *ns, &failure) == 0)
			continue;
		if (!status->records_error)
			status->records_error = steal(failure.message);
		return;
	}
}
