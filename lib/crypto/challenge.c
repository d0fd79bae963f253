/* Issues and rotates challenges, and detects replayed requests (pure). */
#include "lib/crypto/challenge.h"

#include "lib/base/str.h"

#define CHALLENGE_BYTES 16

static void one_clear(struct challenge *challenge)
{
	free(challenge->text);
	map_clear(&challenge->served, NULL);
	*challenge = (struct challenge){ .text = NULL };
}

static void one_make(struct challenge *challenge, uint64_t now)
{
	challenge->text = hex_random(CHALLENGE_BYTES);
	challenge->since = now;
}

static void renew(struct challenges *c, uint64_t now)
{
	uint64_t age = now - c->current.since;

	if (c->current.text && age < CHALLENGE_TERM_USEC &&
	    c->current.served.count < CHALLENGE_REQUESTS_MAX)
		return;
	one_clear(&c->previous);
	if (c->current.text && age < 2 * CHALLENGE_TERM_USEC)
		c->previous = c->current;
	else
		one_clear(&c->current);
	c->current = (struct challenge){ .text = NULL };
	one_make(&c->current, now);
}

static struct challenge *find(struct challenges *c, const char *text, uint64_t now)
{
	renew(c, now);
	if (text && streq(text, c->current.text))
		return &c->current;
	if (text && streq(text, c->previous.text) &&
	    now - c->previous.since < 2 * CHALLENGE_TERM_USEC)
		return &c->previous;
	return NULL;
}

const char *challenge_current(struct challenges *challenges, uint64_t now_usec)
{
	renew(challenges, now_usec);
	return challenges->current.text;
}

bool challenge_known(struct challenges *challenges, const char *text, uint64_t now_usec)
{
	return find(challenges, text, now_usec) != NULL;
}

bool challenge_accept(struct challenges *challenges, const char *text, const char *reply,
		      uint64_t now_usec)
{
	struct challenge *challenge = find(challenges, text, now_usec);

	/* Only the current challenge is rotated at its request limit, so the previous one needs a
	 * hard cap. */
	if (!challenge || challenge->served.count >= 2 * CHALLENGE_REQUESTS_MAX)
		return false;
	return !map_put(&challenge->served, reply, challenge);
}

void challenge_clear(struct challenges *challenges)
{
	one_clear(&challenges->current);
	one_clear(&challenges->previous);
}
