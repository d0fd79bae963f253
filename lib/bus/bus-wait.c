/* Keeps a request with a deadline open after its time limit, while the local meshd gets echoes from
 * its machine. */
#include "lib/base/str.h"
#include "lib/bus/bus-private.h"
#include "lib/model/cluster/mesh.h"

#define PHRASE_MAX_BYTES 200

struct bus_wait {
	struct bus *bus;
	struct deadline deadline;
	char *machine;
	char *daemon; /* as a phrase; also the key in the bus's `exhausted` */
	char **reported;
	enum echoes echoes;
	struct bus_request *check;
	struct timer *timer; /* of the request; borrowed */
};

struct bus_wait *bus_wait_new(struct bus *bus, enum subject_id subject, const char *machine,
			      const struct deadline *deadline)
{
	struct bus_wait *wait = NULL;

	if (!deadline || !deadline->at_usec || !machine)
		return NULL;
	wait = xmalloc(sizeof(*wait));
	*wait = (struct bus_wait){ .bus = bus,
				   .deadline = *deadline,
				   .machine = xstrdup(machine),
				   .daemon = xasprintf("%s on machine %s", subjects[subject].owner,
						       machine) };
	return wait;
}

void bus_wait_free(struct bus_wait *wait)
{
	if (!wait)
		return;
	bus_request_cancel(wait->check);
	free(wait->machine);
	free(wait->daemon);
	strv_free(wait->reported);
	free(wait);
}

bool bus_wait_repeats(const struct bus_wait *wait)
{
	return wait && wait->deadline.idempotent;
}

const struct deadline *bus_wait_deadline(const struct bus_wait *wait)
{
	return wait ? &wait->deadline : NULL;
}

static void report(struct bus_wait *wait, const char *what)
{
	if (!wait->deadline.waiting || strv_contains(wait->reported, what))
		return;
	strv_push(&wait->reported, xstrdup(what));
	wait->deadline.waiting(what, wait->deadline.userdata);
}

bool bus_wait_take_reply(struct bus_wait *wait, const struct bus_message *reply)
{
	_cleanup_free_ char *what = NULL;

	if (!wait)
		return false;
	map_remove(&wait->bus->exhausted, wait->daemon);
	if (!bus_header(reply, HEADER_WAITING))
		return false;
	what = str_cut(reply->data, PHRASE_MAX_BYTES);
	report(wait, what);
	return true;
}

static bool is_local(const struct bus_wait *wait)
{
	return streq(wait->machine, wait->bus->machine);
}

static enum echoes echoes_of(const struct bus_wait *wait, const struct peer_list *list)
{
	for (size_t i = 0; i < list->n_peers; i++)
		if (streq(list->peers[i].machine, wait->machine) && list->peers[i].reachable)
			return ECHOES_ARRIVE;
	return is_local(wait) ? ECHOES_ARRIVE : ECHOES_MISSING;
}

static void on_peers(const struct failure *failure, void *list, void *userdata)
{
	struct bus_wait *wait = userdata;

	wait->check = NULL;
	wait->echoes = failure ? ECHOES_MISSING : echoes_of(wait, list);
	if (wait->echoes == ECHOES_MISSING)
		timer_arm(wait->timer, 0);
}

bool bus_wait_extend(struct bus_wait *wait, struct timer *timer)
{
	struct bus *bus = wait->bus;
	const struct overdue overdue = { wait->deadline.at_usec, boot_now_usec(), wait->echoes,
					 map_get(&bus->exhausted, wait->daemon) != NULL };
	const uint64_t usec = deadline_wait_usec(&overdue);
	char *machines[] = { wait->machine, NULL };

	if (!usec) {
		if (wait->timer && wait->echoes != ECHOES_MISSING)
			map_put(&bus->exhausted, wait->daemon, bus);
		return false;
	}
	if (wait->timer && !wait->reported)
		report(wait, wait->daemon);
	wait->timer = timer;
	timer_arm(timer, usec);
	if (!wait->check)
		bus_ask(bus, SUBJECT_PEERS, bus->machine,
			&(struct peers_request){ .machines = machines }, STEP_DEADLINE_USEC,
			on_peers, wait, &wait->check);
	return true;
}
