/* Keeps a request with a deadline open after its time limit, while the local meshd gets echoes from
 * its machine. */
#include "lib/base/str.h"
#include "lib/bus/bus-private.h"
#include "lib/model/cluster/mesh.h"

#define PHRASE_MAX_BYTES 200

struct bus_wait {
	struct bus_extension extension; /* first, for wait_of() */
	struct bus *bus;
	char *machine;
	char *daemon; /* as a phrase; also the key in the bus's `exhausted` */
	char **reported;
	enum echoes echoes;
	struct bus_request *check;
	struct timer *timer; /* of the request; borrowed */
};

static struct bus_wait *wait_of(struct bus_extension *extension)
{
	return (struct bus_wait *)extension;
}

static void destroy(struct bus_extension *extension)
{
	struct bus_wait *wait = wait_of(extension);

	bus_request_cancel(wait->check);
	free(wait->machine);
	free(wait->daemon);
	strv_free(wait->reported);
	free(wait);
}

static void report(struct bus_wait *wait, const char *what)
{
	if (!wait->extension.deadline.waiting || strv_contains(wait->reported, what))
		return;
	strv_push(&wait->reported, xstrdup(what));
	wait->extension.deadline.waiting(what, wait->extension.deadline.userdata);
}

static bool take_reply(struct bus_extension *extension, const struct bus_message *reply)
{
	struct bus_wait *wait = wait_of(extension);
	_cleanup_free_ char *what = NULL;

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

static bool extend(struct bus_extension *extension, struct timer *timer)
{
	struct bus_wait *wait = wait_of(extension);
	struct bus *bus = wait->bus;
	const struct overdue overdue = { extension->deadline.at_usec, boot_now_usec(), wait->echoes,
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

/* Returns NULL for a request without a deadline. */
static struct bus_extension *extension_new(struct bus *bus, enum subject_id subject,
					   const char *machine, const struct deadline *deadline)
{
	struct bus_wait *wait = NULL;

	if (!deadline || !deadline->at_usec || !machine)
		return NULL;
	wait = xmalloc(sizeof(*wait));
	*wait = (struct bus_wait){
		.extension = { *deadline, take_reply, extend, destroy },
		.bus = bus,
		.machine = xstrdup(machine),
		.daemon = xasprintf("%s on machine %s", subjects[subject].owner, machine),
	};
	return &wait->extension;
}

void bus_ask_until(struct bus *bus, enum subject_id subject, const char *machine,
		   const void *request, uint64_t timeout_usec, const struct deadline *deadline,
		   bus_answer_fn fn, void *userdata, struct bus_request **ret)
{
	bus_ask_extended(bus, subject, machine, request, timeout_usec,
			 extension_new(bus, subject, machine, deadline), fn, userdata, ret);
}
