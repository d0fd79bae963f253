/* Signs an operator's requests for lib/daemon/guard, using each daemon's most recent challenge.
 *
 * If the challenge is outdated, the daemon's refusal includes a new challenge, and the request is
 * signed and sent again. */
#include <errno.h>

#include "lib/base/map.h"
#include "lib/base/str.h"
#include "lib/bus/bus-private.h"
#include "lib/crypto/signature.h"

struct signer {
	char *operator_, *key;
	char *schedule;	       /* may be NULL */
	struct map challenges; /* `ployz.v1.<machine>.<daemon>` → challenge text */
};
struct signed_message {
	char *subject, *reply, *data;
	size_t size;
	const struct deadline *deadline;
	bool repeated;
};

int bus_sign_as(struct bus *bus, const char *operator_, const char *private_key)
{
	_cleanup_free_ char *public_key = signature_public_key(private_key);

	if (!public_key || !name_valid(operator_))
		return -EINVAL;
	signer_free(bus->signer);
	bus->signer = xcalloc(1, sizeof(*bus->signer));
	bus->signer->operator_ = xstrdup(operator_);
	bus->signer->key = xstrdup(private_key);
	return 0;
}

void bus_sign_for(struct bus *bus, const char *schedule)
{
	free(bus->signer->schedule);
	bus->signer->schedule = xstrdup(schedule);
}

void signer_free(struct signer *signer)
{
	if (!signer)
		return;
	map_clear(&signer->challenges, free);
	signature_key_free(signer->key);
	free(signer->operator_);
	free(signer->schedule);
	free(signer);
}

/* Returns the `ployz.v1.<machine>.<daemon>` prefix of a subject, owned by the caller, or NULL if
 * there is none. */
static char *daemon_of(const char *subject)
{
	const char *verb = str_starts(subject, SUBJECT_PREFIX) ? subject_verb_in(subject) : NULL;

	return verb ? xstrndup(subject, (size_t)(verb - 1 - subject)) : NULL;
}

struct signed_message *signed_message_new(const struct bus *bus, const char *subject,
					  const char *reply, const void *data, size_t size,
					  const struct deadline *deadline)
{
	_cleanup_free_ char *daemon = bus->signer ? daemon_of(subject) : NULL;
	struct signed_message *message;

	if (!daemon || streq(subject_verb_in(subject), STATUS_VERB))
		return NULL;
	message = xcalloc(1, sizeof(*message));
	message->subject = xstrdup(subject);
	message->reply = xstrdup(reply);
	message->data = xmalloc(size + 1);
	memcpy(message->data, data, size);
	message->size = size;
	message->deadline = deadline;
	return message;
}

int signed_message_send(struct bus *bus, struct signed_message *message)
{
	const struct signer *signer = bus->signer;
	_cleanup_free_ char *daemon = daemon_of(message->subject), *text = NULL, *signature = NULL;
	const char *challenge = map_get(&signer->challenges, daemon);
	const struct signed_request request = {
		.operator_ = signer->operator_,
		.challenge = challenge ? challenge : CHALLENGE_NONE,
		.subject = message->subject,
		.reply = message->reply,
		.data = message->data,
		.size = message->size,
		.schedule = signer->schedule,
	};
	struct bus_headers headers = {
		.keys = { HEADER_OPERATOR, HEADER_CHALLENGE, HEADER_SIGNATURE, HEADER_SCHEDULE },
		.values = { request.operator_, request.challenge, NULL, request.schedule },
		.count = request.schedule ? 4 : 3,
	};
	_cleanup_free_ _unused_ char *deadline =
		bus_deadline_add_header(message->deadline, &headers);

	text = signature_text(&request);
	headers.values[2] = signature = signature_make(signer->key, text);
	return bus_publish(bus, message->subject, message->reply, &headers, message->data,
			   message->size);
}

bool signed_message_retry(struct bus *bus, struct signed_message *message,
			  const struct bus_message *answer)
{
	const char *challenge = message ? bus_header(answer, HEADER_CHALLENGE) : NULL;
	_cleanup_free_ char *daemon = NULL;

	if (!challenge || message->repeated)
		return false;
	daemon = daemon_of(message->subject);
	free(map_put(&bus->signer->challenges, daemon, xstrdup(challenge)));
	message->repeated = true;
	return signed_message_send(bus, message) == 0;
}

void signed_message_free(struct signed_message *message)
{
	if (!message)
		return;
	free(message->subject);
	free(message->reply);
	free(message->data);
	free(message);
}
