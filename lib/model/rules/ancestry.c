/* Orders the snapshots of a volume by the log, and finds from which of them its data descends
 * (pure). */
#include "lib/model/rules/ancestry.h"

#include <string.h>

#include "lib/base/mem.h"
#include "lib/base/str.h"
#include "lib/model/rules/restore-placement.h"

/* A deploy gives a new copy the first generation above its epoch that is free. */
int64_t ancestry_first_epoch(int64_t generation)
{
	return generation - 1;
}

int64_t ancestry_made_epoch(const struct volume_copy *copy)
{
	return copy->promoted ?: ancestry_first_epoch(copy->generation);
}

int64_t ancestry_epoch(const struct volume_copy *copy)
{
	return copy->capture->epoch ?: ancestry_first_epoch(copy->generation);
}

bool ancestry_is_newer(const struct volume_copy *a, const struct volume_copy *b)
{
	return ancestry_epoch(a) > ancestry_epoch(b);
}

enum ancestry ancestry_of_epoch(const struct head_volume *record, int64_t epoch)
{
	for (size_t i = 0; i < record->n_gaps; i++)
		if (epoch > record->gaps[i].after && epoch < record->gaps[i].before)
			return record->gaps[i].after ? ANCESTRY_LOST : ANCESTRY_EARLIER;
	return ANCESTRY_ANCESTOR;
}

static bool ends_in(const struct gap *gap, int64_t first, int64_t last)
{
	return gap && first < gap->before && last > gap->after && last <= gap->before;
}

const struct gap *ancestry_gap_of(const struct head_volume *record, int64_t first, int64_t last)
{
	const struct gap *found = NULL;

	for (size_t i = 0; record && i <= record->n_gaps; i++) {
		const struct gap *gap = i < record->n_gaps ? &record->gaps[i] : record->rewound;

		if (ends_in(gap, first, last) && (!found || gap->after < found->after))
			found = gap;
	}
	for (size_t i = 0; record && i < record->n_rewinds; i++)
		if (ends_in(&record->rewinds[i], first, last) &&
		    (!found || record->rewinds[i].after < found->after))
			found = &record->rewinds[i];
	return found;
}

bool ancestry_is_download(const struct capture *capture)
{
	return !capture->source && str_starts(capture->name ?: "", RESTORATION_LABEL);
}

enum ancestry ancestry_of(const struct head_volume *record, const struct volume_copy *copy)
{
	enum ancestry ancestry = ANCESTRY_ANCESTOR;

	/* A download counts as an ancestor, because its epoch dates its arrival and not its
	 * data. */
	if (!record || ancestry_is_download(copy->capture))
		return ANCESTRY_ANCESTOR;
	ancestry = ancestry_of_epoch(record, ancestry_epoch(copy));
	if (ancestry == ANCESTRY_ANCESTOR && ancestry_is_ahead(record, copy->capture->source))
		return ANCESTRY_LOST;
	return ancestry;
}

const char *ancestry_text(enum ancestry ancestry)
{
	return ancestry == ANCESTRY_EARLIER ? "is of an earlier volume with this name"
					    : "has writes that the volume has lost";
}

bool ancestry_is_standby(const struct head_volume *record, const struct volume_copy *copy)
{
	return copy->capture && copy->capture->kind == CAPTURE_STANDBY && !copy->absent &&
	       (!record || streq(record->name, copy->volume)) &&
	       ancestry_of(record, copy) == ANCESTRY_ANCESTOR;
}

bool ancestry_is_ahead(const struct head_volume *record, int64_t generation)
{
	int64_t known = record->n_gaps ? record->gaps[record->n_gaps - 1].before : 0;

	return generation > record->generation && ancestry_first_epoch(generation) > known;
}

bool ancestry_copy_is_ahead(const struct head_volume *record, const struct volume_copy *copy)
{
	return copy->generation != record->generation &&
	       ancestry_is_ahead(record, copy->promoted ? copy->promoted + 1 : copy->generation);
}

bool ancestry_has_succeeded(const struct head_volume *record, const struct volume_copy *copy)
{
	return record->mode != VOLUME_SHARED && copy->state == COPY_LIVE &&
	       (copy->guarded || copy->received) && ancestry_copy_is_ahead(record, copy);
}

char *ancestry_ahead_step(const char *ns, const struct head_volume *record, const char *machine,
			  int64_t generation)
{
	return xasprintf("to continue with the newer data, run `ployzctl volume adopt %s/%s --on "
			 "%s`; to delete it, run `ployzctl volume rm %s/%s --on %s --generation "
			 "%lld`",
			 ns, record->name, machine, ns, record->name, machine,
			 (long long)generation);
}

char *ancestry_snapshot_step(const struct volume_copy *copy, const char *machine)
{
	return xasprintf("to replace the volume's data with it, run `ployzctl volume restore %s/%s "
			 "%s --generation %lld`; to delete it, run `ployzctl volume rm %s/%s "
			 "--on %s --generation %lld`",
			 copy->ns, copy->volume, copy->capture->name, (long long)copy->generation,
			 copy->ns, copy->volume, machine, (long long)copy->generation);
}

bool ancestry_is_held(const struct head_volume *record, const struct volume_copy *copy)
{
	return copy->capture->held &&
	       !(record && record->rewound && record->rewound->after == ancestry_epoch(copy));
}

char *ancestry_held_text(const struct volume_copy *copy, const char *machine)
{
	_cleanup_free_ char *size = size_human((uint64_t)copy->capture->bytes);

	return xasprintf("volume %s/%s has lost more than half of its data, so its standby of %s "
			 "(%s) stays on machine %s until %s",
			 copy->ns, copy->volume, copy->capture->taken ?: "unknown age", size,
			 machine, copy->capture->held);
}

const struct head_volume *ancestry_needs_image(const struct head *head,
					       const struct head_service *service,
					       const char *machine)
{
	const char *home = service->n_slots && service->digest ? service->slots[0].machine : NULL;

	for (size_t i = 1; home && i < service->n_slots; i++)
		if (!streq(service->slots[i].machine, home))
			return NULL;
	for (size_t i = 0; home && i < head->n_volumes; i++)
		if (streq(head->volumes[i].machine, home) &&
		    strv_contains(head->volumes[i].standbys, machine))
			return &head->volumes[i];
	return NULL;
}

static void append_gap(struct gap **gaps, size_t *count, int64_t after, int64_t epoch)
{
	if (after + 1 >= epoch)
		return;
	if (*count >= GAPS_MAX) {
		(*gaps)[1].after = MIN2((*gaps)[0].after, (*gaps)[1].after);
		memmove(*gaps, *gaps + 1, --*count * sizeof(**gaps));
	}
	*array_add(*gaps, *count) = (struct gap){ after, epoch };
}

void ancestry_add_gap(struct head_volume *record, int64_t after, int64_t epoch)
{
	if (!after)
		record->n_gaps = 0;
	append_gap(&record->gaps, &record->n_gaps, after, epoch);
}

void ancestry_add_rewind(struct head_volume *record, int64_t after, int64_t epoch)
{
	append_gap(&record->rewinds, &record->n_rewinds, after, epoch);
}

void ancestry_add_ancestor(struct head_volume *record, int64_t epoch)
{
	_cleanup_free_ struct gap *gaps = steal(record->gaps);
	size_t count = record->n_gaps;

	record->n_gaps = 0;
	for (size_t i = 0; i < count; i++) {
		bool inside = epoch > gaps[i].after && epoch < gaps[i].before;

		ancestry_add_gap(record, gaps[i].after, inside ? epoch : gaps[i].before);
		if (inside)
			ancestry_add_gap(record, epoch, gaps[i].before);
	}
}

void ancestry_set_rewound(struct head_volume *record, int64_t after, int64_t epoch)
{
	if (record->rewound)
		ancestry_add_rewind(record, record->rewound->after, record->rewound->before);
	while (record->n_rewinds && record->rewinds[record->n_rewinds - 1].before > after)
		record->n_rewinds--;
	free(steal(record->rewound));
	if (!after)
		return;
	record->rewound = xmalloc(sizeof(*record->rewound));
	*record->rewound = (struct gap){ after, epoch };
}
