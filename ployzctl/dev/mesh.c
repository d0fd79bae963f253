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

struct mesh_wait {
	struct ployzctl *ctl;
	char **machines;	/* machine ids, starting with m1 */
	bool old;		/* not the first run, so machines may have been removed */
	uint64_t until_usec;	/* deadline, in CLOCK_BOOTTIME */
	struct failure missing; /* error for a link that failed in this round */
	struct timer *timer;
};

static bool reaches(const struct peer_list *list, const char *machine)
{
	for (size_t i = 0; i < list->n_peers; i++)
		if (streq(list->peers[i].machine, machine))
			return list->peers[i].reachable;
	return false;
}

static void end_round(struct mesh_wait *wait)
{
	if (!failure_is_set(&wait->missing)) {
		session_end(wait->ctl, EXIT_DONE);
	} else if (boot_now_usec() < wait->until_usec) {
		timer_arm(wait->timer, ROUND_USEC);
	} else {
		session_report(&wait->missing);
		session_end(wait->ctl, wait->old ? EXIT_DONE : EXIT_UNREACHABLE);
	}
}

static void on_issuer(int error, const struct bus_message *reply, void *userdata)
{
	struct mesh_wait *wait = userdata;
	_cleanup_json_ json_t *json =
		error < 0 ? NULL : json_bounded(reply->data, reply->size, 0, NULL);
	const json_t *status = json_object_get(json, "ok");

	if (error == -ETIMEDOUT || json_array_size(json_object_get(status, "arriving")))
		failure_set(&wait->missing, FAILURE_UNREACHABLE, "run `ployzctl doctor`",
			    "cannot complete the joins: machine %s %s", wait->machines[0],
			    status ? "has not finished them" : "does not answer");
	end_round(wait);
}

static void ask_issuer(struct mesh_wait *wait)
{
	_cleanup_free_ char *subject = subject_status(wait->machines[0], "meshd");

	bus_request(wait->ctl->bus, subject, NULL, "{}", 2, REQUEST_USEC, on_issuer, wait, NULL);
}

static void on_peers(const char *machine, const struct failure *failure, void *answer,
		     void *userdata)
{
	struct mesh_wait *wait = userdata;

	if (!machine) {
		if (failure_is_set(&wait->missing))
			end_round(wait);
		else
			ask_issuer(wait);
		return;
	}
	if (failure) {
		failure_copy(&wait->missing, failure);
		return;
	}
	for (char **other = wait->machines; *other; other++)
		if (!streq(*other, machine) && !reaches(answer, *other))
			failure_set(&wait->missing, FAILURE_UNREACHABLE,
				    "run `ployzctl machine rtt`",
				    "cannot reach machine %s from machine %s: it does not answer",
				    *other, machine);
}

static void begin_round(void *userdata)
{
	static const struct peers_request all = { .machine = NULL };
	struct mesh_wait *wait = userdata;

	failure_clear(&wait->missing);
	bus_scatter(wait->ctl->bus, SUBJECT_PEERS, wait->machines, &all, REQUEST_USEC, on_peers,
		    wait, NULL);
}

static void wait_clear(struct mesh_wait *wait)
{
	timer_free(wait->timer);
	failure_clear(&wait->missing);
	strv_free(wait->machines);
}

int verb_dev_mesh(struct ployzctl *ctl, int argc, char **argv)
{
	_cleanup_(wait_clear) struct mesh_wait wait = { .ctl = ctl };
	_cleanup_(strv_freep) char **words = NULL;
	int code = session_begin(ctl, "dev mesh", argc, argv, 2, SIZE_MAX, NULL, &words);

	if (code)
		return MAX2(code, 0);
	if (read_ids(words + 1, &wait.machines, &wait.missing) < 0) {
		session_report(&wait.missing);
		return EXIT_NO;
	}
	wait.old = streq(words[0], "old");
	wait.until_usec = boot_now_usec() + (wait.old ? OLD_USEC : NEW_USEC);
	wait.timer = timer_new(ctl->loop, begin_round, &wait);
	begin_round(&wait);
	return session_run(ctl);
}
