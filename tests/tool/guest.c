/* guest: generates the keys and requests of a joining machine.
 *
 *   guest new                      a secret, and the JSON of meshd.invite for it
 *   guest admit SECRET INVITE FINGERPRINT MACHINE NAME KEY
 *                                  the JSON of meshd.admit, signed; KEY: the machine's public keys
 *   guest key                      a WireGuard key and an nkey, separated by a comma
 *   guest address KEY              the address in the mesh that belongs to a public key
 *   guest seed SECRET              the guest's nkey for the store
 *   guest read TOKEN               its fields, or why it is refused */
#include <stdio.h>

#include "lib/crypto/token.h"
#include "lib/model/cluster/invite.h"
#include "lib/ployz.h"

static int new_guest(void)
{
	_cleanup_(secret_text_freep) char *secret = token_secret();
	_cleanup_(signature_key_freep) char *seed = token_bus_seed(secret);
	_cleanup_free_ char *public = secret_public_key(secret), *bus = nkey_public(seed);

	printf("%s\n{\"public_key\":\"%s\",\"bus_key\":\"%s\"}\n", secret, public, bus);
	return 0;
}

static int new_key(void)
{
	_cleanup_(secret_text_freep) char *secret = token_secret();
	_cleanup_free_ char *public = secret_public_key(secret);
	char *seed = nkey_seed_new();
	_cleanup_free_ char *bus = nkey_public(seed);

	free_wiped(seed);
	printf("%s,%s\n", public, bus);
	return 0;
}

static int print_admit(char **argv)
{
	char *comma = strchr(argv[5], ',');
	struct admit_request request = {
		.version = (char *)version_current,
		.invite = argv[1],
		.fingerprint = argv[2],
		.machine = argv[3],
		.name = argv[4],
		.public_key = argv[5],
		.bus_key = comma ? comma + 1 : NULL,
	};
	_cleanup_(signature_key_freep) char *key = token_signing_key(argv[0]);
	_cleanup_free_ char *text = NULL, *signature = NULL, *json = NULL;

	if (!comma)
		return 2;
	*comma = '\0';
	text = admit_text(&request);
	request.signature = signature = signature_make(key, text);
	json = codec_print(&admit_request_schema, &request);
	puts(json);
	return 0;
}

static int read_token(const char *text)
{
	_cleanup_(token_freep) struct token *token = NULL;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *endpoints = NULL;

	if (token_parse(text, &token, &failure) < 0) {
		fprintf(stderr, "%s; %s\n", failure.message, failure.hint);
		return 1;
	}
	endpoints = strv_join(token->endpoints, " ");
	printf("invite %s\nkey %s\nfingerprint %s\nsecret %s\nendpoints %s\n", token->invite,
	       token->public_key, token->fingerprint, token->secret, endpoints);
	return 0;
}

static int print_seed(const char *secret)
{
	_cleanup_(secret_text_freep) char *seed = token_bus_seed(secret);

	if (!seed)
		return 1;
	puts(seed);
	return 0;
}

static int print_address(const char *key)
{
	_cleanup_free_ char *address = overlay_of_key(key);

	if (!address)
		return 1;
	puts(address);
	return 0;
}

int main(int argc, char **argv)
{
	if (argc == 2 && streq(argv[1], "new"))
		return new_guest();
	if (argc == 2 && streq(argv[1], "key"))
		return new_key();
	if (argc == 8 && streq(argv[1], "admit"))
		return print_admit(argv + 2);
	if (argc == 3 && streq(argv[1], "seed"))
		return print_seed(argv[2]);
	if (argc == 3 && streq(argv[1], "address"))
		return print_address(argv[2]);
	if (argc == 3 && streq(argv[1], "read"))
		return read_token(argv[2]);
	fputs("usage: guest new | key | admit SECRET INVITE FINGERPRINT MACHINE NAME KEY | "
	      "address KEY | seed SECRET | read TOKEN\n",
	      stderr);
	return 2;
}
