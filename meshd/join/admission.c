/* Admits a new machine by writing its member record.
 *
 * The record is written twice. The first entry claims the id. The name and the subnet are claimed
 * next; these claims are valid because they are newer than that entry. The second entry adds the
 * name and the subnet to the record. */
#include "meshd/join/join.h"
#include "meshd/meshd.h"

struct admission {
	struct meshd *meshd;
	struct admit_request *request;
	char *region, *zone;
	struct member *member; /* the record to write next */
	uint64_t sequence;     /* sequence of the record's last entry; 0: none */
	uint64_t used;	       /* sequence of the entry that marked the invite as used */
	struct subnet_pool pool;
	unsigned name_attempt, subnet_attempt;
	struct bus_request *reading;
	struct claim *claim;
	struct cas *cas;
	struct failure refusal; /* reported after the record has been withdrawn */
	admission_fn fn;
	void *userdata;
};

static void read_member(struct admission *admission);
static void claim_name(struct admission *admission);
static void claim_subnet(struct admission *admission);

static void finish(struct admission *admission, const struct failure *failure)
{
	admission->fn(failure, failure ? NULL : admission->member, admission->userdata);
}

static void write_member(struct admission *admission, cas_fn fn)
{
	struct member *member = admission->member;

	admission->cas = intent_write(admission->meshd, SUBJECT_MEMBER, member->id, &member_schema,
				      member, &member->nonce, admission->sequence, fn, admission);
}

/* Returns true if the entry was written. Otherwise it has started to reread the record or has ended
 * the admission. */
static bool is_written(struct admission *admission, enum cas_outcome outcome, uint64_t sequence,
		       const struct failure *failure)
{
	cas_free(steal(admission->cas));
	if (outcome == CAS_DONE) {
		admission->sequence = sequence;
		return true;
	}
	if (outcome == CAS_CONFLICT || outcome == CAS_SUPERSEDED)
		read_member(admission);
	else
		finish(admission, failure);
	return false;
}

/* --- name and subnet */

static void on_complete(enum cas_outcome outcome, uint64_t sequence, const struct failure *failure,
			void *userdata)
{
	struct admission *admission = userdata;

	if (is_written(admission, outcome, sequence, failure))
		finish(admission, NULL);
}

static void on_subnet(enum claim_outcome outcome, const struct failure *failure, void *userdata)
{
	struct admission *admission = userdata;
	int third = plan_subnet(&admission->pool, admission->member->id, admission->subnet_attempt);

	claim_free(steal(admission->claim));
	if (outcome == CLAIM_FAILED) {
		finish(admission, failure);
	} else if (outcome == CLAIM_OTHER) {
		admission->subnet_attempt++;
		claim_subnet(admission);
	} else {
		free(admission->member->subnet);
		admission->member->subnet = plan_subnet_text(&admission->pool, third);
		write_member(admission, on_complete);
	}
}

static void on_withdrawn(enum cas_outcome outcome, uint64_t sequence, const struct failure *failure,
			 void *userdata)
{
	struct admission *admission = userdata;

	if (is_written(admission, outcome, sequence, failure))
		finish(admission, &admission->refusal);
}

/* Marks the machine as removed because no subnet is available. If that write fails, the machine is
 * removed when its invite ends. */
static void refuse_subnet(struct admission *admission)
{
	struct member *member = admission->member;

	failure_set(&admission->refusal, FAILURE_REFUSED,
		    "remove machines that no longer exist, and create another token with `ployzctl "
		    "machine invite`",
		    "cannot admit machine %s: %d.%d.0.0/16 has no free subnet",
		    admission->request->name, admission->pool.first, admission->pool.base);
	member->life_cycle = MACHINE_REMOVED;
	free(member->why);
	member->why = xstrdup("no subnet was available");
	write_member(admission, on_withdrawn);
}

static void claim_subnet(struct admission *admission)
{
	int third = plan_subnet(&admission->pool, admission->member->id, admission->subnet_attempt);
	_cleanup_free_ char *token = NULL;

	if (third < 0) {
		refuse_subnet(admission);
		return;
	}
	token = plan_subnet_claim(&admission->pool, third);
	admission->claim = claim_take(admission->meshd, SUBJECT_SUBNET, token,
				      admission->member->id, on_subnet, admission);
}

static void on_name(enum claim_outcome outcome, const struct failure *failure, void *userdata)
{
	struct admission *admission = userdata;

	claim_free(steal(admission->claim));
	if (outcome == CLAIM_FAILED) {
		finish(admission, failure);
	} else if (outcome == CLAIM_OTHER) {
		admission->name_attempt++;
		claim_name(admission);
	} else {
		claim_subnet(admission);
	}
}

static void claim_name(struct admission *admission)
{
	struct member *member = admission->member;

	free(member->name);
	member->name = plan_name_attempt(admission->request->name, admission->name_attempt);
	admission->claim = claim_take(admission->meshd, SUBJECT_MACHINE_NAME, member->name,
				      member->id, on_name, admission);
}

/* --- the id */

static void on_begun(enum cas_outcome outcome, uint64_t sequence, const struct failure *failure,
		     void *userdata)
{
	struct admission *admission = userdata;

	if (is_written(admission, outcome, sequence, failure))
		claim_name(admission);
}

static struct member *new_member(const struct admission *admission)
{
	struct member *member = codec_new(&member_schema);

	member->id = xstrdup(admission->request->machine);
	member->public_key = xstrdup(admission->request->public_key);
	member->overlay = overlay_of_key(member->public_key);
	member->bus_key = xstrdup(admission->request->bus_key);
	member->region = xstrdup(admission->region);
	member->zone = xstrdup(admission->zone);
	member->life_cycle = MACHINE_JOINING;
	member->since = time_format(time_now_usec());
	return member;
}

/* Takes ownership of `current`, the machine's record, which may be NULL. */
static void begin(struct admission *admission, struct member *current)
{
	_cleanup_(member_freep) struct member *owned = current;
	const struct member *member = current;
	const struct admit_request *request = admission->request;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	member_free(steal(admission->member));
	if ((member && member_is_revoked(member)) ||
	    revoked_has(admission->meshd->revoked, request->machine, request->public_key)) {
		failure_set(&failure, FAILURE_REFUSED,
			    "remove its credentials directory so that it gets a new id and new "
			    "keys, then create another token",
			    "cannot admit machine %s: it was removed by an operator",
			    request->name);
		finish(admission, &failure);
		return;
	}
	if (!member ||
	    (member->life_cycle == MACHINE_REMOVED && admission->sequence < admission->used)) {
		admission->member = new_member(admission);
		write_member(admission, on_begun);
		return;
	}
	admission->member = steal(owned);
	if (member->life_cycle == MACHINE_REMOVED) {
		failure_set(&failure, FAILURE_REFUSED,
			    "create another token with `ployzctl machine invite`",
			    "cannot admit machine %s: it was removed%s%s", request->name,
			    member->why ? ": " : "", member->why ? member->why : "");
		finish(admission, &failure);
	} else if (!streq(member->public_key, request->public_key) ||
		   !streq(member->bus_key, request->bus_key)) {
		failure_set(
			&failure, FAILURE_REFUSED,
			"remove the new machine's credentials directory so that it gets a new id",
			"cannot admit machine %s: machine %s already has the id %s", request->name,
			member_name(member), member->id);
		finish(admission, &failure);
	} else if (member->subnet) {
		finish(admission, NULL);
	} else {
		claim_name(admission);
	}
}

static void on_member(const struct failure *failure, const struct stream_entry *entry,
		      void *userdata)
{
	struct admission *admission = userdata;
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;
	void *member = NULL;

	admission->reading = NULL;
	if (!failure && entry)
		codec_parse(&member_schema, entry->data, entry->size, CODEC_LENIENT, &member, &why);
	if (failure || failure_is_set(&why)) {
		finish(admission, failure ? failure : &why);
		return;
	}
	admission->sequence = entry ? entry->sequence : 0;
	begin(admission, member);
}

static void read_member(struct admission *admission)
{
	intent_read(admission->meshd, SUBJECT_MEMBER, admission->request->machine, on_member,
		    admission, &admission->reading);
}

struct admission *admission_start(struct meshd *meshd, const struct admit_request *request,
				  uint64_t used, const struct guest *guest, admission_fn fn,
				  void *userdata)
{
	struct admission *admission = xcalloc(1, sizeof(*admission));

	admission->meshd = meshd;
	admission->request = codec_copy(&admit_request_schema, request);
	admission->used = used;
	admission->region = guest ? xstrdup(guest->region) : NULL;
	admission->zone = guest ? xstrdup(guest->zone) : NULL;
	/* Use the whole /16, because --subnet may specify only this machine's own /24. */
	admission->pool = (struct subnet_pool){ meshd->pool.first, meshd->pool.base, -1 };
	admission->fn = fn;
	admission->userdata = userdata;
	read_member(admission);
	return admission;
}

void admission_free(struct admission *admission)
{
	if (!admission)
		return;
	bus_request_cancelp(&admission->reading);
	claim_free(admission->claim);
	cas_free(admission->cas);
	admit_request_free(admission->request);
	member_free(admission->member);
	failure_clear(&admission->refusal);
	free(admission->region);
	free(admission->zone);
	free(admission);
}
