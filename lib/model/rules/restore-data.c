/* Decides whether a restore gives a volume its backup, its standby, no data or no change
 * (pure decision). */
#include "lib/model/rules/restore-data.h"

#include "lib/base/mem.h"
#include "lib/base/str.h"
#include "lib/model/rules/ancestry.h"

const struct head_volume *restore_data_record(const struct restore_placement_input *input,
					      const char *volume)
{
	return input->head ? head_volume(input->head, volume, NULL) : NULL;
}

const struct copy_holder *restore_data_holder(const struct restore_placement_input *input,
					      const struct head_volume *record)
{
	for (size_t i = 0; record && i < input->n_machines; i++)
		if (input->machines[i].listed &&
		    streq(input->machines[i].member->id, record->machine))
			return &input->machines[i];
	return NULL;
}

bool restore_data_is_lost(const struct restore_placement_input *input,
			  const struct head_volume *record)
{
	const struct copy_holder *holder = restore_data_holder(input, record);

	return !holder ||
	       !volume_copy_is_complete(volume_listed_find(holder->listed, input->head->ns,
							   record->name, record->generation));
}

const struct volume_copy *restore_data_snapshot(const struct restore_placement_input *input,
						const struct restore_data *source,
						const struct copy_holder *machine)
{
	const struct volume_copy *found = NULL;

	for (size_t i = 0; machine->listed && i < machine->listed->n_copies; i++) {
		const struct volume_copy *copy = &machine->listed->copies[i];

		if ((copy->state != COPY_KEPT && copy->state != COPY_CONFIRMED) || !copy->capture ||
		    copy->absent || !streq(copy->ns, input->manifest->ns) ||
		    !streq(copy->volume, source->data.volume) ||
		    !streq(copy->capture->name, source->data.snapshot))
			continue;
		if (source->standby && copy != source->standby)
			continue;
		if (!found || ancestry_is_newer(copy, found))
			found = copy;
	}
	return found;
}

static void find_standby(const struct copy_holder *machine, const char *ns,
			 const struct head_volume *record, struct restore_data *source)
{
	for (size_t i = 0; machine->listed && i < machine->listed->n_copies; i++) {
		const struct volume_copy *copy = &machine->listed->copies[i];

		if (!streq(copy->ns, ns) || !ancestry_is_standby(record, copy) ||
		    (source->standby && !ancestry_is_newer(copy, source->standby)))
			continue;
		source->standby = copy;
		source->data.preferred = machine->member->id;
		source->data.bytes = MAX2(copy->bytes, (int64_t)0);
	}
}

static int refuse_without_copy(const struct restore_placement_input *input,
			       const struct head_volume *record, struct failure *failure)
{
	const char *ns = input->manifest->ns;
	_cleanup_(strbuf_clear) struct strbuf hint = STRBUF_INIT;

	strbuf_printf(
		&hint,
		"look for a copy with `ployzctl volume show %s/%s`; to give its data up, run ", ns,
		record->name);
	for (size_t i = 0; i < input->n_machines; i++)
		if (!input->machines[i].listed &&
		    streq(input->machines[i].member->id, record->machine))
			strbuf_printf(&hint, "`ployzctl machine rm --force %s` and ",
				      record->machine);
	strbuf_printf(&hint, "`ployzctl volume rm %s/%s`", ns, record->name);
	return failure_set(
		failure, FAILURE_NOT_FOUND, hint.text,
		"cannot restore volume %s/%s: it is lost, and has neither a backup nor a standby",
		ns, record->name);
}

static int find_chosen(const struct restore_placement_input *input, const char *volume,
		       struct restore_data *ret)
{
	for (size_t i = 0; i < input->n_chosen; i++)
		if (streq(input->chosen[i].data.volume, volume)) {
			*ret = input->chosen[i];
			return 1;
		}
	return 0;
}

int restore_data_choose(const struct restore_placement_input *input, const char *volume,
			struct restore_data *ret, struct failure *failure)
{
	const struct head_volume *record = restore_data_record(input, volume);
	const bool lost = record && !record->uncommitted && restore_data_is_lost(input, record);
	const bool wanted =
		!input->volume || streq(input->volume, volume) || (lost && !record->unsaved);
	struct restore_data source = { .kind = RESTORE_DATA_STANDBY,
				       { .volume = volume, .snapshot = STANDBY_NAME } };

	if (input->chosen)
		return find_chosen(input, volume, ret);
	for (size_t i = 0; wanted && i < input->n_backups; i++)
		if (streq(input->backups[i].volume, volume))
			source = (struct restore_data){ .kind = RESTORE_DATA_BACKUP,
							input->backups[i] };
	if (source.kind != RESTORE_DATA_BACKUP && !lost && streq(input->volume, volume))
		return failure_set(failure, FAILURE_NOT_FOUND, "run `ployzctl offsite ls`",
				   "cannot restore volume %s/%s: %s", input->manifest->ns, volume,
				   record && record->unsaved
					   ? "it has `backup: false`, and keeps its data"
					   : "no backup has it");
	if (source.kind != RESTORE_DATA_BACKUP && !lost)
		return 0;
	for (size_t i = 0; source.kind == RESTORE_DATA_STANDBY && i < input->n_machines; i++)
		find_standby(&input->machines[i], input->manifest->ns, record, &source);
	if (source.kind == RESTORE_DATA_STANDBY && !source.standby) {
		if (!record->unsaved)
			return refuse_without_copy(input, record, failure);
		source = (struct restore_data){ .kind = RESTORE_DATA_EMPTY,
						{ .volume = volume,
						  .snapshot = RESTORATION_EMPTY } };
	}
	if (!source.data.snapshot)
		source.data.snapshot = RESTORATION_LABEL "backup";
	*ret = source;
	return 1;
}
