/* Prints what a drain or rebalance has moved and what stays, from the current state of the log. */
#include "ployzctl/cluster/drain.h"

struct awaited_records {
	const struct records *records; /* NULL until the read has ended */
	struct failure *failure;
};

static void on_records(const struct failure *failure, const struct records *records, void *userdata)
{
	struct awaited_records *awaited = userdata;

	awaited->records = records;
	if (failure)
		failure_copy(awaited->failure, failure);
}

/* Returns NULL after a signal. The heads are read last, so that the tally is current. */
static struct drain_tally *read_tally(struct drain *drain, struct failure *failure)
{
	struct ployzctl *ctl = drain->ctl;
	struct awaited_records awaited = { .failure = failure };
	_cleanup_(drain_heads_clear) struct map heads = MAP_INIT;
	_cleanup_(records_read_freep) struct records_read *read =
		records_read(ctl, NULL, NULL, on_records, &awaited);

	while (!awaited.records && sd_event_run(ctl->loop, UINT64_MAX) >= 0)
		;
	if (!awaited.records || failure_is_set(failure) ||
	    (drain_heads_read(ctl, &heads, failure) < 0 && !heads.count))
		return NULL;
	return drain_tally_make(drain, &heads, awaited.records);
}

static char *count_text(const struct drain_item *items, size_t count)
{
	size_t slots = 0, volumes = 0;
	struct strbuf text = STRBUF_INIT;

	for (size_t i = 0; i < count; i++) {
		slots += !!items[i].service;
		volumes += !!items[i].volume;
	}
	if (slots)
		strbuf_printf(&text, "%zu slot%s", slots, slots == 1 ? "" : "s");
	if (volumes)
		strbuf_printf(&text, "%s%zu volume%s", slots ? " and " : "", volumes,
			      volumes == 1 ? "" : "s");
	return slots || volumes ? strbuf_steal(&text) : xstrdup("nothing");
}

static void print_tally(const struct drain *drain, const char *subject,
			const struct drain_tally *tally, bool complete)
{
	_cleanup_free_ char *moved = count_text(tally->moved, tally->n_moved);
	_cleanup_free_ char *stays = count_text(tally->stays, tally->n_stays);
	_cleanup_(strv_freep) char **lines = drain_tally_lines(tally);

	if (drain->relocation.spread || !complete)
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
	return complete ? (int)tally->n_stays : -EIO;
}
