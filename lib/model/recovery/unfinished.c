/* Schema of the record of an unfinished restore, and the rules for its end (pure). */
#include "lib/model/recovery/unfinished.h"

#include "lib/base/mem.h"
#include "lib/base/str.h"
#include "lib/model/namespace/operations.h"

static const struct codec_field unfinished_restore_fields[] = {
	FIELD_KEY(struct unfinished_restore, ns, "namespace", CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct unfinished_restore, volume, CODEC_NAME, .note = "absent: the whole namespace"),
	FIELD(struct unfinished_restore, arguments, CODEC_STRING,
	      .note = "of the command that continues it; absent: the record is removed"),
	FIELD(struct unfinished_restore, backup, CODEC_STRING, .note = "its id"),
	FIELD(struct unfinished_restore, began_s, CODEC_INT, .max = 1ll << 40, .flags = CODEC_OMIT,
	      .note = "seconds since the epoch"),
	FIELD(struct unfinished_restore, revision, CODEC_INT, .max = EPOCH_MAX, .flags = CODEC_OMIT,
	      .note = "of the namespace at that time"),
	FIELD(struct unfinished_restore, generation, CODEC_INT, .max = EPOCH_MAX,
	      .flags = CODEC_OMIT, .note = "of the volume at that time"),
	FIELD(struct unfinished_restore, overtaken, CODEC_INT, .max = EPOCH_MAX,
	      .flags = CODEC_OMIT,
	      .note = "the first revision that a later restore of one volume can have made"),
	FIELD_END,
};
const struct codec_schema unfinished_restore_schema = SCHEMA(unfinished_restore);

const struct unfinished_restore *unfinished_find(const struct offsite_state *state, const char *ns,
						 const char *volume)
{
	for (size_t i = 0; state && i < state->n_restores; i++)
		if (streq(state->restores[i].ns, ns) && streq(state->restores[i].volume, volume))
			return &state->restores[i];
	return NULL;
}

char *unfinished_target(const struct unfinished_restore *restore)
{
	return restore->volume ? xasprintf("%s/%s", restore->ns, restore->volume)
			       : xstrdup(restore->ns);
}

void unfinished_apply(struct offsite_state *state, const struct unfinished_restore *change)
{
	size_t kept = 0;

	for (size_t i = 0; i < state->n_restores; i++) {
		struct unfinished_restore *restore = &state->restores[i];

		if (streq(restore->ns, change->ns) && !restore->volume && change->arguments &&
		    !restore->overtaken)
			restore->overtaken = MIN2(change->revision, EPOCH_MAX - 1) + 1;
		if (streq(restore->ns, change->ns) &&
		    (!change->volume || streq(restore->volume, change->volume)))
			codec_clear(&unfinished_restore_schema, restore);
		else
			state->restores[kept++] = *restore;
	}
	state->n_restores = kept;
	if (change->arguments)
		codec_copy_into(&unfinished_restore_schema,
				array_add(state->restores, state->n_restores), change);
}

static bool may_be_own(const struct unfinished_restore *restore, int64_t revision)
{
	return revision > restore->revision &&
	       (!restore->overtaken || revision < restore->overtaken);
}

/* Also true if the head no longer has all revisions that the restore can have made. */
static bool has_restored(const struct head *head, const struct unfinished_restore *restore)
{
	for (size_t i = 0; i < head->n_earlier; i++)
		if (may_be_own(restore, head->earlier[i].revision) &&
		    operation_has(head->earlier[i].verb, TRAIT_FROM_BACKUP))
			return true;
	if (may_be_own(restore, head->revision) && operation_has(head->verb, TRAIT_FROM_BACKUP))
		return true;
	return head->revision - HEAD_EARLIER_MAX > restore->revision &&
	       restore->overtaken - 1 != restore->revision;
}

bool unfinished_is_obsolete(const struct unfinished_restore *restore, const struct head *head)
{
	const struct head_volume *record = NULL;

	if (!head)
		return false;
	if (!restore->volume)
		return (restore->overtaken || streq(head->restored, restore->backup)) &&
		       has_restored(head, restore);
	record = head_volume(head, restore->volume, NULL);
	return (record ? record->generation : 0) != restore->generation;
}
