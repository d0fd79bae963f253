/* Chooses the machines for `ployzctl volume standby` without --on. */
#include "lib/model/rules/copy-ranking.h"
#include "lib/model/rules/domain.h"
#include "lib/model/rules/move-check.h"
#include "ployzctl/client/copies/copies.h"

/* Volumes that a failover needs on one machine. */
struct group {
	struct ployzctl *ctl;
	const struct inventory *inventory;
	const struct head *head;
	const struct release *release; /* NULL: the namespace has no manifest */
	const struct service *service; /* one that mounts a volume of the group, or NULL */
	char **volumes;
	const struct member *home;
	struct standby_sites *sites; /* only for standby_propose() */
	const char *refreshed; /* with `sites`: the chosen machine, if it has their standbys */
};

static void group_clear(struct group *group)
{
	strv_free(group->volumes);
}

static void find_group(struct group *group, const char *volume)
{
	const struct manifest *manifest = group->release ? group->release->manifest : NULL;

	for (size_t i = 0; manifest && !group->service && i < manifest->n_services; i++)
		if (service_mounts(&manifest->services[i], volume))
			group->service = &manifest->services[i];
	if (group->service)
		group->volumes = copy_ranking_group(manifest, group->service);
	strv_push_unique(&group->volumes, xstrdup(volume));
}

/* --- the standby that exists */

bool standby_site_is_active(const struct snapshot *snapshot, const char *machine)
{
	const struct member *member = snapshot_member(snapshot, machine);

	return member && member->life_cycle == MACHINE_ACTIVE &&
	       !readiness_region_is_closed(snapshot, member->region);
}

static bool is_active(const struct group *group, const char *machine)
{
	return standby_site_is_active(group->inventory->snapshot, machine);
}

static bool is_standby(const struct group *group, const struct inventory_item *item)
{
	return item->state == ITEM_STANDBY && strv_contains(group->volumes, item->volume) &&
	       inventory_ancestry(item) == ANCESTRY_ANCESTOR &&
	       !streq(item->machine, group->home->id);
}

/* Whether the machine is in another zone or region than the volumes. */
static bool is_apart(const struct group *group, const char *machine)
{
	const struct member *member = snapshot_member(group->inventory->snapshot, machine);

	return !domain_equal(domain_of(member), domain_of(group->home));
}

enum among { AMONG_APART, AMONG_ACTIVE, AMONG_ALL };

/* Returns the machine of the newest standby among these machines, or NULL. Those apart are also
 * active. */
static const char *newest_standby(const struct group *group, enum among among)
{
	const struct inventory_item *newest = NULL;

	for (size_t i = 0; i < group->inventory->n_items; i++) {
		const struct inventory_item *item = &group->inventory->items[i];

		if (!is_standby(group, item) ||
		    (among != AMONG_ALL && !is_active(group, item->machine)) ||
		    (among == AMONG_APART && !is_apart(group, item->machine)))
			continue;
		if (!newest || ancestry_is_newer(item->copy, newest->copy))
			newest = item;
	}
	return newest ? newest->machine : NULL;
}

/* --- a new machine */

struct candidate {
	const struct member *member;
	bool apart;
	bool has_partial;
	int64_t free_bytes;
};

static int compare_candidates(const void *a, const void *b)
{
	const struct candidate *x = a, *y = b;

	if (x->apart != y->apart)
		return x->apart ? -1 : 1;
	if (x->has_partial != y->has_partial)
		return x->has_partial ? -1 : 1;
	if (x->free_bytes != y->free_bytes)
		return x->free_bytes > y->free_bytes ? -1 : 1;
	return strcmp(x->member->id, y->member->id);
}

/* Returns the other active machines that answer, best first. The caller frees the array. */
static struct candidate *list_candidates(const struct group *group, size_t *ret_count)
{
	const struct snapshot *snapshot = group->inventory->snapshot;
	const struct member *home = group->home;
	struct candidate *list = NULL;
	size_t count = 0;

	for (size_t i = 0; i < snapshot->n_members; i++) {
		const struct member *member = snapshot->members[i];
		const struct volume_listed *listed =
			inventory_listing(group->inventory, member->id);

		if (listed && member != home && is_active(group, member->id))
			*array_add(list, count) = (struct candidate){
				member,
				is_apart(group, member->id),
				move_partial(listed, group->head->ns, NULL) != NULL,
				listed->free_bytes,
			};
	}
	if (count)
		qsort(list, count, sizeof(*list), compare_candidates);
	*ret_count = count;
	return list;
}

/* The services can fail over to a machine to which they could migrate, apart from the data in their
 * images' VOLUMEs, which a failover gives up. */
static int check_services(const struct group *group, char *machine, struct failure *failure)
{
	struct relocation relocation = { .slot = -1, .to = machine };
	struct failover_terms terms = {
		.machines = (char *[]){ group->home ? group->home->id : nullptr, nullptr }
	};
	struct plan_request request = { .relocation = &relocation,
					.failover = group->home ? &terms : nullptr };
	_cleanup_(plan_freep) struct plan *plan = NULL;
	int r;

	if (!group->service)
		return 0;
	relocation.service = group->service->name;
	request.manifest = group->release->manifest;
	request.digests = group->release->digests;
	r = await_answer(group->ctl, SUBJECT_PLAN, &request, PLAN_USEC, &plan, failure);
	if (r < 0 || !plan->n_refusals)
		return r;
	return failure_set(failure, FAILURE_REFUSED, NULL, "%s", plan->refusals[0].message);
}

/* The copies were planned as a move, which would stop the services. */
static uint64_t refresh_pause_usec(const struct moves *moves)
{
	const size_t count = moves_count(moves);
	_cleanup_free_ struct move_survey *surveys =
		xmemdup(moves_surveys(moves), count * sizeof(*surveys));

	for (size_t i = 0; i < count; i++) {
		surveys[i].role = ROLE_SNAPSHOT;
		surveys[i].standby = true;
	}
	return move_pause_usec(surveys, count, false);
}

/* A refresh makes a second copy, for which a new site must have room too. Sets the costs of the
 * last site, or returns -ENOSPC. */
static int check_spare_room(const struct group *group, const char *machine,
			    const struct moves *moves, struct failure *failure)
{
	const struct move_survey *first = moves_surveys(moves);
	struct standby_site *site = &group->sites->items[group->sites->count - 1];
	const int64_t needed = move_needed(first, moves_count(moves), first);
	const bool exists = streq(machine, group->refreshed);
	int64_t room = move_room(first);
	struct inode_demand inodes = move_inodes(first, moves_count(moves), first);
	_cleanup_free_ char *size = NULL, *few_inodes = nullptr;

	for (size_t i = 0; i < group->sites->count; i++)
		if (streq(group->sites->items[i].machine, machine)) {
			room -= group->sites->items[i].bytes;
			inodes.free -= group->sites->items[i].inodes;
		}
	if (!exists) {
		room -= needed;
		inodes.free -= inodes.files;
	}
	inodes.claim = CLAIM_SPARE;
	inodes.refreshes = exists;
	few_inodes = room_inodes_refusal(inodes);
	if (few_inodes) {
		failure_set(failure, FAILURE_REFUSED, "delete files there",
			    "when a standby on machine %s is refreshed, %s", machine, few_inodes);
		return -ENOSPC;
	}
	size = size_human((uint64_t)MAX2(room - needed, (int64_t)0));
	if (exists ? !room_permits_refresh(room, needed, move_disk_bytes(first))
		   : room - needed < room_reserve(CLAIM_SPARE, move_disk_bytes(first))) {
		failure_set(failure, FAILURE_REFUSED, "free space there",
			    "refreshing a standby would leave only %s free on machine %s", size,
			    machine);
		return -ENOSPC;
	}
	site->bytes = exists ? 0 : needed;
	site->inodes = exists ? 0 : inodes.files;
	site->pause_usec = refresh_pause_usec(moves);
	return 0;
}

static int check_room(const struct group *group, char *machine, struct failure *failure)
{
	_cleanup_free_ struct plan_volume *volumes = NULL;
	_cleanup_(moves_freep) struct moves *moves = NULL;
	struct plan plan = { .ns = group->head->ns };
	int r = 0;

	for (char **name = group->volumes; *name; name++) {
		const struct head_volume *record = head_volume(group->head, *name, NULL);

		if (record && !(group->sites && record->unsaved))
			*array_add(volumes, plan.n_volumes) =
				(struct plan_volume){ .name = record->name,
						      .from = record->machine,
						      .machine = machine,
						      .driver = record->driver,
						      .generation = record->generation };
	}
	plan.volumes = volumes;
	/* For a site, check_spare_room() applies the reserve. */
	r = moves_measure(group->ctl, &plan, NULL, group->sites ? CLAIM_RECOVERY : CLAIM_SPARE,
			  &moves, failure);
	return r < 0 || !group->sites ? r : check_spare_room(group, machine, moves, failure);
}

/* Returns the best candidate that passes the checks. Otherwise its `member` is NULL, and `reasons`
 * has a line for each one that was tried. */
static struct candidate choose_new(const struct group *group, char ***reasons)
{
	size_t count;
	_cleanup_free_ struct candidate *list = list_candidates(group, &count);

	for (size_t i = 0; i < count && !group->ctl->ended; i++) {
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		char *machine = list[i].member->id;
		const bool suits = check_services(group, machine, &failure) == 0;

		if (suits && check_room(group, machine, &failure) == 0)
			return list[i];
		/* A site has one obstacle, and a lack of room is the easiest to remove. */
		if (suits && group->sites)
			strv_free(steal(*reasons));
		if (group->sites && failure_is_transient(&failure))
			group->sites->items[group->sites->count - 1].failed = true;
		if (failure.message)
			strv_push(reasons, steal(failure.message));
	}
	return (struct candidate){ 0 };
}

/* --- the choice */

static void name_others(const struct group *group, const char *volume, const char *chosen)
{
	const struct head_volume *record = head_volume(group->head, volume, NULL);

	for (char **machine = record->standbys; machine && *machine; machine++)
		if (!streq(*machine, chosen) && !inventory_listing(group->inventory, *machine) &&
		    is_active(group, *machine))
			terminal_line(stderr, "  machine %s, which has a standby, does not answer",
				      *machine);
	for (size_t i = 0; i < group->inventory->n_items; i++) {
		const struct inventory_item *item = &group->inventory->items[i];
		_cleanup_free_ char *command = NULL;

		if (!is_standby(group, item) || !streq(item->volume, volume) ||
		    streq(item->machine, chosen))
			continue;
		command = inventory_rm_command(item);
		terminal_line(stderr,
			      "  the standby on machine %s is not refreshed; to delete it, run "
			      "`ployzctl %s`",
			      item->machine, command);
	}
}

/* Returns the machine, which is borrowed from the inventory, and sets *ret_why, which is static; or
 * returns NULL, with `reasons` as from choose_new(). */
static const char *find_machine(const struct group *group, const char **ret_why, char ***reasons)
{
	/* While that machine was down, a newer standby may have been made in the volumes' zone. */
	const char *machine = newest_standby(group, AMONG_APART);
	struct candidate best;

	*ret_why = "it has the newest standby in another zone";
	if (machine)
		return machine;
	machine = newest_standby(group, AMONG_ACTIVE);
	*ret_why = "it has the newest standby";
	if (machine)
		return machine;
	best = choose_new(group, reasons);
	if (best.member) {
		*ret_why = best.apart ? "it is in another zone, has room, and can run the services"
				      : "it has room and can run the services, and no machine in "
					"another zone does";
		return best.member->id;
	}
	*ret_why = "it has the newest standby, and no active machine can take one";
	return newest_standby(group, AMONG_ALL);
}

static int choose(const struct group *group, const char *volume, const char **ret_machine,
		  const char **ret_why)
{
	_cleanup_(strv_freep) char **reasons = NULL;
	_cleanup_free_ char *hint = NULL;

	*ret_machine = find_machine(group, ret_why, &reasons);
	if (group->ctl->ended)
		return await_report(group->ctl, NULL);
	if (*ret_machine)
		return 0;
	hint = xasprintf("add or activate a machine that the services may use, or name one with "
			 "`ployzctl volume standby %s/%s --on MACHINE`",
			 group->head->ns, volume);
	return session_refuse_details(FAILURE_REFUSED, hint, reasons,
				      "cannot choose a machine for the standby of volume %s/%s: no "
				      "other active machine %s",
				      group->head->ns, volume, reasons ? "can take it" : "answers");
}

/* Without its volume, a standby is the only good copy, and must stay as it is. */
static int check_source(const struct inventory *inventory, const char *ns, const char *volume)
{
	const struct inventory_item *item = inventory_record(inventory, volume);
	_cleanup_(failure_clear) struct failure problem = FAILURE_INIT;

	if (!item)
		return lookup_not_found(inventory, ns, volume, NULL);
	if (!advice_is_lost(item) || !advice_problem(inventory, item, &problem))
		return 0;
	return session_refuse(FAILURE_REFUSED, problem.hint,
			      "cannot make a standby of volume %s/%s: %s", ns, volume,
			      problem.message);
}

static int place(struct group *group, const char *volume, struct pairs *chosen)
{
	const struct inventory *inventory = group->inventory;
	const char *machine = NULL, *why = "a failover needs it with the other standbys there";
	int code = check_source(inventory, group->head->ns, volume);

	if (code)
		return code;
	group->home =
		snapshot_member(inventory->snapshot, inventory_record(inventory, volume)->machine);
	if (!group->home)
		return machine_unknown(inventory_record(inventory, volume)->machine);
	find_group(group, volume);
	for (char **other = group->volumes; !machine && *other; other++)
		machine = pairs_get(chosen, *other);
	code = machine ? 0 : choose(group, volume, &machine, &why);
	if (code)
		return code;
	terminal_line(stderr, "the standby of volume %s/%s goes to machine %s: %s", group->head->ns,
		      volume, machine, why);
	name_others(group, volume, machine);
	pairs_add(chosen, volume, machine);
	return 0;
}

int standby_choose(struct ployzctl *ctl, struct inventory *inventory, const struct head *head,
		   char *const *volumes, struct pairs *ret)
{
	int first = 0;

	inventory_read_release(ctl, head, inventory);
	if (ctl->ended)
		return await_report(ctl, NULL);
	if (inventory->store_failed || inventory->snapshot->mirror)
		return session_refuse(
			FAILURE_NO_QUORUM, NEXT_STATUS,
			"cannot make a standby of namespace %s: the store does not answer",
			head->ns);
	for (; *volumes && !ctl->ended; volumes++) {
		_cleanup_(group_clear) struct group group = {
			.ctl = ctl,
			.inventory = inventory,
			.head = head,
			.release = map_get(&inventory->releases, head->ns),
		};
		const int code = place(&group, *volumes, ret);

		first = first ?: code;
	}
	return first;
}

void standby_propose(struct ployzctl *ctl, const struct inventory *inventory,
		     const struct head *head, struct standby_sites *sites)
{
	struct standby_site *site = &sites->items[sites->count - 1];
	_cleanup_(group_clear) struct group group = {
		.ctl = ctl,
		.inventory = inventory,
		.head = head,
		.release = map_get(&inventory->releases, head->ns),
		.home = snapshot_member(inventory->snapshot,
					head_volume(head, site->volume, NULL)->machine),
		.sites = sites,
	};
	_cleanup_(strv_freep) char **reasons = NULL;
	_cleanup_free_ char *hint = xasprintf(
		"add a machine, or name one with `ployzctl volume standby %s --on MACHINE`",
		head->ns);
	const char *machine = NULL, *why = NULL;

	find_group(&group, site->volume);
	for (size_t i = 0; !machine && i < sites->count; i++)
		if (streq(sites->items[i].ns, head->ns) &&
		    strv_contains(group.volumes, sites->items[i].volume))
			machine = sites->items[i].machine;
	if (!machine && group.home) {
		machine = find_machine(&group, &why, &reasons);
		/* The volumes may have grown. The refresh itself reports other obstacles. */
		group.refreshed = site->bytes ? NULL : machine;
		if (group.refreshed && !sites->leaves_room_check &&
		    check_room(&group, (char *)machine, &site->obstacle) == -ENOSPC)
			return;
		failure_clear(&site->obstacle);
	}
	site->machine = xstrdup(machine);
	if (machine)
		site->failed = false;
	else
		failure_set(&site->obstacle, FAILURE_REFUSED, hint, "%s",
			    reasons ? reasons[0] : "no other active machine answers");
}
