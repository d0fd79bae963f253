/* Chooses the copy on which a lost volume can continue, and words the next step (pure). */
#include "lib/model/salvage.h"

#include "lib/base/mem.h"
#include "lib/base/str.h"
#include "lib/model/descent.h"

struct find {
	const struct salvage_machine *machine;
	const struct volume_copy *copy; /* NULL: none was found */
};

/* --- the copies */

/* Returns the machine of the record, or NULL if that is not a member. */
static const struct salvage_machine *home_of(const struct salvage *s)
{
	for (size_t i = 0; s->record && i < s->n_machines; i++)
		if (streq(s->machines[i].member->id, s->record->machine))
			return &s->machines[i];
	return NULL;
}

const char *salvage_unknown(const struct salvage *s)
{
	const struct salvage_machine *home = home_of(s);

	for (size_t i = 0; i < s->n_machines; i++)
		if (&s->machines[i] != home && !s->machines[i].listed)
			return s->machines[i].member->id;
	return NULL;
}

static bool is_old(const struct volume_copy *copy)
{
	return copy->state == COPY_REPLACED || copy->state == COPY_KEPT;
}

static bool is_candidate(const struct salvage *s, const char *machine,
			 const struct volume_copy *copy)
{
	const struct head_volume *row = head_volume(s->head, s->volume, machine);

	if (!streq(copy->ns, s->head->ns) || !streq(copy->volume, s->volume) ||
	    !volume_copy_is_complete(copy))
		return false;
	if (s->record && s->record->mode == VOLUME_SHARED)
		return !row && !is_old(copy);
	if (copy->capture)
		return copy->capture->kind != CAPTURE_EXPORT &&
		       descent_of(s->record, copy) != DESCENT_EARLIER;
	if (is_old(copy))
		return true;
	return !(row && row->generation == copy->generation) &&
	       !(s->head->open && streq(s->head->open->deploy, copy->deploy));
}

/* Whether the copy is the recorded one on a disk that has joined again, or has succeeded it. */
static bool is_current(const struct salvage *s, const struct volume_copy *copy)
{
	return !is_old(copy) && (!s->record || copy->generation == s->record->generation ||
				 descent_is_ahead(s->record, copy->generation));
}

/* A copy has the writes up to the deploy that set its state. */
static bool is_newer(const struct salvage *s, const struct volume_copy *a,
		     const struct volume_copy *b)
{
	if (is_current(s, a) != is_current(s, b))
		return is_current(s, a);
	if (a->capture && b->capture)
		return descent_is_newer(a, b);
	if (a->opened && b->opened && a->opened != b->opened)
		return a->opened > b->opened;
	return a->generation > b->generation;
}

static struct find newest(const struct salvage *s, bool standby)
{
	struct find found = { NULL, NULL };

	for (size_t i = 0; i < s->n_machines; i++) {
		const struct salvage_machine *machine = &s->machines[i];

		for (size_t j = 0; machine->listed && j < machine->listed->n_copies; j++) {
			const struct volume_copy *copy = &machine->listed->copies[j];

			if (is_candidate(s, machine->member->id, copy) &&
			    descent_is_standby(s->record, copy) == standby &&
			    (!found.copy || is_newer(s, copy, found.copy)))
				found = (struct find){ machine, copy };
		}
	}
	return found;
}

/* --- whether `migrate --from-standby` can succeed */

char **salvage_group(const struct manifest *manifest, const struct service *service)
{
	char **names = NULL;

	for (size_t round = 0; round <= manifest->n_services; round++)
		for (size_t i = 0; i < manifest->n_services; i++) {
			const struct service *other = &manifest->services[i];
			bool joined = other == service;

			for (char **name = names; name && *name; name++)
				joined |= service_mounts(other, *name);
			for (size_t j = 0; joined && j < manifest->n_volumes; j++)
				if (manifest->volumes[j].mode != VOLUME_SHARED &&
				    service_mounts(other, manifest->volumes[j].name))
					strv_push_unique(&names,
							 xstrdup(manifest->volumes[j].name));
		}
	return names;
}

static bool is_among(const char *value, char *const *wanted)
{
	return !strv_count(wanted) || (value && strv_contains(wanted, value));
}

/* The label `arch` is optional, because the engine reports the architecture. */
bool salvage_admits(const struct placement *placement, const struct member *member)
{
	for (size_t i = 0; i < placement->labels.count; i++) {
		const struct pair *wanted = &placement->labels.items[i];
		const char *value = pairs_get(&member->labels, wanted->key);

		if (!streq(value, wanted->value) && (value || !streq(wanted->key, "arch")))
			return false;
	}
	return (is_among(member->id, placement->machines) ||
		is_among(member_name(member), placement->machines)) &&
	       is_among(member->region, placement->regions) &&
	       is_among(member->zone, placement->zones);
}

static bool has_standby(const struct head *head, const struct salvage_machine *machine,
			const char *volume)
{
	const struct head_volume *record = head_volume(head, volume, NULL);

	for (size_t i = 0; record && machine->listed && i < machine->listed->n_copies; i++)
		if (streq(machine->listed->copies[i].ns, head->ns) &&
		    descent_is_standby(record, &machine->listed->copies[i]))
			return true;
	return false;
}

/* A failover takes all volumes of the group, and is refused if one of them still has its data. */
static bool may_fail_over(const struct salvage *s, const struct salvage_machine *to,
			  const char *volume)
{
	const struct salvage_machine *home = home_of(s);
	const struct head_volume *record = head_volume(s->head, volume, s->record->machine);

	if (!record || !has_standby(s->head, to, volume))
		return false;
	if (home && home->listed &&
	    volume_copy_is_complete(
		    volume_listed_find(home->listed, s->head->ns, volume, record->generation)))
		return false;
	for (size_t i = 0; i < s->manifest->n_services; i++)
		if (service_mounts(&s->manifest->services[i], volume) &&
		    !salvage_admits(&s->manifest->services[i].placement, to->member))
			return false;
	return true;
}

/* Returns a service (borrowed) that can continue on the standbys of this machine, or NULL. */
static const struct service *failover_service(const struct salvage *s,
					      const struct salvage_machine *to)
{
	_cleanup_(strv_freep) char **group = NULL;
	const struct service *service = NULL;

	if (!s->record || !s->manifest || to->member->life_cycle != MACHINE_ACTIVE)
		return NULL;
	for (size_t i = 0; !service && i < s->manifest->n_services; i++)
		if (service_mounts(&s->manifest->services[i], s->volume))
			service = &s->manifest->services[i];
	group = salvage_group(s->manifest, service);
	for (char **volume = group; volume && *volume; volume++)
		if (!may_fail_over(s, to, *volume))
			return NULL;
	return group ? service : NULL;
}

/* Without --to, the newest standby of any volume of the group may choose the machine. */
static bool has_rival(const struct salvage *s, const struct salvage_machine *to)
{
	for (size_t i = 0; i < s->n_machines; i++)
		for (size_t j = 0; &s->machines[i] != to && j < s->head->n_volumes; j++)
			if (has_standby(s->head, &s->machines[i], s->head->volumes[j].name))
				return true;
	return false;
}

/* --- the steps */

static char *copy_text(const struct volume_copy *copy)
{
	const struct capture *capture = copy->capture;

	if (!capture)
		return xstrdup(is_old(copy) ? "the data from before the move"
					    : "the unrecorded copy");
	if (capture->kind == CAPTURE_STANDBY)
		return xasprintf("the standby of %s", capture->taken ?: "unknown age");
	return xasprintf("snapshot %s of %s", capture->name, capture->taken ?: "unknown age");
}

/* `dead` is a member that must be removed first, or NULL. */
static char *adoption(const char *machine, const struct volume_copy *copy, const char *dead)
{
	_cleanup_free_ char *what = copy_text(copy);
	struct strbuf text = STRBUF_INIT;

	strbuf_printf(&text, "to use %s, run ", what);
	if (dead)
		strbuf_printf(&text, "`ployzctl machine rm --force %s` and then ", dead);
	strbuf_printf(&text, "`ployzctl volume adopt %s/%s --on %s", copy->ns, copy->volume,
		      machine);
	if (is_old(copy))
		strbuf_printf(&text, " --from %s", copy->engine_name);
	strbuf_puts(&text, "`");
	return strbuf_steal(&text);
}

char *salvage_adoption(const char *machine, const struct volume_copy *copy)
{
	return adoption(machine, copy, NULL);
}

/* An adoption needs no service, no `placement` and no other volume, so it serves every other case.
 */
static char *step(const struct salvage *s, struct find found)
{
	const struct salvage_machine *home = home_of(s);
	const char *machine = found.machine->member->id;
	const struct service *service = descent_is_standby(s->record, found.copy)
						? failover_service(s, found.machine)
						: NULL;
	_cleanup_free_ char *what = NULL, *to = NULL;

	if (!service)
		return adoption(machine, found.copy,
				home && !home->listed ? home->member->id : NULL);
	what = copy_text(found.copy);
	to = has_rival(s, found.machine) ? xasprintf(" --to %s", machine) : xstrdup("");
	return xasprintf("to continue on machine %s with %s, run `ployzctl migrate %s/%s "
			 "--from-standby%s`",
			 machine, what, s->head->ns, service->name, to);
}

/* A standby comes before a newer old copy, which a restore or a failed move may have left. */
char *salvage_offer(const struct salvage *s)
{
	struct find standby = newest(s, true), other = newest(s, false);
	_cleanup_free_ char *standby_step = NULL, *other_step = NULL;

	if (!standby.copy)
		return other.copy ? step(s, other) : NULL;
	if (!other.copy || !is_newer(s, other.copy, standby.copy))
		return step(s, standby);
	standby_step = step(s, standby);
	other_step = step(s, other);
	if (is_current(s, other.copy))
		return xasprintf("%s; or, %s", other_step, standby_step);
	return xasprintf("%s; or, for later data, %s", standby_step, other_step);
}
