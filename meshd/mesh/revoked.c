/* Remembers the machines that operators have removed.
 *
 * The log alone cannot make a removal final: a machine can append its record until its link is
 * closed, and a recovery can lose the removal. Each meshd therefore saves the removals that it has
 * seen, and appends them again if the log contradicts them. */
#include "meshd/mesh/mesh.h"
#include "meshd/meshd.h"

#include <sodium.h>

#define REVOKED_MAX 1024 /* maximum removals saved; the oldest is dropped first */
/* Delay before a store machine appends a removal again. Other machines add a random delay, so that
 * only a few of them append it too. */
#define REPAIR_USEC 500000u
#define REPAIR_SPREAD_USEC 5000000u
#define REVOKED_FILE "revoked.json"

struct revoked {
	struct meshd *meshd;
	struct removals *removals;
	bool unsaved;
	bool repairing; /* the timer is armed, or the append is pending */
	struct timer *timer;
	struct bus_request *append;
};

static const struct codec_field removals_fields[] = {
	FIELD_LIST(struct removals, list, n_list, CODEC_LIST, &member_schema),
	FIELD_END,
};
const struct codec_schema removals_schema = SCHEMA(removals);

int removals_read(const char *state, struct removals **ret, struct failure *failure)
{
	return read_object(state, REVOKED_FILE, &removals_schema,
			   "copy the file from another machine, or remove it", (void **)ret,
			   failure);
}

int removals_write(const char *state, const struct removals *removals)
{
	return write_object(state, REVOKED_FILE, &removals_schema, removals);
}

/* Any machine can write a removal, so a removal must not disconnect this machine or a store. */
static bool is_exempt(const struct meshd *meshd, const char *machine)
{
	return streq(machine, meshd->machine) ||
	       quorum_seat(meshd->tracker->note->current, machine);
}

bool revoked_has(const struct revoked *revoked, const char *machine, const char *public_key)
{
	for (size_t i = 0; i < revoked->removals->n_list; i++) {
		const struct member *removal = &revoked->removals->list[i];

		if (streq(removal->id, machine) ||
		    (public_key && streq(removal->public_key, public_key)))
			return !is_exempt(revoked->meshd, machine);
	}
	return false;
}

static int save(struct revoked *revoked, struct failure *failure)
{
	const char *state = revoked->meshd->config->daemon.state;
	int r = revoked->unsaved ? removals_write(state, revoked->removals) : 0;

	revoked->unsaved = r < 0;
	if (r < 0)
		return failure_set(failure, FAILURE_FAILED, failure_write_hint(r),
				   "cannot write %s/revoked.json: %s", state, strerror(-r));
	return 0;
}

int revoked_add(struct revoked *revoked, const struct member *member, const char *operator_,
		struct failure *failure)
{
	struct meshd *meshd = revoked->meshd;
	struct removals *removals = revoked->removals;
	const struct mesh_peer *peer;

	if (!meshd->mesh || is_exempt(meshd, member->id) || revoked_has(revoked, member->id, NULL))
		return save(revoked, failure);
	if (removals->n_list >= REVOKED_MAX) {
		codec_clear(&member_schema, removals->list);
		memmove(removals->list, removals->list + 1,
			--removals->n_list * sizeof(*removals->list));
	}
	/* Use the key known to the mesh, because the record may contain another machine's key. */
	peer = mesh_peers_find(meshd->mesh->peers, member->id);
	*array_add(removals->list, removals->n_list) = (struct member){
		.id = xstrdup(member->id),
		.name = name_valid(member->name) ? xstrdup(member->name) : NULL,
		.public_key = peer ? xstrdup(peer->public_key) : NULL,
		.life_cycle = MACHINE_REMOVED,
		.operator_ = xstrdup(operator_ && strlen(operator_) <= NAME_LENGTH_MAX ? operator_
										       : "unknown"),
	};
	revoked->unsaved = true;
	poll_within(meshd, 0);
	return save(revoked, failure);
}

void revoked_learn(struct revoked *revoked, const struct member *member)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (member_is_revoked(member) && mesh_peers_find(revoked->meshd->mesh->peers, member->id) &&
	    revoked_add(revoked, member, member->operator_, &failure) < 0)
		log_failure(&failure);
}

/* Only a machine with a working store accepts this request, because the sender could append the
 * removal to that store anyway. Other machines refuse it: they may have been offline, so the sender
 * may itself be a removed machine. */
bool revoked_serve(struct meshd *meshd, struct direct_call *call, const void *request)
{
	const struct member *removal = request;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int r;

	if (!meshd->has_store || meshd->verdict.state != STORE_GOOD ||
	    is_exempt(meshd, removal->id)) {
		direct_call_refuse(
			call,
			"no working store runs there, or the machine to be revoked runs a store");
		return false;
	}
	log_notice("revoking machine %s at the request of machine %s", removal->id,
		   direct_call_machine(call));
	r = revoked_add(meshd->revoked, removal, removal->operator_, &failure);
	direct_call_end(call, r < 0 ? &failure : NULL, NULL);
	return true;
}

/* --- the log */

static const struct member *find_contradicted(const struct revoked *revoked)
{
	const struct meshd *meshd = revoked->meshd;

	if (!meshd->mesh || meshd->verdict.state != STORE_GOOD)
		return NULL;
	for (size_t i = 0; i < revoked->removals->n_list; i++) {
		const struct member *removal = &revoked->removals->list[i];
		const struct member *logged = map_get(&meshd->mesh->members, removal->id);

		if (logged && !member_is_revoked(logged) && !is_exempt(meshd, removal->id))
			return removal;
	}
	return NULL;
}

/* A failure needs no handling: the next poll finds that the log still lacks the removal. */
static void on_appended(_unused_ enum stream_outcome outcome, _unused_ uint64_t sequence,
			const struct failure *failure, void *userdata)
{
	struct revoked *revoked = userdata;

	revoked->append = NULL;
	revoked->repairing = false;
	if (failure)
		log_failure(failure);
}

void revoked_append(struct bus *bus, const struct member *removal, stream_append_fn fn,
		    void *userdata, struct bus_request **ret)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_MEMBER, removal->id, NULL);
	_cleanup_free_ char *text = codec_print(&member_schema, removal);
	const struct stream_append append = {
		.subject = subject,
		.data = text,
		.size = strlen(text),
		.expected = STREAM_ANY,
	};

	stream_append(bus, &append, fn, userdata, ret);
}

static void repair(void *userdata)
{
	struct revoked *revoked = userdata;
	const struct member *removal = find_contradicted(revoked);

	revoked->repairing = removal && projection_is_live(revoked->meshd->mesh->projection);
	if (!revoked->repairing)
		return;
	log_warning("machine %s was removed, but its last record does not show the removal; "
		    "appending the removal again",
		    removal->id);
	revoked_append(revoked->meshd->bus, removal, on_appended, revoked, &revoked->append);
}

void revoked_polled(struct revoked *revoked)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (save(revoked, &failure) < 0)
		log_failure(&failure);
	if (revoked->repairing || !find_contradicted(revoked))
		return;
	revoked->repairing = true;
	timer_arm(revoked->timer,
		  REPAIR_USEC + (revoked->meshd->has_store
					 ? 0
					 : randombytes_uniform(REPAIR_SPREAD_USEC)));
}

/* --- start and shutdown */

int revoked_new(struct meshd *meshd, struct revoked **ret, struct failure *failure)
{
	struct removals *removals;
	struct revoked *revoked;
	int r = removals_read(meshd->config->daemon.state, &removals, failure);

	if (r < 0)
		return r;
	revoked = xcalloc(1, sizeof(*revoked));
	revoked->meshd = meshd;
	revoked->removals = removals ? removals : codec_new(&removals_schema);
	revoked->timer = timer_new(meshd->loop, repair, revoked);
	*ret = revoked;
	return 0;
}

void revoked_free(struct revoked *revoked)
{
	if (!revoked)
		return;
	bus_request_cancelp(&revoked->append);
	timer_free(revoked->timer);
	removals_free(revoked->removals);
	free(revoked);
}
