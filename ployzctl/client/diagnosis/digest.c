/* Orders problems by their harm, and merges equal ones and those of a branch (pure). */
#include "ployzctl/client/diagnosis/digest.h"

#include "ployzctl/core/screen.h"

#define ALSO_MAX 3

static enum harm harm_of(const struct problem *problem)
{
	static const enum problem_kind of_sites[] = {
		PROBLEM_SITE_DOWN,	  PROBLEM_SITE_ERRORS,	       PROBLEM_ROUTES_PAUSED,
		PROBLEM_ROUTE_REFUSED,	  PROBLEM_ROUTE_MISSING,       PROBLEM_ROUTE_INCOMPLETE,
		PROBLEM_HOST_MISDIRECTED, PROBLEM_CERTIFICATE_MISSING,
	};
	static const enum problem_kind of_data[] = {
		PROBLEM_STORE_DAMAGED,	    PROBLEM_STORE_EMPTIED,
		PROBLEM_BOOTSTRAP_FAILED,   PROBLEM_CHANGES_LOST,
		PROBLEM_SECRET_LOST,	    PROBLEM_SECRETS_SCARCE,
		PROBLEM_DISK_FULL,	    PROBLEM_IMAGE_DATA,
		PROBLEM_COPY_UNUSABLE,	    PROBLEM_ORIGINAL_RUNS,
		PROBLEM_VOLUME_TWO_WRITERS, PROBLEM_VOLUME_LOST,
		PROBLEM_VOLUME_BEHIND,	    PROBLEM_VOLUME_REWOUND,
		PROBLEM_VOLUME_UNPROTECTED, PROBLEM_HOST_PATHS_UNSAVED,
		PROBLEM_STANDBY_MISSING,    PROBLEM_STANDBY_UNREACHABLE,
		PROBLEM_STANDBY_UNRELATED,  PROBLEM_STANDBY_LACKS_IMAGE,
		PROBLEM_STANDBY_STALE,	    PROBLEM_PAUSE_REFUSED,
		PROBLEM_FAILOVER_REFUSED,   PROBLEM_BACKUP_LACKS_ROOM,
		PROBLEM_RESTORE_UNFINISHED, PROBLEM_OFFSITE_OVERDUE,
		PROBLEM_OFFSITE_FORKED,	    PROBLEM_OFFSITE_LACKS_DATA,
		PROBLEM_TRACKER_MISSED,	    PROBLEM_VOLUME_EMPTIED,
		PROBLEM_STATES_LOST,
	};
	const enum problem_kind kind = problem_kind_of(problem);

	for (size_t i = 0; i < ARRAY_SIZE(of_sites); i++)
		if (of_sites[i] == kind)
			return HARM_SITE;
	for (size_t i = 0; i < ARRAY_SIZE(of_data); i++)
		if (of_data[i] == kind)
			return HARM_DATA;
	return HARM_OTHER;
}

/* --- the sources */

void digest_add(struct digest *digest, const struct problem *problem, struct problem_brief *brief,
		bool is_known)
{
	*array_add(digest->sources, digest->n_sources) =
		(struct digest_source){ .problem = problem,
					.brief = brief ?: codec_new(&problem_brief_schema),
					.is_known = is_known };
}

static const char *what_of(const struct digest_source *source)
{
	return source->brief->what ?: source->problem->what;
}

static const char *next_of(const struct digest_source *source)
{
	return source->root->brief->next ?: source->root->problem->next;
}

static struct digest_source *root_of(const struct digest *digest, struct digest_source *source)
{
	for (size_t i = 0; source->problem->cause && i < digest->n_sources; i++)
		if (problem_follows(source->problem, digest->sources[i].problem))
			return &digest->sources[i];
	return source;
}

/* Sites and causes have a text. Any other problem is counted under its cause. */
static bool is_named(const struct digest_source *source)
{
	return !source->is_known && (problem_is_site(source->problem) || source->root == source);
}

/* --- which problems share an item */

static bool belongs_to(const struct digest_source *source, const struct digest_item *item)
{
	const struct digest_source *first = item->first;

	if (source->brief->branch || first->brief->branch)
		return streq(source->brief->branch, first->brief->branch);
	if (source->root == first->root)
		return true;
	return source->root == source && first->root == first && next_of(source) &&
	       streq(source->problem->kind, first->problem->kind) &&
	       streq(next_of(source), next_of(first));
}

static struct digest_item *item_of(const struct digest *digest, const struct digest_source *source)
{
	for (size_t i = 0; i < digest->n_items; i++)
		if (belongs_to(source, &digest->items[i]))
			return &digest->items[i];
	return NULL;
}

static void assign_items(struct digest *digest)
{
	struct digest_source *const end = digest->sources + digest->n_sources;

	for (struct digest_source *source = digest->sources; source < end; source++) {
		if (!is_named(source))
			continue;
		source->item = item_of(digest, source);
		if (!source->item) {
			source->item = &digest->items[digest->n_items++];
			*source->item = (struct digest_item){ .harm = HARM_OTHER, .first = source };
		}
		if (source->brief->branch &&
		    harm_of(source->problem) < harm_of(source->item->first->problem))
			source->item->first = source;
	}
	for (struct digest_source *source = digest->sources; source < end; source++)
		if (!source->item && !source->is_known)
			source->item = item_of(digest, source) ?: source->root->item;
}

/* --- the texts */

/* One sentence for several problems of a kind, each of which has the words `singular`. */
static const struct plural {
	enum problem_kind kind;
	const char *singular, *noun, *predicate;
} plurals[] = {
	{ PROBLEM_SITE_DOWN, " is down: ", "sites", "are down" },
	{ PROBLEM_SITE_ERRORS, " answers with errors", "sites", "answer with errors" },
	{ PROBLEM_CERTIFICATE_MISSING, " no certificate yet", "hosts", "have no certificate yet" },
	{ PROBLEM_STANDBY_MISSING, " standby on ", "volumes", "lack a standby on another machine" },
	{ PROBLEM_STANDBY_STALE, " should have refreshed", "the standbys of volumes",
	  "are overdue" },
	{ PROBLEM_VOLUME_UNPROTECTED, " has neither a standby", "volumes",
	  "have neither a standby nor an off-site backup" },
	{ PROBLEM_DEPLOY_LEFTOVERS, " has a pending clean-up", "deploys",
	  "have a pending clean-up" },
	{ PROBLEM_IMAGE_SINGLE_COPY, " has no second copy", "the images of services",
	  "have no second copy" },
};

static const struct plural *plural_of(const struct digest_source *source)
{
	for (size_t i = 0; i < ARRAY_SIZE(plurals); i++)
		if (plurals[i].kind == problem_kind_of(source->problem) &&
		    strstr(what_of(source), plurals[i].singular))
			return &plurals[i];
	return NULL;
}

static char *object_of(const struct problem *problem)
{
	_cleanup_free_ char *route = problem_part(problem, "ROUTE");
	const size_t host = route ? strcspn(route, "/") : 0;

	if (!route || *route == '*')
		return xstrdup(problem->object ?: "");
	return streq(route + host, "/") ? xstrndup(route, host) : steal(route);
}

/* The errors of a site say nothing new while it is down. */
static bool repeats_outage(const struct digest *digest, const struct digest_source *source)
{
	for (size_t i = 0; i < digest->n_sources; i++)
		if (problem_kind_of(source->problem) == PROBLEM_SITE_ERRORS &&
		    problem_kind_of(digest->sources[i].problem) == PROBLEM_SITE_DOWN &&
		    streq(digest->sources[i].problem->object, source->problem->object))
			return true;
	return false;
}

static void describe(const struct digest *digest, struct digest_item *item)
{
	const struct digest_source *first = item->first;
	const struct plural *plural = plural_of(first);
	_cleanup_(strv_freep) char **objects = NULL;
	_cleanup_free_ char *names = NULL;
	size_t n_folded = 0;

	if (first->root != first && !problem_is_site(first->root->problem))
		item->cause = what_of(first->root);
	for (size_t i = 0; i < digest->n_sources; i++) {
		const struct digest_source *source = &digest->sources[i];

		if (source->item != item)
			continue;
		item->harm = MIN2(item->harm, harm_of(source->problem));
		if (plural && is_named(source) && plural_of(source) == plural)
			strv_push_unique(&objects, object_of(source->problem));
		else if (source == first || what_of(source) == item->cause)
			continue;
		else if (is_named(source) && strv_count(item->also) < ALSO_MAX &&
			 !repeats_outage(digest, source))
			strv_push(&item->also, xstrdup(what_of(source)));
		else
			strv_add(&item->folded, &n_folded, xstrdup(what_of(source)));
	}
	names = screen_names(objects);
	if (strv_count(objects) > 1)
		item->what = xasprintf("%s %s %s", plural->noun, names, plural->predicate);
	else
		item->what = xstrdup(what_of(first));
	item->next = next_of(first);
}

/* A cause outside the branch has its own item, with the step. */
static void describe_branch(const struct digest *digest, struct digest_item *item)
{
	const struct digest_source *first = item->first, *root = first->root;
	const bool is_down = problem_kind_of(first->problem) == PROBLEM_SITE_DOWN;
	_cleanup_free_ char *reason = NULL;

	if (is_down && problem_kind_of(root->problem) == PROBLEM_MACHINE_UNREACHABLE)
		reason = xasprintf("machine %s does not answer", root->problem->object);
	else if (is_down && problem_is_site(root->problem) && strstr(what_of(root), ": "))
		reason = xstrdup(strstr(what_of(root), ": ") + strlen(": "));
	else
		reason = xstrdup(what_of(is_down ? root : first));
	item->harm = HARM_BRANCH;
	item->what = xasprintf("branch %s%s: %s", first->brief->branch, is_down ? " is down" : "",
			       reason);
	if (root->brief->branch || root->is_known)
		item->next = next_of(first);
	for (size_t i = 0; i < digest->n_sources; i++) {
		const struct digest_source *source = &digest->sources[i];

		if (source->item == item && source->root == source &&
		    !streq(what_of(source), what_of(root)))
			strv_push(&item->folded, xstrdup(what_of(source)));
	}
}

void digest_finish(struct digest *digest)
{
	_cleanup_free_ struct digest_item *found = xcalloc(digest->n_sources + 1, sizeof(*found));
	size_t count = 0;

	for (size_t i = 0; i < digest->n_sources; i++)
		digest->sources[i].root = root_of(digest, &digest->sources[i]);
	digest->items = found;
	assign_items(digest);
	for (size_t i = 0; i < digest->n_items; i++)
		if (found[i].first->brief->branch)
			describe_branch(digest, &found[i]);
		else
			describe(digest, &found[i]);
	digest->items = xcalloc(digest->n_items + 1, sizeof(*found));
	for (enum harm harm = HARM_SITE; harm < HARM_COUNT; harm++)
		for (size_t i = 0; i < digest->n_items; i++)
			if (found[i].harm == harm)
				digest->items[count++] = found[i];
	for (size_t i = 0; i < digest->n_sources; i++)
		digest->sources[i].item = NULL;
}

void digest_clear(struct digest *digest)
{
	for (size_t i = 0; i < digest->n_sources; i++)
		problem_brief_free(digest->sources[i].brief);
	for (size_t i = 0; i < digest->n_items; i++) {
		free(digest->items[i].what);
		strv_free(digest->items[i].also);
		strv_free(digest->items[i].folded);
	}
	free(digest->sources);
	free(digest->items);
}
