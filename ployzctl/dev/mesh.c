/* `ployzctl dev mesh`: waits until every machine of a lab can reach all the others, and has
 * completed its join. */
#include "ployzctl/dev/dev.h"

/* Poll interval; reachability events are visible only on each machine's own bus. */
#define ROUND_USEC 200000ull
#define NEW_USEC (60 * 1000000ull)
#define OLD_USEC (15 * 1000000ull)

static int read_ids(char *const *directories, char ***ids, struct failure *failure)
{
	for (; *directories; directories++) {
		char *id;
		int r = dev_read_id(*directories, &id);

		if (r < 0)
			return failure_set(failure, FAILURE_FAILED, NULL,
					   "cannot read %s/" DEV_ID_FILE ": %s", *directories,
					   strerror(-r));
		strv_push(ids, id);
	}
	return 0;
}

static bool reaches(const struct peer_list *list, const char *machine)
{
	for (size_t i = 0; i < list->n_peers; i++)
		if (streq(list->peers[i].machine, machine))
			return list->peers[i].reachable;
	return false;
}

/* Sets `missing` if the first machine has joins left to complete. */
static void check_joins(struct ployzctl *ctl, const char *issuer, struct failure *missing)
{
	_cleanup_(answers_clear) struct answers answers = { 0 };
	const struct machine_answer *answer;

	answers_ask_status(ctl, &answers, issuer, "meshd", REQUEST_USEC);
	await_answers(ctl, &answers);
	answer = answers.items;
	if (answer->error == -ETIMEDOUT ||
	    json_array_size(json_object_get(answer->status, "arriving")))
		failure_set(missing, FAILURE_UNREACHABLE, "run `ployzctl doctor`",
			    "cannot complete the joins: machine %s %s", issuer,
			    answer->status ? "has not finished them" : "does not answer");
}

/* Sets `missing` if a link between two machines fails. */
static void check_links(struct ployzctl *ctl, char *const *machines, struct failure *missing)
{
	static const struct peers_request all = { .machine = NULL };
	_cleanup_(answers_clear) struct answers answers = { 0 };

	if (await_machines(ctl, SUBJECT_PEERS, machines, &all, REQUEST_USEC, &answers) < 0)
		return;
	for (size_t i = 0; i < answers.count; i++) {
		const struct machine_answer *answer = &answers.items[i];

		if (!answer->value)
			failure_copy(missing, &answer->failure);
		for (char *const *other = machines; answer->value && *other; other++)
			if (!streq(*other, answer->machine) && !reaches(answer->value, *other))
				failure_set(missing, FAILURE_UNREACHABLE,
					    "run `ployzctl machine rtt`",
					    "cannot reach machine %s from machine %s: it does not "
					    "answer",
					    *other, answer->machine);
	}
}

int verb_dev_mesh(struct ployzctl *ctl, const struct command *command)
{
	/* After the first run, machines may have been removed. */
	const bool old = streq(command->words[0], "old");
	_cleanup_(failure_clear) struct failure missing = FAILURE_INIT;
	_cleanup_(strv_freep) char **machines = NULL;
	uint64_t until_usec;
	int code = session_open(ctl);

	/* A lab that needs a repair keeps running, also if its bus does not answer now. */
	if (code)
		return old && !ctl->signalled ? EXIT_DONE : code;
	if (read_ids(command->words + 1, &machines, &missing) < 0) {
		session_report(&missing);
		return EXIT_NO;
	}
	until_usec = boot_now_usec() + (old ? OLD_USEC : NEW_USEC);
	do {
		failure_clear(&missing);
		check_links(ctl, machines, &missing);
		if (!failure_is_set(&missing))
			check_joins(ctl, machines[0], &missing);
	} while (failure_is_set(&missing) && boot_now_usec() < until_usec &&
		 await_pause(ctl, ROUND_USEC) == 0);
	if (ctl->ended)
		return await_report(ctl, NULL);
	if (!failure_is_set(&missing))
		return EXIT_DONE;
	session_report(&missing);
	return old ? EXIT_DONE : EXIT_UNREACHABLE;
}
