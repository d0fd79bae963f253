/* Serves meshd.invite and meshd.admit, and ends invites.
 *
 * An invite's record is changed from `issued` to `used` by compare-and-set before anything else is
 * done for a new machine. One invite therefore admits one machine, even if several machines have
 * the token. */
#include "meshd/integrity/integrity.h"
#include "meshd/join/join.h"
#include "meshd/meshd.h"
#include "meshd/tracker/tracker.h"

#include <assert.h>

/* Interval for checking whether an invite has expired or its machine has signed in. */
#define REVIEW_USEC 2000000ull
#define ARRIVING_USEC 250000ull /* the same interval while a join is waiting for the check */
/* Time after which a join ends although its machine lacks its operator or a secret. It is longer
 * than a migration of the store, and shorter than the wait of `ployzctl join`. */
#define WELCOME_USEC 120000000ull
/* Interval between rewrites of the packet filter table, in case another program has removed it. */
#define FILTER_USEC 10000000ull
#define GUESTS_MAX 64 /* limit on open invites and, separately, on ended invites */
#define BOOT_ID "/proc/sys/kernel/random/boot_id"
#define GUESTS_FILE "guests.json"

/* A pending meshd.invite or meshd.admit request. */
struct invite_call {
	LIST_ENTRY(invite_call) entry;
	struct inviting *inviting;
	struct bus_call *call;
	struct invite *record;	 /* the record to write next */
	struct invited *invited; /* the reply to meshd.invite */
	struct bus_request *reading;
	struct cas *cas;
	struct admission *admission;
};
struct inviting {
	struct meshd *meshd;
	struct guests *guests;
	char *boot;
	struct timer *timer;
	LIST_HEAD(, invite_call) calls;
	bool failed; /* a change to the guest list was not fully applied */
	uint64_t applied_usec;
	/* Index of the guest that is being reviewed. */
	size_t next;
	bool arriving; /* reading the member record rather than the invite */
	struct bus_request *reading;
	struct cas *cas;
	struct welcome *welcome;
};

/* --- saving and applying the guest list */

int guests_read(const char *state, struct guests **ret, struct failure *failure)
{
	return read_object(
		state, GUESTS_FILE, &guests_schema,
		"remove the file (this cancels the invites that this machine has issued)",
		(void **)ret, failure);
}

int guests_write(const char *state, const struct guests *guests)
{
	return write_object(state, GUESTS_FILE, &guests_schema, guests);
}

static struct guest *find_guest(const struct inviting *inviting, const char *invite)
{
	for (size_t i = 0; i < inviting->guests->n_list; i++)
		if (streq(inviting->guests->list[i].invite, invite))
			return &inviting->guests->list[i];
	return NULL;
}

/* Guests are added to the mesh only after the packet filter restricts their access. */
static int apply_filter(struct inviting *inviting, struct failure *failure)
{
	const struct meshd *meshd = inviting->meshd;
	_cleanup_free_ char *rules = NULL;
	int r;

	if (!meshd->mesh)
		return 0;
	rules = guest_rules(meshd->mesh->device.name, meshd->mesh->overlay, inviting->guests);
	r = filter_apply(rules, "guest access to the mesh", failure);
	inviting->meshd->guests = r >= 0 ? inviting->guests : NULL;
	return r;
}

/* Saves the guest list and applies it to the device and the store. Returns 0, or a negative errno
 * with `failure` set. */
static int guests_changed(struct inviting *inviting, struct failure *failure)
{
	const struct meshd *meshd = inviting->meshd;
	const char *state = meshd->config->daemon.state;
	int r = guests_write(state, inviting->guests);

	if (r < 0)
		failure_set(failure, FAILURE_FAILED, failure_write_hint(r),
			    "cannot write %s/guests.json: %s", state, strerror(-r));
	else
		r = apply_filter(inviting, failure);
	inviting->failed = r < 0;
	inviting->applied_usec = boot_now_usec();
	mesh_check_within(meshd->mesh, 0);
	store_users_changed(meshd->store_users);
	return r;
}

/* Like guests_changed(), for use when no request is waiting; a failure is logged and retried
 * later. */
static void guests_update(struct inviting *inviting)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (guests_changed(inviting, &failure) < 0)
		log_failure(&failure);
}

static void guest_clear(struct guest *guest)
{
	free(guest->invite);
	free(guest->boot);
	free(guest->public_key);
	free(guest->bus_key);
	free(guest->region);
	free(guest->zone);
	free(guest->grow_for);
	free(guest->scopes_of);
	free(guest->machine);
}

static void remove_guest(struct inviting *inviting, size_t at)
{
	struct guests *guests = inviting->guests;

	guest_clear(&guests->list[at]);
	memmove(&guests->list[at], &guests->list[at + 1],
		(guests->n_list - at - 1) * sizeof(*guests->list));
	guests->n_list--;
}

static size_t count_guests(const struct inviting *inviting, bool ended)
{
	size_t count = 0;

	for (size_t i = 0; i < inviting->guests->n_list; i++)
		count += inviting->guests->list[i].ended == ended;
	return count;
}

/* Ends the invite. The guest's keys are kept for ENDED_USEC, so that the guest can still connect
 * and receive the reason. If there are more than GUESTS_MAX ended invites, the oldest is
 * removed. */
static void end_guest(struct inviting *inviting, size_t at)
{
	struct guests *guests = inviting->guests;

	guests->list[at].ended = true;
	guests->list[at].expires_usec = (int64_t)(boot_now_usec() + ENDED_USEC);
	free(guests->list[at].boot);
	guests->list[at].boot = xstrdup(inviting->boot);
	for (size_t i = 0; count_guests(inviting, true) > GUESTS_MAX; i++)
		if (guests->list[i].ended)
			remove_guest(inviting, i--);
	guests_update(inviting);
	planning_invite_ended(inviting->meshd);
}

/* --- calls */

static void call_free(struct invite_call *call)
{
	LIST_REMOVE(call, entry);
	bus_request_cancelp(&call->reading);
	cas_free(call->cas);
	admission_free(call->admission);
	invite_free(call->record);
	invited_free(call->invited);
	free(call);
}

static void call_fail(struct invite_call *call, const struct failure *failure)
{
	bus_call_fail(call->call, failure);
	call_free(call);
}

/* Returns NULL, after failing the call, if the store is not usable. */
static struct invite_call *call_new(struct meshd *meshd, struct bus_call *bus_call)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct invite_call *call;

	if (require_store_without_objection(meshd, &failure) < 0) {
		bus_call_fail(bus_call, &failure);
		return NULL;
	}
	call = xcalloc(1, sizeof(*call));
	call->inviting = meshd->inviting;
	call->call = bus_call;
	LIST_INSERT_HEAD(&meshd->inviting->calls, call, entry);
	return call;
}

static struct cas *write_invite(const struct inviting *inviting, struct invite *record,
				uint64_t expected, cas_fn fn, void *userdata)
{
	free(record->since);
	record->since = time_format(time_now_usec());
	return intent_write(inviting->meshd, SUBJECT_INVITE_RECORD, record->id, &invite_schema,
			    record, &record->nonce, expected, fn, userdata);
}

/* Makes an unused invite expire with its operator's right to add a machine. Returns whether it has
 * changed the record, which may be NULL. */
static bool apply_revocation(const struct inviting *inviting, struct invite *record)
{
	const struct mesh *mesh = inviting->meshd->mesh;
	const struct operator_record *revocation = NULL;

	if (mesh && record && record->state == INVITE_ISSUED)
		revocation = invite_revocation(record, &mesh->operators);
	if (!revocation)
		return false;
	record->state = INVITE_EXPIRED;
	free(record->revoked_by);
	record->revoked_by = xstrdup(revocation->operator_);
	return true;
}

/* --- meshd.invite */

static void on_issued(enum cas_outcome outcome, _unused_ uint64_t sequence,
		      const struct failure *failure, void *userdata)
{
	struct invite_call *call = userdata;

	cas_free(steal(call->cas));
	if (outcome != CAS_DONE) {
		call_fail(call, failure);
		return;
	}
	log_notice("invite %s issued at the request of operator %s", call->record->id,
		   call->record->operator_ ? call->record->operator_ : "(unknown)");
	bus_call_ok(call->call, call->invited);
	call_free(call);
}

static void add_guest(struct inviting *inviting, const char *invite,
		      const struct invite_request *request)
{
	struct guests *guests = inviting->guests;
	const struct member *own = inviting->meshd->member;
	const char *region = request->region ? request->region : own ? own->region : NULL;

	*array_add(guests->list, guests->n_list) = (struct guest){
		.invite = xstrdup(invite),
		.boot = xstrdup(inviting->boot),
		.expires_usec = (int64_t)(boot_now_usec() + request->lifetime),
		.public_key = xstrdup(request->public_key),
		.bus_key = xstrdup(request->bus_key),
		.region = xstrdup(region),
		.zone = xstrdup(request->zone),
		.grow_for = request->keep_store ? NULL : xstrdup(request->operator_),
		.scopes_of = request->no_operator ? NULL : xstrdup(request->operator_),
	};
}

/* The guest is saved before the record is written, so that every invite in the store is also in
 * this machine's guest list. */
static void issue(struct invite_call *call)
{
	struct inviting *inviting = call->inviting;
	const struct invite_request *request = bus_call_request(call->call);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct invite *record = codec_new(&invite_schema);

	call->record = record;
	record->id = id_new();
	record->issuer = xstrdup(inviting->meshd->machine);
	record->operator_ = xstrdup(request->operator_);
	record->operator_key = xstrdup(bus_call_signer(call->call)->key);
	record->expires = time_format(time_now_usec() + request->lifetime);
	call->invited->invite = xstrdup(record->id);
	add_guest(inviting, record->id, request);
	if (guests_changed(inviting, &failure) < 0) {
		remove_guest(inviting, inviting->guests->n_list - 1);
		guests_update(inviting);
		call_fail(call, &failure);
		return;
	}
	timer_arm_within(inviting->timer, REVIEW_USEC);
	call->cas = write_invite(inviting, record, 0, on_issued, call);
}

/* Returns 0, or a negative errno with `failure` set. */
static int check_invite(const struct meshd *meshd, const struct invite_request *request,
			struct failure *failure)
{
	const struct guests *guests = meshd->inviting->guests;
	_cleanup_(failure_clear) struct failure elsewhere = FAILURE_INIT;

	if (!meshd->mesh) {
		_cleanup_free_ char *next = choice_next_step(meshd->config);

		return failure_set(failure, FAILURE_REFUSED, next,
				   "cannot issue an invite: machine %s has no mesh", meshd->name);
	}
	if (require_local_store(meshd, &elsewhere) < 0)
		return failure_set(failure, FAILURE_REFUSED, elsewhere.hint,
				   "cannot issue an invite: machine %s has no store", meshd->name);
	if (!strv_count(meshd->mesh->endpoints))
		return failure_set(failure, FAILURE_NOT_READY,
				   "connect it to a network that the new machine can reach",
				   "cannot issue an invite: machine %s has no address outside the "
				   "mesh",
				   meshd->name);
	if (count_guests(meshd->inviting, false) >= GUESTS_MAX)
		return failure_set(
			failure, FAILURE_REFUSED, "wait until an invite is used or expires",
			"cannot issue an invite: %d invites are already open", GUESTS_MAX);
	for (size_t i = 0; i < guests->n_list; i++)
		if (streq(guests->list[i].public_key, request->public_key) ||
		    streq(guests->list[i].bus_key, request->bus_key))
			return failure_set(failure, FAILURE_INVALID, "generate new keys",
					   "cannot issue an invite: invite %s has the same key",
					   guests->list[i].invite);
	return 0;
}

void invite_serve(struct bus_call *bus_call, void *request, void *userdata)
{
	const struct meshd *meshd = userdata;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct invite_call *call;

	if (check_invite(meshd, request, &failure) < 0) {
		bus_call_fail(bus_call, &failure);
		return;
	}
	call = call_new(userdata, bus_call);
	if (!call)
		return;
	call->invited = codec_new(&invited_schema);
	call->invited->endpoints = endpoints_select(meshd->mesh->endpoints, TOKEN_ENDPOINTS_MAX);
	call->invited->public_key = xstrdup(meshd->mesh->public_key);
	call->invited->fingerprint = token_fingerprint(meshd->marker->store);
	issue(call);
}

/* --- meshd.admit */

/* Adds shallow copies of the other machines' member records. The seat flags (which machines run a
 * store) come from the mesh state, because a machine could forge the flag in its own record. */
static void add_members(struct admitted *admitted, const struct mesh *mesh)
{
	for (struct map_item *i = NULL; (i = map_next(&mesh->members, i));) {
		const struct member *member = i->value;
		const struct machine_facts *facts = map_get(&mesh->facts, i->key);
		const struct mesh_peer *peer = mesh_peers_find(mesh->peers, i->key);
		struct member *copy;

		if (member->life_cycle == MACHINE_REMOVED || streq(i->key, admitted->member->id))
			continue;
		copy = array_add(admitted->members, admitted->n_members);
		*copy = *member;
		/* Send only verified subnets, because the new machine cannot check claims yet. */
		if (!streq(i->key, mesh->meshd->machine))
			copy->subnet = peer ? peer->subnet : NULL;
		copy->seat = streq(i->key, mesh->meshd->machine) ? mesh->meshd->has_store
								 : peer && peer->seat;
		if (facts)
			*array_add(admitted->facts, admitted->n_facts) = *facts;
	}
}

static void on_admitted(const struct failure *failure, const struct member *member, void *userdata)
{
	struct invite_call *call = userdata;
	const struct meshd *meshd = call->inviting->meshd;
	struct guest *guest = find_guest(call->inviting, call->record->id);
	struct admitted admitted = {
		.member = (struct member *)member,
		.cluster = meshd->marker->cluster,
		.store = meshd->marker->store,
		.generation = meshd->marker->generation,
	};

	if (failure) {
		/* A refusal ends the invite; after any other failure, the machine repeats its
		 * request. */
		if (guest && failure->code == FAILURE_REFUSED) {
			free(steal(guest->machine));
			guest->expires_usec = 0;
		}
		call_fail(call, failure);
		return;
	}
	log_notice("machine %s (%s) admitted with subnet %s", member->id, member->name,
		   member->subnet);
	add_members(&admitted, meshd->mesh);
	if (guest)
		admitted.proof =
			join_proof(&admitted, &meshd->mesh->private_key, guest->public_key);
	bus_call_ok(call->call, &admitted);
	free(admitted.proof);
	free(admitted.members);
	free(admitted.facts);
	call_free(call);
}

/* Saves the machine's id before writing its record, so that the record can be removed if the
 * machine never signs in. An earlier request may have used the invite and been interrupted before
 * saving the id. */
static void admit(struct invite_call *call, uint64_t used)
{
	const struct admit_request *request = bus_call_request(call->call);
	struct guest *guest = find_guest(call->inviting, request->invite);

	if (guest && !guest->machine) {
		guest->machine = xstrdup(request->machine);
		guest->expires_usec = (int64_t)(boot_now_usec() + ARRIVAL_USEC);
		guest->ended = false;
		guests_update(call->inviting);
		timer_arm_within(call->inviting->timer, ARRIVING_USEC);
	}
	call->admission =
		admission_start(call->inviting->meshd, request, used, guest, on_admitted, call);
}

static void read_used(struct invite_call *call);

static void on_used(enum cas_outcome outcome, uint64_t sequence, const struct failure *failure,
		    void *userdata)
{
	struct invite_call *call = userdata;

	cas_free(steal(call->cas));
	if (outcome == CAS_CONFLICT) {
		read_used(call);
		return;
	}
	if (outcome != CAS_DONE && outcome != CAS_SUPERSEDED) {
		call_fail(call, failure);
		return;
	}
	admit(call, sequence);
}

static void use(struct invite_call *call, uint64_t sequence)
{
	const struct admit_request *request = bus_call_request(call->call);
	struct invite *record = call->record;

	record->state = INVITE_USED;
	free(record->machine);
	record->machine = xstrdup(request->machine);
	free(record->public_key);
	record->public_key = xstrdup(request->public_key);
	call->cas = write_invite(call->inviting, record, sequence, on_used, call);
}

static void on_invite(const struct failure *failure, const struct stream_entry *entry,
		      void *userdata)
{
	struct invite_call *call = userdata;
	const struct inviting *inviting = call->inviting;
	const struct admit_request *request = bus_call_request(call->call);
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;
	uint64_t sequence = entry ? entry->sequence : 0;
	void *record = NULL;

	call->reading = NULL;
	if (failure) {
		call_fail(call, failure);
		return;
	}
	if (entry)
		codec_parse(&invite_schema, entry->data, entry->size, CODEC_LENIENT, &record, NULL);
	invite_free(call->record);
	call->record = record;
	apply_revocation(inviting, record);
	switch (guest_admit(find_guest(inviting, request->invite), record, request, inviting->boot,
			    boot_now_usec(), &why)) {
	case ADMIT_CONSUME:
		assert(record);
		use(call, sequence);
		return;
	case ADMIT_CONTINUE:
		admit(call, sequence);
		return;
	case ADMIT_REFUSE:
		call_fail(call, &why);
		return;
	}
}

static void read_used(struct invite_call *call)
{
	const struct admit_request *request = bus_call_request(call->call);

	intent_read(call->inviting->meshd, SUBJECT_INVITE_RECORD, request->invite, on_invite, call,
		    &call->reading);
}

/* A request without the token is refused before anything is read. */
void admit_serve(struct bus_call *bus_call, void *request, void *userdata)
{
	const struct meshd *meshd = userdata;
	const struct admit_request *admit_request = request;
	const struct guest *guest = find_guest(meshd->inviting, admit_request->invite);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *fingerprint =
		meshd->marker ? token_fingerprint(meshd->marker->store) : NULL;
	struct invite_call *call;

	if (guest_check(guest, fingerprint, admit_request, &failure) < 0) {
		bus_call_fail(bus_call, &failure);
		return;
	}
	call = call_new(userdata, bus_call);
	if (call)
		read_used(call);
}

/* --- ending invites, one guest at a time */

static void review(void *userdata);

static void review_next(struct inviting *inviting)
{
	inviting->next++;
	review(inviting);
}

/* Whether the quorum must wait for the machine to become reachable before growing. A machine can
 * sign in before it answers echo requests, and would then not be chosen to run a store. */
static bool growth_awaits(const struct meshd *meshd, const char *machine)
{
	if (meshd->tracker->note->current->n_seats != 1)
		return false;
	/* The peer list may not include the machine yet, because the projection can lag. */
	if (meshd->mesh && !mesh_peers_find(meshd->mesh->peers, machine))
		return true;
	return planning_may_grow(meshd) && !tracker_reaches(meshd->tracker, machine);
}

static void on_ended(enum cas_outcome outcome, _unused_ uint64_t sequence,
		     _unused_ const struct failure *failure, void *userdata)
{
	struct inviting *inviting = userdata;

	cas_free(steal(inviting->cas));
	if (outcome == CAS_DONE || outcome == CAS_SUPERSEDED) {
		end_guest(inviting, inviting->next);
		review(inviting);
	} else if (outcome == CAS_CONFLICT) {
		review(inviting);
	} else {
		review_next(inviting);
	}
}

static void on_welcomed(const struct failure *failure, void *userdata)
{
	struct inviting *inviting = userdata;
	struct guest *guest = &inviting->guests->list[inviting->next];

	guest->welcomed = !failure || boot_now_usec() >= guest->welcome_usec + WELCOME_USEC;
	if (failure)
		log_write(guest->welcomed ? LOG_WARNING : LOG_DEBUG, NULL,
			  "cannot complete the join of machine %s: %s; %s", guest->machine,
			  failure->message, guest->welcomed ? "run `ployzctl doctor`" : "retrying");
	welcome_free(steal(inviting->welcome));
	if (guest->welcomed)
		review(inviting);
	else
		review_next(inviting);
}

static void welcome(struct inviting *inviting)
{
	struct guest *guest = &inviting->guests->list[inviting->next];

	if (!guest->welcome_usec)
		guest->welcome_usec = boot_now_usec();
	inviting->welcome = welcome_start(inviting->meshd, guest, on_welcomed, inviting);
}

/* An invite ends when its machine has signed in with its own keys. A machine that has not done so
 * in time is removed. */
static void review_machine(struct inviting *inviting, const struct stream_entry *entry,
			   enum guest_step step)
{
	const char *grow_for = inviting->guests->list[inviting->next].grow_for;
	_cleanup_(member_freep) struct member *member = NULL;

	if (entry)
		codec_parse(&member_schema, entry->data, entry->size, CODEC_LENIENT,
			    (void **)&member, NULL);
	if (member && member->life_cycle == MACHINE_JOINING) {
		if (step == GUEST_KEEP) {
			review_next(inviting);
			return;
		}
		log_notice("machine %s was admitted but has not signed in; removing it",
			   member_name(member));
		member->life_cycle = MACHINE_REMOVED;
		free(steal(member->operator_));
		free(member->why);
		member->why = xstrdup("it did not sign in after being admitted");
		inviting->cas =
			intent_write(inviting->meshd, SUBJECT_MEMBER, member->id, &member_schema,
				     member, &member->nonce, entry->sequence, on_ended, inviting);
		return;
	}
	/* The machine's admission may still be in progress, even if the machine was removed
	 * earlier. */
	if ((!member || member->life_cycle == MACHINE_REMOVED) && step == GUEST_KEEP) {
		review_next(inviting);
		return;
	}
	if (member && member_takes_part(member) &&
	    !inviting->guests->list[inviting->next].welcomed) {
		welcome(inviting);
		return;
	}
	if (member && step == GUEST_KEEP && grow_for &&
	    growth_awaits(inviting->meshd, member->id)) {
		review_next(inviting);
		return;
	}
	if (member && member_takes_part(member) && grow_for)
		planning_request_growth(inviting->meshd, grow_for);
	end_guest(inviting, inviting->next);
	review(inviting);
}

static void review_invite(struct inviting *inviting, const struct stream_entry *entry,
			  enum guest_step step)
{
	_cleanup_(invite_freep) struct invite *record = NULL;

	if (entry)
		codec_parse(&invite_schema, entry->data, entry->size, CODEC_LENIENT,
			    (void **)&record, NULL);
	if (entry && apply_revocation(inviting, record)) {
		inviting->cas = write_invite(inviting, record, entry->sequence, on_ended, inviting);
		return;
	}
	if (step == GUEST_KEEP && !(record && record->state == INVITE_EXPIRED)) {
		review_next(inviting);
		return;
	}
	if (!record || record->state != INVITE_ISSUED) {
		end_guest(inviting, inviting->next);
		review(inviting);
		return;
	}
	log_info("invite %s has expired", record->id);
	record->state = INVITE_EXPIRED;
	inviting->cas = write_invite(inviting, record, entry->sequence, on_ended, inviting);
}

static void on_record(const struct failure *failure, const struct stream_entry *entry,
		      void *userdata)
{
	struct inviting *inviting = userdata;
	const struct guest *guest = &inviting->guests->list[inviting->next];

	inviting->reading = NULL;
	if (failure)
		review_next(inviting);
	else if (inviting->arriving !=
		 (guest->machine != NULL)) /* the invite was used or refused during the read */
		review(inviting);
	else if (inviting->arriving)
		review_machine(inviting, entry,
			       guest_decide(guest, inviting->boot, boot_now_usec()));
	else
		review_invite(inviting, entry,
			      guest_decide(guest, inviting->boot, boot_now_usec()));
}

/* The index of the next guest whose record must be read, or n_list if there is none. */
static size_t next_guest(struct inviting *inviting)
{
	const struct guests *guests = inviting->guests;
	size_t i = inviting->next;

	while (i < guests->n_list) {
		const struct guest *guest = &guests->list[i];
		enum guest_step step = guest_decide(guest, inviting->boot, boot_now_usec());

		if (step == GUEST_DROP) {
			remove_guest(inviting, i);
			guests_update(inviting);
		} else if (!guest->ended) {
			break;
		} else {
			i++;
		}
	}
	return i;
}

static void repeat_filter(struct inviting *inviting)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	inviting->applied_usec = boot_now_usec();
	if (!inviting->meshd->guests || inviting->failed)
		guests_update(inviting);
	else if (apply_filter(inviting, &failure) < 0)
		log_failure(&failure);
}

json_t *invites_arriving(const struct meshd *meshd)
{
	const struct guests *guests = meshd->inviting ? meshd->inviting->guests : NULL;
	json_t *machines = json_array();

	for (size_t i = 0; guests && i < guests->n_list; i++)
		if (guests->list[i].machine && !guests->list[i].ended && !guests->list[i].welcomed)
			json_array_append_new(machines, json_string(guests->list[i].machine));
	return machines;
}

static void end_review(struct inviting *inviting)
{
	_cleanup_json_ json_t *arriving = invites_arriving(inviting->meshd);

	inviting->next = 0;
	if (!inviting->guests->n_list)
		return;
	if (boot_now_usec() > inviting->applied_usec + FILTER_USEC)
		repeat_filter(inviting);
	timer_arm(inviting->timer, json_array_size(arriving) ? ARRIVING_USEC : REVIEW_USEC);
}

static void review(void *userdata)
{
	struct inviting *inviting = userdata;
	const struct guest *guest;

	if (inviting->reading || inviting->cas || inviting->welcome)
		return;
	inviting->next = next_guest(inviting);
	if (inviting->next >= inviting->guests->n_list) {
		end_review(inviting);
		return;
	}
	guest = &inviting->guests->list[inviting->next];
	inviting->arriving = guest->machine;
	if (inviting->arriving)
		intent_read(inviting->meshd, SUBJECT_MEMBER, guest->machine, on_record, inviting,
			    &inviting->reading);
	else
		intent_read(inviting->meshd, SUBJECT_INVITE_RECORD, guest->invite, on_record,
			    inviting, &inviting->reading);
}

/* --- start and shutdown */

int invites_start(struct meshd *meshd)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *boot = NULL;
	struct guests *guests = NULL;
	struct inviting *inviting;
	int r = file_read(BOOT_ID, 128, &boot, NULL);

	if (r < 0)
		return log_errno(LOG_ERR, r, "cannot read " BOOT_ID);
	boot[strcspn(boot, "\n")] = '\0';
	r = guests_read(meshd->config->daemon.state, &guests, &failure);
	if (r < 0) {
		log_failure(&failure);
		return r;
	}
	inviting = xcalloc(1, sizeof(*inviting));
	inviting->meshd = meshd;
	inviting->boot = steal(boot);
	inviting->guests = guests ? guests : codec_new(&guests_schema);
	inviting->timer = timer_new(meshd->loop, review, inviting);
	LIST_INIT(&inviting->calls);
	meshd->inviting = inviting;
	/* The device and the store's configuration were just prepared without the guests, so add
	 * the guests now. */
	if (inviting->guests->n_list)
		timer_arm(inviting->timer, 0);
	return 0;
}

void invites_free(struct meshd *meshd)
{
	struct inviting *inviting = steal(meshd->inviting);

	if (!inviting)
		return;
	while (!LIST_EMPTY(&inviting->calls))
		call_free(LIST_FIRST(&inviting->calls));
	bus_request_cancelp(&inviting->reading);
	cas_free(inviting->cas);
	welcome_free(inviting->welcome);
	timer_free(inviting->timer);
	meshd->guests = NULL;
	guests_free(inviting->guests);
	free(inviting->boot);
	free(inviting);
}
