/* Decides with which commands a lost volume continues on one of its copies (pure). */
#include "lib/base/mem.h"
#include "lib/base/str.h"
#include "lib/model/rules/copy-ranking.h"

/* Returns the machine of the record, or NULL if that is not a member. */
static const struct copy_holder *home_of(const struct copy_search *s)
{
	for (size_t i = 0; s->record && i < s->n_machines; i++)
		if (streq(s->machines[i].member->id, s->record->machine))
			return &s->machines[i];
	return NULL;
}

const char *copy_ranking_unknown(const struct copy_search *s)
{
	const struct copy_holder *home = home_of(s);

	for (size_t i = 0; i < s->n_machines; i++)
		if (&s->machines[i] != home && !s->machines[i].listed)
			return s->machines[i].member->id;
	return NULL;
}

/* --- failovers */

char **copy_ranking_group(const struct manifest *manifest, const struct service *service)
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
bool copy_ranking_admits(const struct placement *placement, const struct member *member)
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

/* Returns the machine's newest standby of a volume, or NULL. */
static const struct volume_copy *standby_on(const struct head *head,
					    const struct copy_holder *machine, const char *volume)
{
	const struct head_volume *record = head_volume(head, volume, NULL);
	const struct volume_copy *found = NULL;

	for (size_t i = 0; machine->listed && i < machine->listed->n_copies; i++) {
		const struct volume_copy *copy = &machine->listed->copies[i];

		if (streq(copy->ns, head->ns) && streq(copy->volume, volume) &&
		    ancestry_is_standby(record, copy) && (!found || ancestry_is_newer(copy, found)))
			found = copy;
	}
	return found;
}

static char *volume_obstacle(const struct copy_search *s, const struct copy_holder *to,
			     const char *volume)
{
	const struct copy_holder *home = home_of(s);
	const struct head_volume *record =
		s->record ? head_volume(s->head, volume, s->record->machine) : NULL;

	if (!record)
		return xasprintf("volume %s is not recorded on the same machine", volume);
	if (!standby_on(s->head, to, volume))
		return xasprintf("volume %s has no standby on machine %s", volume, to->member->id);
	if (home && home->listed &&
	    volume_copy_is_complete(
		    volume_listed_find(home->listed, s->head->ns, volume, record->generation)))
		return xasprintf("machine %s still has volume %s", record->machine, volume);
	for (size_t i = 0; i < s->manifest->n_services; i++) {
		const struct service *service = &s->manifest->services[i];

		if (service_mounts(service, volume) &&
		    !copy_ranking_admits(&service->placement, to->member))
			return xasprintf("the `placement` of service %s excludes machine %s",
					 service->name, to->member->id);
	}
	return NULL;
}

/* Returns why the volumes cannot fail over together, or NULL. */
static char *group_obstacle(const struct copy_search *s, const struct copy_holder *to,
			    char *const *group)
{
	char *obstacle = NULL;

	if (to->member->life_cycle != MACHINE_ACTIVE)
		return xasprintf("machine %s is not active", to->member->id);
	for (; !obstacle && group && *group; group++)
		obstacle = volume_obstacle(s, to, *group);
	return obstacle;
}

/* Returns the oldest of the machine's standbys of these volumes, or NULL if it lacks one. */
static const struct volume_copy *oldest_on(const struct head *head,
					   const struct copy_holder *machine, char *const *group)
{
	const struct volume_copy *oldest = NULL;

	for (; group && *group; group++) {
		const struct volume_copy *copy = standby_on(head, machine, *group);

		if (!copy)
			return NULL;
		if (!oldest || ancestry_is_newer(oldest, copy))
			oldest = copy;
	}
	return oldest;
}

const struct copy_holder *copy_ranking_failover_machine(const struct copy_search *s,
							const struct service *service)
{
	_cleanup_(strv_freep) char **group = copy_ranking_group(s->manifest, service);
	const struct copy_holder *best = NULL;
	const struct volume_copy *best_copy = NULL;
	bool best_usable = false;

	for (size_t i = 0; i < s->n_machines; i++) {
		const struct volume_copy *copy = oldest_on(s->head, &s->machines[i], group);
		_cleanup_free_ char *obstacle = group_obstacle(s, &s->machines[i], group);
		const bool usable = !obstacle;

		if (!copy || (best_usable && !usable) ||
		    (best && usable == best_usable && !ancestry_is_newer(copy, best_copy)))
			continue;
		best = &s->machines[i];
		best_copy = copy;
		best_usable = usable;
	}
	return best;
}

struct fill *copy_ranking_fills(const struct copy_search *s, const struct ranked_copy *choice,
				size_t *ret_count)
{
	_cleanup_(strv_freep) char **group = copy_ranking_group(s->manifest, choice->service);
	struct fill *fills = NULL;
	size_t count = 0;

	for (char **volume = group; volume && *volume; volume++) {
		const struct volume_copy *copy = standby_on(s->head, choice->machine, *volume);

		if (copy)
			*array_add(fills, count) = (struct fill){
				.volume = xstrdup(*volume),
				.machine = xstrdup(choice->machine->member->id),
				.from = xstrdup(choice->machine->member->id),
				.generation = copy->generation,
				.driver = copy->driver,
				.snapshot = xstrdup(copy->capture->name),
			};
	}
	*ret_count = count;
	return fills;
}

void copy_ranking_fills_free(struct fill *fills, size_t count)
{
	for (size_t i = 0; i < count; i++)
		codec_clear(&fill_schema, &fills[i]);
	free(fills);
}

/* The command needs --to only if another machine has a standby too. */
static char *failover_command(const struct copy_search *s, const struct ranked_copy *choice)
{
	bool several = false;

	for (size_t i = 0; i < s->n_machines; i++)
		several |= &s->machines[i] != choice->machine &&
			   standby_on(s->head, &s->machines[i], s->volume);
	return xasprintf("ployzctl migrate %s/%s --from-standby%s%s", s->head->ns,
			 choice->service->name, several ? " --to " : "",
			 several ? choice->machine->member->id : "");
}

/* --- adoptions */

bool copy_ranking_is_old(const struct volume_copy *copy)
{
	return copy->state == COPY_REPLACED || copy->state == COPY_KEPT || copy->capture;
}

const struct volume_copy *copy_ranking_default_copy(const struct volume_listed *listed,
						    const char *ns, const char *volume)
{
	const struct volume_copy *found = NULL;

	for (size_t i = 0; listed && i < listed->n_copies; i++) {
		const struct volume_copy *copy = &listed->copies[i];

		if (streq(copy->ns, ns) && streq(copy->volume, volume) &&
		    volume_copy_is_complete(copy) && !copy_ranking_is_old(copy) &&
		    (!found || copy->generation > found->generation))
			found = copy;
	}
	return found;
}

char *copy_ranking_adopt_command(const char *machine, const struct volume_listed *listed,
				 const struct volume_copy *copy)
{
	const char *source = copy->engine_name ?: "ENGINE-VOLUME";
	const bool named =
		copy_ranking_is_old(copy) ||
		(listed && copy != copy_ranking_default_copy(listed, copy->ns, copy->volume));

	return xasprintf("ployzctl volume adopt %s/%s --on %s%s%s", copy->ns, copy->volume, machine,
			 named ? " --from " : "", named ? source : "");
}

/* Returns the first service that mounts the volume, or NULL. */
static const struct service *mounting_service(const struct copy_search *s)
{
	for (size_t i = 0; s->manifest && i < s->manifest->n_services; i++)
		if (service_mounts(&s->manifest->services[i], s->volume))
			return &s->manifest->services[i];
	return NULL;
}

/* Whether the `placement` of every service that mounts the volume permits the member. */
static bool admits_services(const struct copy_search *s, const struct member *member)
{
	for (size_t i = 0; s->manifest && i < s->manifest->n_services; i++)
		if (service_mounts(&s->manifest->services[i], s->volume) &&
		    !copy_ranking_admits(&s->manifest->services[i].placement, member))
			return false;
	return true;
}

/* Returns the command that moves the adopted volume to where its services may run, or NULL. */
static char *migrate_command(const struct copy_search *s)
{
	const struct service *service = mounting_service(s);

	for (size_t i = 0; service && i < s->n_machines; i++) {
		const struct member *member = s->machines[i].member;

		if (s->machines[i].listed && member->life_cycle == MACHINE_ACTIVE &&
		    admits_services(s, member))
			return xasprintf("ployzctl migrate %s/%s --to %s", s->head->ns,
					 service->name, member->id);
	}
	return NULL;
}

/* An adoption only changes the record. A rollback to the committed revision starts the services,
 * also after the commits of other recoveries. */
static char **adoption_commands(const struct copy_search *s, struct ranked_copy *choice)
{
	const struct copy_holder *home = home_of(s);
	const struct member *to = choice->machine->member;
	const bool mounted = s->manifest ? mounting_service(s) != NULL : s->head->n_services > 0;
	char **commands = NULL, *migration = NULL;

	if (home && !home->listed)
		strv_push(&commands, xasprintf("ployzctl machine rm --force %s", home->member->id));
	strv_push(&commands,
		  copy_ranking_adopt_command(to->id, choice->machine->listed, choice->copy));
	if (!mounted)
		return commands;
	if (!admits_services(s, to)) {
		migration = migrate_command(s);
		choice->needs_placement = !migration;
		if (migration)
			strv_push(&commands, migration);
		return commands;
	}
	if (to->life_cycle != MACHINE_ACTIVE)
		strv_push(&commands, xasprintf("ployzctl machine activate %s", to->id));
	strv_push(&commands, xasprintf("ployzctl rollback %s --to %lld", s->head->ns,
				       (long long)s->head->revision));
	return commands;
}

/* A copy that lacks no write is adopted as it is, and one in an unsettled move cannot be read. */
bool copy_ranking_is_readable(const struct ranked_copy *choice)
{
	const struct volume_copy *copy = choice->copy;

	if (choice->current || choice->ancestry == ANCESTRY_EARLIER)
		return false;
	return !copy || copy_ranking_is_old(copy) || copy->state == COPY_LIVE;
}

bool copy_ranking_needs_failover(const struct copy_search *s)
{
	const struct copy_holder *home = home_of(s);

	return s->record && s->record->mode != VOLUME_SHARED && mounting_service(s) &&
	       !(home && home->listed);
}

/* --- the method */

/* Chooses a restore for the backup, a failover for a standby without an obstacle, and otherwise an
 * adoption, which needs no service and no other volume. */
void copy_ranking_set_method(const struct copy_search *s, struct ranked_copy *choice)
{
	const struct service *service = mounting_service(s);
	_cleanup_(strv_freep) char **group = NULL;

	if (!choice->copy) {
		/* Without --at, a volume with `backup: false` starts empty. */
		const bool dated = s->record && s->record->unsaved;

		choice->method = CONTINUE_BY_BACKUP;
		strv_push(&choice->commands,
			  xasprintf("ployzctl offsite restore %s/%s%s%s", s->head->ns, s->volume,
				    dated ? " --at " : "", dated ? choice->taken : ""));
		return;
	}
	if (s->record && service &&
	    choice->copy == standby_on(s->head, choice->machine, s->volume)) {
		group = copy_ranking_group(s->manifest, service);
		choice->obstacle = group_obstacle(s, choice->machine, group);
	}
	if (!group || choice->obstacle) {
		choice->method = CONTINUE_BY_ADOPTION;
		choice->commands = adoption_commands(s, choice);
		return;
	}
	choice->method = CONTINUE_BY_FAILOVER;
	choice->service = service;
	strv_push(&choice->commands, failover_command(s, choice));
}
