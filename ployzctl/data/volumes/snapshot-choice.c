/* Decides which snapshots replace the data of volumes, and whether the operator has accepted the
 * loss (pure decision). */
#include "ployzctl/data/volumes/snapshot-choice.h"

#include "lib/model/rules/mounts.h"

/* How long a loss that was shown may be accepted. */
#define LOSS_VALID_USEC (15 * 60 * 1000000ull)
#define LOSS_DIGITS 8

bool choice_is_named(const struct inventory *inventory, const struct inventory_item *item,
		     const char *volume, const char *name, int64_t generation)
{
	if (volume && !streq(item->volume, volume))
		return false;
	if (!generation)
		return item == inventory_snapshot(inventory, item->volume, name, NULL);
	return (item->state == ITEM_SNAPSHOT || item->state == ITEM_STANDBY) &&
	       streq(item->copy->capture->name, name) && item->generation == generation;
}

bool choice_needs_generation(const struct inventory_item *item)
{
	return item->state == ITEM_STANDBY && inventory_ancestry(item) != ANCESTRY_ANCESTOR;
}

/* The volume stays on its machine, unless that has been removed. */
const char *choice_machine(const struct inventory_item *record,
			   const struct inventory_item *snapshot)
{
	if (!record || record->state == ITEM_LOST)
		return snapshot->machine;
	return record->state == ITEM_UNREACHABLE ? NULL : record->machine;
}

const struct inventory_item *choice_of_deploy(const struct inventory *inventory, int64_t revision,
					      const char *deploy)
{
	const struct inventory_item *found = NULL;

	for (size_t i = 0; i < inventory->n_items; i++) {
		const struct inventory_item *item = &inventory->items[i];
		const struct capture *capture =
			item->state == ITEM_SNAPSHOT ? item->copy->capture : NULL;

		if (capture && capture->kind == CAPTURE_DEPLOY &&
		    (deploy ? streq(item->copy->deploy, deploy) : capture->revision == revision) &&
		    (!found || ancestry_is_newer(item->copy, found->copy)))
			found = item;
	}
	return found;
}

bool choice_expects_snapshot(const struct release *release, const struct release *current,
			     const struct volume *volume)
{
	return volume->snapshot == SNAPSHOT_BEFORE_DEPLOY &&
	       services_mount(release->manifest, volume->name) &&
	       (!current || services_mount(current->manifest, volume->name));
}

/* --- the loss */

void loss_add(struct loss *loss, const struct inventory_item *snapshot, uint64_t now_usec)
{
	const struct capture *capture = snapshot->copy->capture;
	uint64_t taken_usec = 0;

	if (capture->taken && time_parse(capture->taken, &taken_usec) == 0 && taken_usec < now_usec)
		loss->age_usec = MAX2(loss->age_usec, now_usec - taken_usec);
	strbuf_printf(&loss->copies, "%s/%s %s %lld %s\n", snapshot->ns, snapshot->volume,
		      snapshot->machine, (long long)snapshot->generation, capture->taken ?: "-");
}

char *loss_age(uint64_t usec)
{
	const unsigned long long seconds = usec / 1000000, minutes = seconds / 60;

	if (minutes < 2)
		return xasprintf("%llus", seconds);
	return minutes < 60 ? xasprintf("%llum", minutes)
			    : xasprintf("%lluh%llum", minutes / 60, minutes % 60);
}

char *loss_text(const struct loss *loss, const char *age)
{
	_cleanup_free_ char *text = xasprintf("%s\n%s", age, loss->copies.text);
	_cleanup_free_ char *hash = hash_hex(text, strlen(text));

	return xasprintf("%s:%.*s", age, LOSS_DIGITS, hash);
}

/* The age grows between the command that shows it and the one that accepts it. */
bool loss_is_accepted(const struct loss *loss, const char *accepted)
{
	_cleanup_free_ char *age = xstrndup(accepted, strcspn(accepted, ":"));
	_cleanup_free_ char *shown = loss_text(loss, age);
	uint64_t shown_usec = 0;

	return streq(shown, accepted) && duration_parse(age, &shown_usec) == 0 &&
	       loss->age_usec <= shown_usec + LOSS_VALID_USEC;
}
