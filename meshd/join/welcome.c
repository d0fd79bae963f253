/* Completes the join of a machine that has signed in: writes the record of its operator, and has
 * the stored secrets sealed to it. Both steps can be repeated. */
#include "meshd/join/join.h"
#include "meshd/meshd.h"

#define EXTEND_USEC (25 * 1000000ull) /* leased asks other machines, and then writes */

struct welcome {
	struct meshd *meshd;
	char *machine;
	char *inviter; /* the operator whose scopes the machine gets, or NULL */
	struct keyring keyring;
	struct store_reading *reading;
	struct operator_record *record;
	struct cas *cas;
	struct map_item *secret; /* the secret that is being sealed */
	struct bus_request *request;
	welcome_fn fn;
	void *userdata;
};

void welcome_free(struct welcome *welcome)
{
	if (!welcome)
		return;
	store_reading_free(welcome->reading);
	cas_free(welcome->cas);
	bus_request_cancel(welcome->request);
	operator_record_free(welcome->record);
	keyring_clear(&welcome->keyring);
	free(welcome->machine);
	free(welcome->inviter);
	free(welcome);
}

/* --- secrets */

static void extend_next(struct welcome *welcome);

/* The join does not wait for a machine that is down; `doctor` reports the secrets that only such a
 * machine can decrypt. */
static void on_extended(const struct failure *failure, _unused_ void *answer, void *userdata)
{
	struct welcome *welcome = userdata;

	welcome->request = NULL;
	if (failure && failure->code != FAILURE_NOT_READY && failure->code != FAILURE_NOT_FOUND &&
	    failure->code != FAILURE_TOO_LARGE) {
		welcome->fn(failure, welcome->userdata);
		return;
	}
	if (failure)
		log_failure(failure);
	extend_next(welcome);
}

static void extend_next(struct welcome *welcome)
{
	while ((welcome->secret = map_next(&welcome->keyring.secrets, welcome->secret))) {
		const struct secret *secret = welcome->secret->value;
		const struct secret_seal request = { .ns = secret->ns, .name = secret->name };

		if (!keyring_can_share(&welcome->keyring, secret))
			continue;
		bus_ask(welcome->meshd->bus, SUBJECT_SECRET_EXTEND, welcome->meshd->machine,
			&request, EXTEND_USEC, on_extended, welcome, &welcome->request);
		return;
	}
	welcome->fn(NULL, welcome->userdata);
}

/* --- the operator */

static void on_granted(enum cas_outcome outcome, _unused_ uint64_t sequence,
		       const struct failure *failure, void *userdata)
{
	struct welcome *welcome = userdata;
	_cleanup_free_ char *scopes = scope_text(welcome->record);

	if (outcome != CAS_DONE && outcome != CAS_SUPERSEDED) {
		welcome->fn(failure, welcome->userdata);
		return;
	}
	log_notice("operator %s was granted the scopes %s by the invite of %s",
		   welcome->record->name, scopes, welcome->inviter);
	extend_next(welcome);
}

static void on_keyring(const struct failure *failure, void *userdata)
{
	struct welcome *welcome = userdata;
	_cleanup_(failure_clear) struct failure refusal = FAILURE_INIT;
	struct operator_record *record = NULL;

	if (failure) {
		welcome->fn(failure, welcome->userdata);
		return;
	}
	if (welcome->inviter)
		record = guest_operator(&welcome->keyring, welcome->machine, welcome->inviter,
					&refusal);
	if (failure_is_set(&refusal))
		log_warning("%s; %s", refusal.message, refusal.hint);
	if (!record) {
		extend_next(welcome);
		return;
	}
	welcome->record = record;
	record->since = time_format(time_now_usec());
	welcome->cas = intent_write(welcome->meshd, SUBJECT_OPERATOR, record->name,
				    &operator_record_schema, record, &record->nonce, 0, on_granted,
				    welcome);
}

struct welcome *welcome_start(struct meshd *meshd, const struct guest *guest, welcome_fn fn,
			      void *userdata)
{
	struct welcome *welcome = xcalloc(1, sizeof(*welcome));

	welcome->meshd = meshd;
	welcome->machine = xstrdup(guest->machine);
	welcome->inviter = xstrdup(guest->scopes_of);
	welcome->fn = fn;
	welcome->userdata = userdata;
	welcome->reading =
		keyring_read(meshd->bus, KEYRING_ALL, &welcome->keyring, on_keyring, welcome);
	return welcome;
}
