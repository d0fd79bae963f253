/* Decides from the members' reports whether a machine is alive, lost or unknown (pure). */
#include "lib/model/rules/liveness.h"

#include "lib/base/str.h"
#include "lib/model/cluster/machine.h"

static const struct peer_view *peer_in(const struct peer_list *list, const char *machine)
{
	for (size_t i = 0; list && i < list->n_peers; i++)
		if (streq(list->peers[i].machine, machine))
			return &list->peers[i];
	return NULL;
}

/* Returns a member (borrowed) that gets the machine's echoes, or NULL. */
static const char *reached_by(const struct witnesses *witnesses, const char *machine)
{
	for (struct map_item *i = NULL; (i = map_next(&witnesses->reports, i));) {
		const struct peer_view *peer = peer_in(i->value, machine);

		if (peer && peer->reachable)
			return i->key;
	}
	return NULL;
}

static bool runs(const struct witnesses *witnesses, const char *machine)
{
	return streq(machine, witnesses->self) || reached_by(witnesses, machine);
}

/* --- the reports */

char **witnesses_next(struct witnesses *witnesses, struct peers_request *ret_request)
{
	char **next = NULL;

	*ret_request = (struct peers_request){ .machines = witnesses->unreached };
	if (!witnesses->asked)
		strv_push(&next, xstrdup(witnesses->self));
	for (char **member = witnesses->members; witnesses->unreached && *member; member++)
		if (!strv_contains(witnesses->asked, *member) && runs(witnesses, *member))
			strv_push(&next, xstrdup(*member));
	return next;
}

void witnesses_take(struct witnesses *witnesses, const char *machine, const struct peer_list *list)
{
	strv_push_unique(&witnesses->asked, xstrdup(machine));
	if (!list)
		return;
	peer_list_free(map_put(&witnesses->reports, machine, codec_copy(&peer_list_schema, list)));
	if (!streq(machine, witnesses->self))
		return;
	for (char **member = witnesses->members; member && *member; member++)
		if (!runs(witnesses, *member))
			strv_push_unique(&witnesses->unreached, xstrdup(*member));
}

void witnesses_clear(struct witnesses *witnesses)
{
	for (struct map_item *i = NULL; (i = map_next(&witnesses->reports, i));)
		peer_list_free(i->value);
	map_clear(&witnesses->reports, NULL);
	strv_free(steal(witnesses->members));
	strv_free(steal(witnesses->asked));
	strv_free(steal(witnesses->unreached));
}

/* --- the verdict */

struct votes {
	int64_t *silent_usec; /* of each member that reports that the echoes have stopped */
	size_t count;
	size_t others;
	char **silent; /* members that run, and have not reported */
	char **absent; /* the remaining ones */
};

static void votes_clear(struct votes *votes)
{
	free(votes->silent_usec);
	strv_free(votes->silent);
	strv_free(votes->absent);
}

static struct votes votes_count(const struct witnesses *witnesses, const char *machine)
{
	struct votes votes = { 0 };

	for (char **member = witnesses->members; member && *member; member++) {
		const struct peer_list *list = map_get(&witnesses->reports, *member);
		const struct peer_view *peer = peer_in(list, machine);

		if (streq(*member, machine))
			continue;
		votes.others++;
		if (peer && peer->silent_usec >= LIVENESS_SILENT_USEC)
			*array_add(votes.silent_usec, votes.count) = peer->silent_usec;
		else if (!list && runs(witnesses, *member))
			strv_push(&votes.silent, xstrdup(*member));
		else
			strv_push(&votes.absent, xstrdup(*member));
	}
	return votes;
}

static int by_longest(const void *a, const void *b)
{
	const int64_t x = *(const int64_t *)a, y = *(const int64_t *)b;

	return (x < y) - (x > y);
}

bool liveness_is_majority(size_t witnesses, size_t others)
{
	return 2 * witnesses > others;
}

static struct liveness judge_votes(struct votes *votes)
{
	_cleanup_free_ char *names = machines_phrase(votes->silent ?: votes->absent);
	struct liveness verdict = { .state = LIVENESS_UNKNOWN };

	if (votes->silent) {
		verdict.reason =
			xasprintf("%s may still reach it, and meshd there does not answer", names);
		verdict.silent = steal(votes->silent);
	} else if (!liveness_is_majority(votes->count, votes->others)) {
		verdict.reason = xasprintf("%zu of the %zu other members miss its echoes, which is "
					   "no majority without %s",
					   votes->count, votes->others, names);
	} else {
		qsort(votes->silent_usec, votes->count, sizeof(*votes->silent_usec), by_longest);
		verdict.state = LIVENESS_LOST;
		verdict.silent_usec = votes->silent_usec[votes->others / 2];
	}
	return verdict;
}

struct liveness liveness_judge(const struct witnesses *witnesses, const char *machine)
{
	_cleanup_(votes_clear) struct votes votes = votes_count(witnesses, machine);
	const char *witness = reached_by(witnesses, machine);
	struct liveness alive = { .state = LIVENESS_ALIVE };

	if (map_get(&witnesses->reports, machine))
		alive.reason = xstrdup("its meshd answers");
	else if (streq(machine, witnesses->self))
		alive.reason = xstrdup("it runs this command");
	else if (witness)
		alive.reason = xasprintf("machine %s reaches it", witness);
	else
		return judge_votes(&votes);
	return alive;
}

bool liveness_may_be_reached(const struct liveness *liveness)
{
	return liveness->state == LIVENESS_ALIVE || liveness->silent;
}

void liveness_clear(struct liveness *liveness)
{
	free(steal(liveness->reason));
	strv_free(steal(liveness->silent));
}

bool liveness_may_heal(size_t unreached, size_t all)
{
	return unreached <= 1 || 3 * unreached <= all;
}
