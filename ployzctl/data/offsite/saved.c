/* Decides what the store records of a backup: the last good copy of each volume, and whether the
 * backup is complete (pure decision). */
#include "ployzctl/data/offsite/offsite.h"

static void add_copy(struct offsite_saved *row, char *volume, struct offsite_copy copy)
{
	codec_copy_into(&offsite_volume_schema, array_add(row->copies, row->n_copies),
			&(struct offsite_volume){ volume, copy.at_s, copy.epoch, copy.bytes,
						  copy.backup, copy.mark });
}

/* Returns no time before the start of the backup, so that --at with the result selects this backup
 * even if the clock of the snapshot's machine is behind. */
int64_t saved_instant(const struct catalogue *catalogue, const struct saved_namespace *saved)
{
	return MAX2(catalogue->began_s, (int64_t)(time_or_zero(saved->taken) / 1000000));
}

static void add_copies(const struct offsite_state *state, const struct catalogue *catalogue,
		       const struct saved_namespace *saved, bool own, struct offsite_saved *row)
{
	struct offsite_copy before;

	for (size_t i = 0; i < saved->n_volumes; i++) {
		const struct part *part = &saved->volumes[i];
		struct offsite_mark mark = { catalogue->id, catalogue->began_s, part->epoch };
		struct offsite_copy copy = { .at_s = saved_instant(catalogue, saved),
					     .epoch = own ? part->epoch : 0,
					     .bytes = part->bytes,
					     .backup = catalogue->id };

		if (own && part->marked)
			copy.mark = &mark;
		else if (offsite_copy_of(state, row->ns, part->name, &before))
			copy.mark = before.mark;
		/* Keeps the previous record of a rewound volume, because the pinned backup has the
		 * newer writes. */
		if (part->rewound && copy.mark &&
		    strv_contains(catalogue->link.pinned, copy.mark->backup))
			offsite_copy_of(state, row->ns, part->name, &copy);
		add_copy(row, part->name, copy);
	}
	for (char **volume = saved->lost; volume && *volume; volume++)
		if (offsite_copy_of(state, row->ns, *volume, &before))
			add_copy(row, *volume, before);
}

void saved_note(struct offsite_state *state, const struct catalogue *catalogue,
		const struct saved_namespace *saved, bool own)
{
	struct offsite_saved *before = offsite_saved_of(state, saved->head->ns);
	struct offsite_saved row = { .ns = xstrdup(saved->head->ns),
				     .hash = xstrdup(saved->head->hash) };

	add_copies(state, catalogue, saved, own, &row);
	for (size_t i = 0; i < saved->n_images; i++)
		strv_push(&row.images, xstrdup(saved->images[i].name));
	if (!saved->lost) {
		row.at_s = catalogue->began_s;
		row.epoch = own ? saved->head->epoch : 0;
		for (size_t i = 0; i < saved->n_volumes; i++)
			strv_push(&row.volumes, xstrdup(saved->volumes[i].name));
	} else if (before) {
		row.at_s = before->at_s;
		row.epoch = before->epoch;
		row.volumes = steal(before->volumes);
	}
	if (before)
		codec_clear(&offsite_saved_schema, before);
	else
		before = array_add(state->saved, state->n_saved);
	*before = row;
}

void saved_update(struct offsite_state *state, const struct catalogue *catalogue,
		  const struct listed_backup *backup)
{
	_cleanup_(strv_freep) char **existing = listed_backup_namespaces(backup);

	for (size_t i = state->n_saved; i-- > 0;)
		if (!strv_contains(existing, state->saved[i].ns)) {
			codec_clear(&offsite_saved_schema, &state->saved[i]);
			state->saved[i] = state->saved[--state->n_saved];
		}
	for (size_t i = 0; i < catalogue->n_namespaces; i++)
		saved_note(state, catalogue, &catalogue->namespaces[i], true);
	if (listed_backup_is_complete(backup) && !backup->outside)
		state->completed_s = catalogue->began_s;
}
