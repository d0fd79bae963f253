/* `ployzctl machine endpoint`: gives this machine the address of another one, without the store. */
#include "ployzctl/cluster/machines/machines.h"

#define PAUSE_USEC 250000ull
/* A machine that has gone still counts as reachable for less than this. */
#define STALE_USEC 3500000ull
#define WAIT_USEC 20000000ull /* several of WireGuard's handshakes */

static int report(const struct ployzctl *ctl, const struct peer_view *peer, const char *endpoint)
{
	if (ctl->options.json)
		session_json_value(json_pack("{s:s, s:s}", "machine", peer->machine, "endpoint",
					     peer->endpoint));
	else if (streq(peer->endpoint, endpoint))
		terminal_line(stdout, "machine %s answers at %s", peer->name, endpoint);
	else
		terminal_line(stdout, "machine %s answers at %s; %s is tried if that stops working",
			      peer->name, peer->endpoint, endpoint);
	return EXIT_DONE;
}

static int await_peer(struct ployzctl *ctl, const char *name, const struct peer_endpoint *set)
{
	const struct peers_request request = { .machine = set->machine };
	uint64_t began = boot_now_usec(), silent = began;

	while (boot_now_usec() - began < WAIT_USEC) {
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		_cleanup_(peer_list_freep) struct peer_list *list = NULL;
		const struct peer_view *peer;

		if (await_answer(ctl, SUBJECT_PEERS, &request, REQUEST_USEC, &list, &failure) < 0)
			return await_report(ctl, &failure);
		peer = list->n_peers ? list->peers : NULL;
		if (!peer || !peer->reachable || !peer->endpoint)
			silent = boot_now_usec();
		else if (streq(peer->endpoint, set->endpoint) ||
			 boot_now_usec() - silent > STALE_USEC)
			return report(ctl, peer, set->endpoint);
		if (await_pause(ctl, PAUSE_USEC) < 0)
			return await_report(ctl, NULL);
	}
	return session_refuse(
		FAILURE_UNREACHABLE,
		"check that the machine runs, and that no firewall blocks that UDP port",
		"cannot reach machine %s at %s: it does not answer", name, set->endpoint);
}

int verb_machine_endpoint(struct ployzctl *ctl, const struct command *command)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(peer_endpoint_freep) struct peer_endpoint *set = NULL;
	int code = session_open(ctl);

	if (code)
		return code;
	if (!name_valid(command->words[0]))
		return machine_unknown(command->words[0]);
	if (await_answer(ctl, SUBJECT_ENDPOINT,
			 &(struct peer_endpoint){ command->words[0], command->words[1] },
			 REQUEST_USEC, &set, &failure) < 0)
		return await_report(ctl, &failure);
	return await_peer(ctl, command->words[0], set);
}
