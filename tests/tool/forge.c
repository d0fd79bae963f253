/* forge: sends a forged request to a daemon, as an attacker who has the operators' bus password and
 * possibly one operator's key.
 *
 *   forge URL USER:PASSWORD KEYFILE SUBJECT JSON [PART=VALUE]...
 *
 * The request is signed correctly for SUBJECT's daemon; then each PART of the message is replaced:
 * subject, body, reply, operator, challenge, signature. `reply` is replaced by another inbox of the
 * same user when VALUE is empty. `again=yes` sends the message a second time and prints the second
 * answer. `headers=none` leaves the signature out. Prints the answer; exits with 1 if there is
 * none. */
#include <stdio.h>

#include "lib/base/config.h"
#include "lib/base/str.h"
#include "lib/bus/bus-private.h"
#include "lib/crypto/signature.h"
#include "tests/tool/key.h"

#define WAIT_USEC 3000000ull

struct forge {
	sd_event *loop;
	struct bus *bus;
	struct key key;
	const char *subject, *body;
	char **parts; /* NULL-terminated `PART=VALUE` */
	int left;     /* answers left until the printed one */
	int code;
};

static const char *part(const struct forge *forge, const char *name, const char *own)
{
	size_t length = strlen(name);

	for (char **p = forge->parts; *p; p++)
		if (str_starts(*p, name) && (*p)[length] == '=')
			return *p + length + 1;
	return own;
}

static void on_silence(void *userdata)
{
	struct forge *forge = userdata;

	sd_event_exit(forge->loop, 0);
}

static void on_answer(const struct bus_message *message, void *userdata)
{
	struct forge *forge = userdata;

	if (--forge->left > 0)
		return;
	if (bus_status(message) == 503)
		printf("no responders\n");
	else
		printf("%.*s\n", (int)message->size, message->data);
	forge->code = 0;
	sd_event_exit(forge->loop, 0);
}

static void send_forged(struct forge *forge, const char *challenge)
{
	_cleanup_free_ char *inbox = bus_inbox(forge->bus), *text = NULL, *signature = NULL;
	const struct signed_request request = {
		.operator_ = part(forge, "operator", forge->key.operator_),
		.challenge = part(forge, "challenge", challenge),
		.subject = forge->subject,
		.reply = inbox,
		.data = forge->body,
		.size = strlen(forge->body),
	};
	const char *subject = part(forge, "subject", forge->subject),
		   *body = part(forge, "body", forge->body), *reply = part(forge, "reply", inbox);
	_cleanup_free_ char *other = *reply ? NULL : bus_inbox(forge->bus);
	bool again = part(forge, "again", NULL) != NULL;
	struct bus_headers headers = {
		.keys = { HEADER_OPERATOR, HEADER_CHALLENGE, HEADER_SIGNATURE },
		.values = { request.operator_, request.challenge },
		.count = part(forge, "headers", NULL) ? 0 : 3,
	};

	text = signature_text(&request);
	signature = signature_make(forge->key.private_key, text);
	headers.values[2] = part(forge, "signature", signature ? signature : "");
	reply = other ? other : reply;
	forge->left = again ? 2 : 1;
	bus_subscribe(forge->bus, str_starts(reply, "_INBOX.operator") ? reply : inbox, on_answer,
		      forge, NULL);
	for (int i = 0; i < forge->left; i++)
		bus_publish(forge->bus, subject, reply, &headers, body, strlen(body));
}

/* An unsigned request is refused with a challenge. */
static void on_refused(int error, const struct bus_message *reply, void *userdata)
{
	const char *challenge = error < 0 ? NULL : bus_header(reply, HEADER_CHALLENGE);

	send_forged(userdata, challenge ? challenge : "none");
}

int main(int argc, char **argv)
{
	struct forge forge = { .code = 1 };
	struct failure failure = FAILURE_INIT;
	struct bus_options options = { .name = "forge" };
	struct timer *timer;
	char *colon = argc > 5 ? strchr(argv[2], ':') : NULL;

	if (!colon) {
		fprintf(stderr, "usage: forge URL USER:PASSWORD KEYFILE SUBJECT JSON "
				"[PART=VALUE]...\n");
		return 2;
	}
	*colon = '\0';
	options.url = argv[1];
	options.user = argv[2];
	options.password = colon + 1;
	forge.subject = argv[4];
	forge.body = argv[5];
	forge.parts = argv + 6;
	config_read(key_rows, &forge.key, argv[3], true, NULL);
	if (loop_new(&forge.loop) < 0 || bus_open(forge.loop, &options, &forge.bus, &failure) < 0) {
		fprintf(stderr, "forge: %s\n", failure.message ? failure.message : "no loop");
		return 1;
	}
	timer = timer_new(forge.loop, on_silence, &forge);
	timer_arm(timer, WAIT_USEC);
	bus_request(forge.bus, forge.subject, NULL, forge.body, strlen(forge.body), WAIT_USEC,
		    on_refused, &forge, NULL);
	sd_event_loop(forge.loop);
	timer_free(timer);
	bus_free(forge.bus);
	sd_event_unref(forge.loop);
	config_clear(key_rows, &forge.key);
	return forge.code;
}
