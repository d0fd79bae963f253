/* Newest (pure): decides which build an image name means when the machines disagree. It is the
 * newest one, whichever machine plans. */
#include "placerd/planner/planner.h"

/* The builds are compared with the committed one. */
struct choice {
	const struct placing *placing;
	struct build committed;
	const char *in_use; /* as from newest_in_use() */
	bool by_time;	    /* every agentd that has the name reports the time of the build */
};

static void choice_clear(struct choice *choice)
{
	build_clear(&choice->committed);
}

static const char *id_of(const struct host *host)
{
	return host->view->member->id;
}

static bool has_slot(const struct head_service *head, const struct host *host)
{
	for (size_t i = 0; head && i < head->n_slots; i++)
		if (streq(head->slots[i].machine, id_of(host)))
			return true;
	return false;
}

static bool provides(const struct image_seen *seen, const char *arch)
{
	return arch_runs(arch, seen->arch) ||
	       (seen->reference &&
		(!seen->platforms || strv_contains(seen->platforms, arch_name(arch))));
}

/* Whether the build runs on a machine that the service may use. */
static bool is_usable(const struct placing *placing, const struct image_seen *seen)
{
	for (size_t i = 0; i < placing->planning->n_hosts; i++) {
		const struct host *host = &placing->planning->hosts[i];

		if (host->view->probe && provides(seen, host->view->probe->arch) &&
		    filter_host(placing, host, false, NULL) == FILTER_COUNT)
			return true;
	}
	return false;
}

/* A deploy leaves the name on its own build, or on a newer one, wherever it starts an instance. Any
 * other meaning on such a machine was given to the name later, unless agentd reports that the
 * deploy had no right to the name. */
static bool is_renamed(const struct choice *choice, const struct host *host)
{
	const struct image_seen *seen = build_named(choice->placing, host);

	return seen && !seen->passed_over && has_slot(choice->placing->head, host) &&
	       !build_has(&choice->committed, seen->digest);
}

const char *newest_in_use(const struct placing *placing)
{
	const struct plan_input *input = placing->planning->input;
	const char *name = placing->service->image;

	if (placing->head && placing->before && streq(placing->before->image, name))
		return placing->head->digest;
	for (size_t i = 0; input->before && input->head && i < input->before->n_services; i++) {
		const struct service *other = &input->before->services[i];
		const struct head_service *head = head_service(input->head, other->name);

		if (head && head->digest && streq(other->image, name))
			return head->digest;
	}
	return NULL;
}

/* Whether the build would change the namespace's version without its request. */
static bool is_unasked(const struct choice *choice, const struct image_seen *seen)
{
	return seen->passed_over && choice->in_use && !streq(seen->digest, choice->in_use) &&
	       !build_has(&choice->committed, seen->digest);
}

#define RANKS 6

/* Higher values win, from left to right. Reproducible builds all claim the same time. */
static void rank(const struct choice *choice, const struct host *host, int64_t ret[RANKS])
{
	const struct placing *placing = choice->placing;
	const struct image_seen *seen = build_named(placing, host);

	ret[0] = !is_unasked(choice, seen);
	ret[1] = is_usable(placing, seen);
	ret[2] = choice->by_time ? seen->built_ms
				 : streq(id_of(host), placing->planning->input->self);
	ret[3] = choice->by_time && is_renamed(choice, host);
	ret[4] = choice->by_time ? seen->tagged_ms : 0;
	ret[5] = build_has(&choice->committed, seen->digest);
}

static const struct host *best(const struct choice *choice)
{
	const struct planning *planning = choice->placing->planning;
	const struct host *found = NULL;
	int64_t most[RANKS] = { 0 };

	for (size_t i = 0; i < planning->n_hosts; i++) {
		int64_t values[RANKS];
		size_t at = 0;

		if (!build_named(choice->placing, &planning->hosts[i]))
			continue;
		rank(choice, &planning->hosts[i], values);
		while (at < RANKS - 1 && values[at] == most[at])
			at++;
		if (found && values[at] <= most[at])
			continue;
		found = &planning->hosts[i];
		memcpy(most, values, sizeof(most));
	}
	return found;
}

static int64_t commit_ms(const struct head *head)
{
	uint64_t usec;

	return head->at && time_parse(head->at, &usec) == 0 ? (int64_t)(usec / 1000) : 0;
}

/* If the build times are equal, or the committed one is unknown, the other build must have appeared
 * after the committed one. The last commit is the latest time at which that one can have appeared.
 */
static bool is_unasked_return(const struct choice *choice, const struct image_seen *seen)
{
	const struct placing *placing = choice->placing;
	const struct planning *planning = placing->planning;
	int64_t built_ms, appeared_ms;

	if (!seen->arch || !placing->before || !placing->head->n_slots ||
	    !streq(placing->before->image, placing->service->image) ||
	    build_has(&choice->committed, seen->digest))
		return false;
	built_ms = placing->head->built_ms;
	appeared_ms = commit_ms(planning->input->head);
	for (size_t i = 0; i < planning->n_hosts; i++) {
		const struct host *host = &planning->hosts[i];
		const struct image_seen *committed = build_on(placing, &choice->committed, host);

		if (is_renamed(choice, host) &&
		    image_same(build_named(placing, host), seen, placing->service->image))
			return false;
		if (committed)
			built_ms = MAX2(built_ms, committed->built_ms);
		if (committed && committed->tagged_ms)
			appeared_ms = MIN2(appeared_ms, committed->tagged_ms);
	}
	if (built_ms && seen->built_ms != built_ms)
		return seen->built_ms < built_ms;
	return MAX2(seen->built_ms, seen->tagged_ms) <= appeared_ms;
}

const struct host *newest_find(const struct placing *placing, bool *ret_older)
{
	const struct image_seen committed = { .digest = placing->head ? placing->head->digest
								      : NULL };
	_cleanup_(choice_clear) struct choice choice = { .placing = placing,
							 .in_use = newest_in_use(placing),
							 .by_time = true };
	const struct host *host;

	build_find(placing, &committed, &choice.committed);
	for (size_t i = 0; i < placing->planning->n_hosts; i++) {
		const struct image_seen *seen = build_named(placing, &placing->planning->hosts[i]);

		choice.by_time &= !seen || seen->arch;
	}
	host = best(&choice);
	*ret_older = host && is_unasked_return(&choice, build_named(placing, host));
	return host && !*ret_older && is_unasked(&choice, build_named(placing, host)) ? NULL : host;
}

/* --- the builds that are not used */

static bool is_planned_on(const struct placing *placing, const struct host *host, bool also_kept)
{
	const struct plan *plan = placing->planning->plan;

	for (size_t i = 0; i < plan->n_slots; i++)
		if (plan->slots[i].action != SLOT_REMOVE &&
		    (also_kept || plan->slots[i].action != SLOT_KEEP) &&
		    streq(plan->slots[i].service, placing->service->name) &&
		    streq(plan->slots[i].machine, id_of(host)))
			return true;
	return false;
}

/* An older build on a machine that has nothing to do with the deploy is not worth a warning,
 * unless it got the name after the newer one was built. */
static bool matters(const struct placing *placing, const struct host *host,
		    const struct image_seen *used)
{
	const struct image_seen *seen = build_named(placing, host);

	if (!seen || build_has(&placing->build, seen->digest))
		return false;
	if (placing->held)
		return true;
	if (seen->passed_over && seen->built_ms >= used->built_ms)
		return false;
	if (!seen->arch || !used->arch)
		return is_planned_on(placing, host, false);
	return seen->built_ms >= used->built_ms || seen->tagged_ms > used->built_ms ||
	       is_planned_on(placing, host, true) ||
	       streq(id_of(host), placing->planning->input->self);
}

static void warn_held(const struct placing *placing, const struct host *host)
{
	plan_warn(placing->planning, WARNING_IMAGE_OLDER,
		  OBJECT_OF(placing->service->name, id_of(host)),
		  next_step_new("to run the older build, set `image` to %s",
				build_named(placing, host)->digest),
		  "service %s: image %s on machine %s counts as an older build than the committed "
		  "one, which stays",
		  placing->service->name, placing->service->image, id_of(host));
}

static void warn_other(const struct placing *placing, const struct host *host,
		       const struct image_seen *used)
{
	const struct image_seen *seen = build_named(placing, host);
	const char *name = placing->service->image, *source = id_of(placing->source);
	_cleanup_free_ char *why = NULL;

	if (seen->arch && used->arch && !streq(seen->arch, used->arch))
		why = xasprintf(", which is built for %s, not for %s", used->arch, seen->arch);
	else if (seen->arch && used->arch)
		why = xasprintf("%s; to run the other one, set `image` to %s",
				seen->built_ms < used->built_ms ? ", which is the newer build" : "",
				seen->digest);
	plan_warn(placing->planning, WARNING_IMAGE_DIFFERS,
		  OBJECT_OF(placing->service->name, id_of(host)), NEXT_NONE,
		  "service %s: image %s differs between machines %s and %s; all instances run the "
		  "image from machine %s%s",
		  placing->service->name, name, source, id_of(host), source, why ? why : "");
}

void newest_warn(const struct placing *placing)
{
	const struct image_seen *used = build_on(placing, &placing->build, placing->source);

	if (!placing->held && (placing->pinned || !used))
		return;
	for (size_t i = 0; i < placing->planning->n_hosts; i++) {
		const struct host *host = &placing->planning->hosts[i];

		if (!matters(placing, host, used))
			continue;
		if (placing->held)
			warn_held(placing, host);
		else
			warn_other(placing, host, used);
		return;
	}
}
