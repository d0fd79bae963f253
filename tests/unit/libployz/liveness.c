/* Tests the verdict on a machine that does not answer, and which witnesses are asked for it. */
#include "lib/model/rules/liveness.h"

#include "lib/base/str.h"
#include "tests/tap.h"

/* Machine `a` asks about machine `z`. Each word of `mesh` is a member: its letter, `:` if its meshd
 * answers on the bus, `!` if not, and the machines whose echoes it gets. */
static const struct {
	const char *name, *mesh, *asked, *verdict;
} rows[] = {
	{ "the only other member decides", "a: z!", "a", "lost for 10 s" },
	{ "both others miss it", "a:b b:a z!", "a b", "lost for 10 s" },
	{ "the asking machine reaches it", "a:bz b:a z!", "a", "alive: machine a reaches it" },
	{ "only a witness reaches it", "a:b b:az z!b", "a b z", "alive: machine b reaches it" },
	{ "its own meshd answers through a witness", "a:b b:az z:b", "a b z",
	  "alive: its meshd answers" },
	{ "a witness answers echoes only", "a:b b!az z!b", "a b",
	  "unknown: machine b may still reach it, and meshd there does not answer" },
	{ "a silent witness outweighs a majority", "a:bcd b:acd c:abd d!abcz z!d", "a b c d",
	  "unknown: machine d may still reach it, and meshd there does not answer" },
	{ "a witness that only another one reaches is asked", "a:b b:ac c:bz z!c", "a b c z",
	  "alive: machine c reaches it" },
	{ "and is named if it is silent", "a:b b:ac c!b z!", "a b c",
	  "unknown: machine c may still reach it, and meshd there does not answer" },
	{ "one dead witness of three is not asked", "a:b b:a c! z!", "a b", "lost for 10 s" },
	{ "half of the others are no majority", "a:b b:a c! d! z!", "a b",
	  "unknown: 2 of the 4 other members miss its echoes, which is no majority without "
	  "machines c and d" },
	{ "the time is that of the majority", "a:bcde b:acde c:abde d:abce e:abcd z!", "a b c d e",
	  "lost for 30 s" },
	{ "the own meshd is silent", "a!b b:a z!", "a",
	  "unknown: machine a may still reach it, and meshd there does not answer" },
	{ "a meshd that has just started has no vote", "a:n n:a z!", "a n",
	  "unknown: 1 of the 2 other members miss its echoes, which is no majority without machine "
	  "n" },
};

/* Member `a` has had no echo for 10 s, `b` for 20 s, and so on; `n` has just started. */
static int64_t silent_usec(char member)
{
	return member == 'n' ? 1000 : (int64_t)(member - 'a' + 1) * 10 * 1000000;
}

static void answer(struct witnesses *witnesses, const char *word,
		   const struct peers_request *request)
{
	const char machine[] = { word[0], '\0' };
	struct peer_list list = { NULL, 0 };

	for (char **peer = witnesses->members; *peer; peer++) {
		const bool reachable = strchr(word + 2, **peer) != NULL;

		if (streq(*peer, machine) ||
		    (request->machines && !strv_contains(request->machines, *peer)))
			continue;
		*array_add(list.peers, list.n_peers) =
			(struct peer_view){ .machine = *peer,
					    .reachable = reachable,
					    .silent_usec = reachable ? 0 : silent_usec(word[0]) };
	}
	witnesses_take(witnesses, machine, word[1] == ':' ? &list : NULL);
	free(list.peers);
}

/* Returns false if nobody is left to ask. */
static bool ask_round(struct witnesses *witnesses, char *const *words)
{
	struct peers_request request;
	_cleanup_(strv_freep) char **machines = witnesses_next(witnesses, &request);

	for (char **machine = machines; machine && *machine; machine++)
		for (char *const *word = words; *word; word++)
			if (**word == **machine)
				answer(witnesses, *word, &request);
	return machines != NULL;
}

static char *verdict_text(const struct witnesses *witnesses)
{
	_cleanup_(liveness_clear) struct liveness liveness = liveness_judge(witnesses, "z");

	if (liveness.state == LIVENESS_LOST)
		return xasprintf("lost for %lld s", (long long)liveness.silent_usec / 1000000);
	return xasprintf("%s: %s", liveness.state == LIVENESS_ALIVE ? "alive" : "unknown",
			 liveness.reason);
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(strv_freep) char **words = strv_split(rows[i].mesh, " ");
		_cleanup_(witnesses_clear) struct witnesses witnesses = { .self = "a" };
		_cleanup_free_ char *asked = NULL, *verdict = NULL;

		for (char **word = words; *word; word++)
			strv_push(&witnesses.members, xstrndup(*word, 1));
		while (ask_round(&witnesses, words))
			continue;
		asked = strv_join(witnesses.asked, " ");
		verdict = verdict_text(&witnesses);
		is(verdict, rows[i].verdict, rows[i].name);
		is(asked, rows[i].asked, "and only the members that run are asked");
	}
	return tap_done();
}
