/* Prints what a drain or rebalance has moved and what stays, from the current state of the log. */
#include "ployzctl/cluster/machines/drain.h"

void drain_show_plans(const struct drain *drain, json_t *document)
{
	json_t *plans = json_array();

	json_object_set_new(document, "plans", plans);
	for (struct map_item *i = NULL; (i = map_next(&drain->jobs, i));) {
		const struct drain_job *job = i->value;

		if (job->plan && drain->ctl->options.json)
			json_array_append_new(plans, codec_encode(&plan_schema, job->plan));
		else if (job->plan && job->plan->changes)
			drain_job_print(job, stdout);
		else if (job->plan)
			terminal_line(stdout, "%s: nothing to change", i->key);
	}
}

/* Returns NULL after a signal. The heads are read last, so that the tally is current. */
static struct drain_tally *read_tally(struct drain *drain, struct failure *failure)
{
	struct ployzctl *ctl = drain->ctl;
	_cleanup_(drain_heads_clear) struct map heads = MAP_INIT;
	_cleanup_(inventory_clear) struct inventory inventory = { 0 };
	_cleanup_(records_clear) struct records records = { 0 };
	const bool heals = drain->relocation.heal; /* it reports only its own work */
	struct drain_tally *tally;

	if ((!heals && records_read(ctl, NULL, NULL, &records, failure) < 0) ||
	    (!heals && drain->relocation.from &&
	     inventory_gather(ctl, NULL, NULL, INVENTORY_STATES, &inventory, failure) < 0) ||
	    (drain_heads_read(ctl, &heads, failure) < 0 && !heads.count))
		return NULL;
	tally = drain_tally_make(drain, &heads, &records);
	drain_tally_copies(tally, drain, &inventory);
	return tally;
}

enum noun { NOUN_SLOT, NOUN_VOLUME, NOUN_SNAPSHOT, NOUN_STANDBY, NOUN_COUNT };

static char *count_text(const struct drain_item *items, size_t count)
{
	static const char *const nouns[NOUN_COUNT] = { "slot", "volume", "snapshot", "standby" };
	size_t counts[NOUN_COUNT] = { 0 }, left = 0;
	struct strbuf text = STRBUF_INIT;

	for (size_t i = 0; i < count; i++)
		if (items[i].snapshot)
			counts[streq(items[i].snapshot, STANDBY_NAME) ? NOUN_STANDBY
								      : NOUN_SNAPSHOT]++;
		else if (items[i].service || items[i].volume)
			counts[items[i].service ? NOUN_SLOT : NOUN_VOLUME]++;
	for (size_t i = 0; i < NOUN_COUNT; i++)
		left += counts[i] > 0;
	if (!left)
		return xstrdup("nothing");
	for (size_t i = 0; i < NOUN_COUNT; i++) {
		if (!counts[i])
			continue;
		strbuf_printf(&text, "%zu %s%s", counts[i], nouns[i], counts[i] == 1 ? "" : "s");
		if (--left)
			strbuf_puts(&text, left == 1 ? " and " : ", ");
	}
	return strbuf_steal(&text);
}

static void print_tally(const struct drain *drain, const char *subject,
			const struct drain_tally *tally, bool complete)
{
	_cleanup_free_ char *moved = count_text(tally->moved, tally->n_moved);
	_cleanup_free_ char *stays = count_text(tally->stays, tally->n_stays);
	_cleanup_(strv_freep) char **lines = drain_tally_lines(tally);

	if (drain->relocation.spread || drain->relocation.heal || !complete ||
	    (tally->unlisted && !tally->n_stays))
		terminal_line(stdout, "%s: %s moved", subject, moved);
	else
		terminal_line(stdout, "%s: %s moved off, %s %s", subject, moved, stays,
			      tally->n_stays > 1 ? "stay" : "stays");
	for (char **line = lines; line && *line; line++) {
		_cleanup_free_ char *text = session_next_step(*line);

		terminal_line(stdout, "  %s", text);
	}
}

int drain_report(struct drain *drain, const char *subject, json_t *document)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(drain_tally_freep) struct drain_tally *tally = read_tally(drain, &failure);
	bool complete = tally && !failure_is_set(&failure);

	if (tally && drain->ctl->options.json) {
		/* A missing list means that its contents are unknown. */
		if (complete)
			json_object_update_new(document, json_pack("{s:[], s:[], s:[]}", "moved",
								   "stays", "cleanup_pending"));
		json_object_update_new(document, codec_encode(&drain_tally_schema, tally));
	} else if (tally) {
		print_tally(drain, subject, tally, complete);
	}
	if (failure_is_set(&failure))
		session_refuse((enum failure_code)failure.code, failure.hint,
			       "cannot list all that stays: %s", failure.message);
	return complete ? (int)(tally->n_stays + strv_count(tally->unlisted)) : -EIO;
}
