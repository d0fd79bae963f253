/* Claims a name or a subnet for a machine, so that no two machines share one.
 *
 * The last claim is read, then the claimant's member record. A lapsed claim is replaced by
 * compare-and-set. */
#include "meshd/members/members.h"
#include "meshd/meshd.h"

struct claim {
	struct meshd *meshd;
	enum subject_id kind;
	char *token, *subject, *machine;
	char *holder;	   /* the claimant in the last entry */
	uint64_t sequence; /* sequence of the last entry; 0: none */
	char *nonce;
	struct bus_request *request;
	struct cas *cas;
	claim_fn fn;
	void *userdata;
};

bool claim_binds(enum subject_id kind, const char *token, uint64_t sequence,
		 const struct member *member, uint64_t member_sequence)
{
	/* A removed machine's claims are never valid, not even those written before it learned of
	 * its removal. */
	if (member && member->life_cycle == MACHINE_REMOVED)
		return false;
	if (!member || sequence > member_sequence)
		return true;
	/* A machine that has changed its subnet may still have containers with addresses in the old
	 * one. */
	return kind == SUBJECT_SUBNET || streq(member->name, token);
}

bool claim_is_interrupted(struct map *seen, const char *name, uint64_t sequence, uint64_t now)
{
	struct claim_seen *last = map_get(seen, name);

	if (!last) {
		last = xcalloc(1, sizeof(*last));
		map_put(seen, name, last);
	}
	if (last->sequence != sequence)
		*last = (struct claim_seen){ .sequence = sequence, .usec = now };
	return now - last->usec >= CLAIM_INTERRUPTED_USEC;
}

static void read_entry(struct claim *claim);

static void finish(struct claim *claim, enum claim_outcome outcome, const struct failure *failure)
{
	claim->fn(outcome, failure, claim->userdata);
}

static void on_written(enum cas_outcome outcome, _unused_ uint64_t sequence,
		       const struct failure *failure, void *userdata)
{
	struct claim *claim = userdata;

	cas_free(steal(claim->cas));
	switch (outcome) {
	case CAS_DONE:
		finish(claim, CLAIM_TAKEN, NULL);
		return;
	case CAS_SUPERSEDED:
	case CAS_CONFLICT:
		read_entry(claim);
		return;
	case CAS_REFUSED:
	case CAS_UNKNOWN:
		finish(claim, CLAIM_FAILED, failure);
		return;
	}
}

static void write_entry(struct claim *claim)
{
	_cleanup_free_ char *now = time_format(time_now_usec()), *text = NULL;
	struct machine_claim entry = { .machine = claim->machine, .since = now };
	struct cas_options options = {
		.stream = STREAM_INTENT,
		.key = claim->subject,
		.expected = claim->sequence,
		.deadline_usec = boot_now_usec() + RECORD_USEC,
	};

	free(claim->nonce);
	claim->nonce = entry.nonce = id_new();
	options.nonce = claim->nonce;
	options.text = text = codec_print(&machine_claim_schema, &entry);
	claim->cas = cas_append(claim->meshd->bus, &options, on_written, NULL, claim);
}

/* Handles a claim on a name that the claimant's member record does not reflect yet. */
static void take_pending(struct claim *claim)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (claim_is_interrupted(&claim->meshd->claims_seen, claim->token, claim->sequence,
				 boot_now_usec())) {
		log_notice(
			"machine %s claimed the name %s but never used it; the claim has expired",
			claim->holder, claim->token);
		write_entry(claim);
		return;
	}
	failure_set(
		&failure, FAILURE_REFUSED,
		"choose another name, or retry in 20 s, when an abandoned claim will have expired",
		"cannot claim the name %s: machine %s has a pending claim on it", claim->token,
		claim->holder);
	finish(claim, CLAIM_OTHER, &failure);
}

/* Whether the machine made its claim before it was removed and readmitted. Another machine may have
 * treated the claim as lapsed in the meantime, so the claim must be written again by
 * compare-and-set. */
static bool had_lapsed(const struct claim *claim, const struct member *member, uint64_t sequence)
{
	return streq(claim->holder, claim->machine) && member && !member->subnet &&
	       claim->kind == SUBJECT_SUBNET && claim->sequence < sequence;
}

static void on_holder(const struct failure *failure, const struct stream_entry *entry,
		      void *userdata)
{
	struct claim *claim = userdata;
	_cleanup_(member_freep) struct member *member = NULL;
	uint64_t sequence = entry ? entry->sequence : 0;
	bool broken;

	claim->request = NULL;
	if (failure) {
		finish(claim, CLAIM_FAILED, failure);
		return;
	}
	if (entry)
		codec_parse(&member_schema, entry->data, entry->size, CODEC_LENIENT,
			    (void **)&member, NULL);
	/* A claimant whose record cannot be decoded keeps its claim. */
	broken = entry && !member;
	if (!broken &&
	    (!claim_binds(claim->kind, claim->token, claim->sequence, member, sequence) ||
	     had_lapsed(claim, member, sequence)))
		write_entry(claim);
	else if (streq(claim->holder, claim->machine))
		finish(claim, CLAIM_OWN, NULL);
	else if (!broken && claim->kind == SUBJECT_MACHINE_NAME &&
		 !(member && streq(member->name, claim->token)))
		take_pending(claim);
	else
		finish(claim, CLAIM_OTHER, NULL);
}

static void on_entry(const struct failure *failure, const struct stream_entry *entry,
		     void *userdata)
{
	struct claim *claim = userdata;
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;
	_cleanup_(machine_claim_freep) struct machine_claim *last = NULL;

	claim->request = NULL;
	if (failure) {
		finish(claim, CLAIM_FAILED, failure);
		return;
	}
	claim->sequence = entry ? entry->sequence : 0;
	if (!entry) {
		write_entry(claim);
		return;
	}
	if (codec_parse(&machine_claim_schema, entry->data, entry->size, CODEC_LENIENT,
			(void **)&last, &why) < 0) {
		log_warning(
			"cannot decode entry %llu on %s: %s; treating the name or subnet as taken",
			(unsigned long long)entry->sequence, entry->subject, why.message);
		finish(claim, CLAIM_OTHER, NULL);
		return;
	}
	free(claim->holder);
	claim->holder = steal(last->machine);
	intent_read(claim->meshd, SUBJECT_MEMBER, claim->holder, on_holder, claim, &claim->request);
}

static void read_entry(struct claim *claim)
{
	stream_last(claim->meshd->bus, STORE_DOMAIN, STREAM_INTENT, claim->subject, STORE_ASK_USEC,
		    on_entry, claim, &claim->request);
}

struct claim *claim_take(struct meshd *meshd, enum subject_id kind, const char *token,
			 const char *machine, claim_fn fn, void *userdata)
{
	struct claim *claim = xcalloc(1, sizeof(*claim));

	claim->meshd = meshd;
	claim->kind = kind;
	claim->token = xstrdup(token);
	claim->subject = subject_make(kind, token, NULL);
	claim->machine = xstrdup(machine);
	claim->fn = fn;
	claim->userdata = userdata;
	read_entry(claim);
	return claim;
}

void claim_free(struct claim *claim)
{
	if (!claim)
		return;
	bus_request_cancelp(&claim->request);
	cas_free(claim->cas);
	free(claim->token);
	free(claim->subject);
	free(claim->machine);
	free(claim->holder);
	free(claim->nonce);
	free(claim);
}
