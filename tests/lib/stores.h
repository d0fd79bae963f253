/* Builds what the meshds report about the store and each other, for the rows of a table. The
 * machines are m0, m1 and so on, with the names name0, name1 and so on. */
#ifndef PLOYZ_TESTS_LIB_STORES_H
#define PLOYZ_TESTS_LIB_STORES_H

#include "lib/model/cluster/quorum.h"
#include "lib/model/rules/liveness.h"
#include "tests/lib/words.h"

/* Takes a letter for each machine: `S` has a store and answers, and `s` has one and is silent; `+`
 * and `-` have none. The options are `running`, `streams=COUNT` and `unusable=MACHINE,…`. The
 * caller owns the plan. */
static inline struct quorum_plan *stores_parse(const struct words *options, const char *letters)
{
	struct quorum_plan *plan = codec_new(&quorum_plan_schema);

	plan->current = codec_new(&quorum_schema);
	plan->n_streams = (size_t)word_number(options, "streams", 0);
	plan->streams = xcalloc(plan->n_streams + 1, sizeof(*plan->streams));
	if (word(options, "running"))
		plan->running = xcalloc(1, sizeof(*plan->running));
	for (int i = 0; letters[i]; i++) {
		struct probed_machine *machine = array_add(plan->machines, plan->n_machines);

		machine->machine = xasprintf("m%d", i);
		machine->name = xasprintf("name%d", i);
		if (strchr("Ss", letters[i]))
			array_add(plan->current->seats, plan->current->n_seats)->machine =
				xstrdup(machine->machine);
		if (!strchr("S+", letters[i]))
			continue;
		machine->probe = xcalloc(1, sizeof(*machine->probe));
		machine->probe->usable = !strstr(word(options, "unusable") ?: "", machine->machine);
	}
	return plan;
}

/* Takes `+` for each machine that answers echoes, and `-` for each that has long been silent. The
 * caller owns the list. */
static inline struct peer_list *peers_parse(const char *letters)
{
	struct peer_list *list = codec_new(&peer_list_schema);

	for (int i = 0; letters[i]; i++)
		*array_add(list->peers, list->n_peers) = (struct peer_view){
			.machine = xasprintf("m%d", i),
			.reachable = letters[i] == '+',
			.silent_usec = letters[i] == '+' ? 0 : 10 * LIVENESS_SILENT_USEC,
		};
	return list;
}

/* Takes a word for each member: its report as for peers_parse(), or `?` if it gives none. m0 asks.
 * The caller clears the result. */
static inline struct witnesses witnesses_parse(const char *text)
{
	_cleanup_(strv_freep) char **reports = strv_split(text, " ");
	struct witnesses witnesses = { .self = "m0" };

	for (int i = 0; reports[i]; i++)
		strv_push(&witnesses.members, xasprintf("m%d", i));
	for (int i = 0; reports[i]; i++) {
		_cleanup_(peer_list_freep) struct peer_list *list =
			streq(reports[i], "?") ? NULL : peers_parse(reports[i]);

		witnesses_take(&witnesses, witnesses.members[i], list);
	}
	return witnesses;
}

#endif
