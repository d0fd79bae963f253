/* Records that a token or the buses' password is withdrawn. The machines that accept it follow that
 * record. */
#include "meshd/meshd.h"

#include "lib/model/cluster/invite.h"

struct withdrawal {
	LIST_ENTRY(withdrawal) link;
	struct meshd *meshd;
	struct bus_call *call;
	struct bus_request *reading;
	struct cas *cas;
	struct invite *invite;
	struct password_change *change;
};

static void withdrawal_free(struct withdrawal *withdrawal)
{
	LIST_REMOVE(withdrawal, link);
	bus_request_cancel(withdrawal->reading);
	cas_free(withdrawal->cas);
	invite_free(withdrawal->invite);
	password_change_free(withdrawal->change);
	free(withdrawal);
}

static void finish(struct withdrawal *withdrawal, const struct failure *failure)
{
	if (failure)
		bus_call_fail(withdrawal->call, failure);
	else if (withdrawal->invite)
		bus_call_ok(withdrawal->call, withdrawal->invite);
	else
		bus_call_ok(withdrawal->call, withdrawal->change);
	withdrawal_free(withdrawal);
}

static void on_written(enum cas_outcome outcome, _unused_ uint64_t sequence,
		       const struct failure *failure, void *userdata)
{
	finish(userdata, outcome == CAS_DONE || outcome == CAS_SUPERSEDED ? NULL : failure);
}

static void expire(struct withdrawal *withdrawal, const struct stream_entry *entry)
{
	const struct invite_ref *ref = bus_call_request(withdrawal->call);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *hint = NULL;
	struct invite *invite = NULL;

	if (entry)
		codec_parse(&invite_schema, entry->data, entry->size, CODEC_LENIENT,
			    (void **)&invite, NULL);
	withdrawal->invite = invite;
	if (!invite) {
		failure_set(&failure, FAILURE_NOT_FOUND, "run `ployzctl token ls`",
			    "cannot revoke token %s: it does not exist", ref->id);
	} else if (invite->state == INVITE_USED) {
		hint = xasprintf(
			"if that machine is not yours, run `ployzctl machine rm --force %s`",
			invite->machine);
		failure_set(&failure, FAILURE_REFUSED, hint,
			    "cannot revoke token %s: machine %s has used it", ref->id,
			    invite->machine);
	}
	if (!invite || invite->state != INVITE_ISSUED) {
		finish(withdrawal, failure_is_set(&failure) ? &failure : NULL);
		return;
	}
	invite->state = INVITE_EXPIRED;
	free(invite->revoked_by);
	invite->revoked_by = xstrdup(ref->operator_);
	free(invite->since);
	invite->since = time_format(time_now_usec());
	withdrawal->cas =
		intent_write(withdrawal->meshd, SUBJECT_INVITE_RECORD, ref->id, &invite_schema,
			     invite, &invite->nonce, entry->sequence, on_written, withdrawal);
}

static void replace_password(struct withdrawal *withdrawal, const struct stream_entry *entry)
{
	struct password_change *change = codec_new(&password_change_schema);

	withdrawal->change = change;
	change->machines = strv_copy(
		((const struct password_change *)bus_call_request(withdrawal->call))->machines);
	change->operator_ = xstrdup(bus_call_signer(withdrawal->call)->operator_);
	change->since = time_format(time_now_usec());
	withdrawal->cas = intent_write(withdrawal->meshd, SUBJECT_PASSWORD, NULL,
				       &password_change_schema, change, &change->nonce,
				       entry ? entry->sequence : 0, on_written, withdrawal);
}

static void on_entry(const struct failure *failure, const struct stream_entry *entry,
		     void *userdata)
{
	struct withdrawal *withdrawal = userdata;

	withdrawal->reading = NULL;
	if (failure)
		finish(withdrawal, failure);
	else if (bus_call_subject(withdrawal->call) == SUBJECT_INVITE_RM)
		expire(withdrawal, entry);
	else
		replace_password(withdrawal, entry);
}

void withdrawals_serve(struct bus_call *call, void *request, void *userdata)
{
	struct meshd *meshd = userdata;
	struct withdrawal *withdrawal = xmalloc(sizeof(*withdrawal));

	*withdrawal = (struct withdrawal){ .meshd = meshd, .call = call };
	LIST_INSERT_HEAD(&meshd->withdrawals, withdrawal, link);
	if (bus_call_subject(call) == SUBJECT_INVITE_RM)
		intent_read(meshd, SUBJECT_INVITE_RECORD, ((const struct invite_ref *)request)->id,
			    on_entry, withdrawal, &withdrawal->reading);
	else
		intent_read(meshd, SUBJECT_PASSWORD, NULL, on_entry, withdrawal,
			    &withdrawal->reading);
}

void withdrawals_free(struct meshd *meshd)
{
	for (struct withdrawal *at = LIST_FIRST(&meshd->withdrawals), *next = NULL; at; at = next) {
		next = LIST_NEXT(at, link);
		withdrawal_free(at);
	}
}
