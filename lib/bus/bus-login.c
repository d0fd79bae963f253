/* Gives nats.c the credentials of a connection: a password, or an operator's key. */
#include <nats/nats.h>
#include <sodium.h>

#include "lib/bus/bus-private.h"
#include "lib/crypto/nkey.h"
#include "lib/crypto/signature.h"

/* The same key signs requests. Their texts have several lines, so a server cannot pass one off as
 * its nonce. */
static natsStatus sign_nonce(_unused_ char **ret_error, unsigned char **ret, int *ret_size,
			     const char *nonce, void *key)
{
	_cleanup_free_ char *signature = NULL;

	if (nonce && strchr(nonce, '\n'))
		return NATS_PROTOCOL_ERROR;
	signature = signature_make(key, nonce ?: "");
	*ret = xmalloc(crypto_sign_BYTES);
	*ret_size = crypto_sign_BYTES;
	sodium_hex2bin(*ret, crypto_sign_BYTES, signature, strlen(signature), NULL, NULL, NULL);
	/* nats.c takes a signature that begins with a zero byte for an empty one. A server that
	 * sends no nonce checks no signature, and another attempt would give the same one. */
	if (**ret || !nonce)
		return NATS_OK;
	free(steal(*ret));
	return BUS_LOGIN_AGAIN;
}

natsStatus bus_login(natsOptions *native, const struct bus_options *options)
{
	_cleanup_free_ char *public_key = signature_public_key(options->key);
	_cleanup_free_ char *nkey = nkey_of_operator(public_key);

	if (nkey)
		return natsOptions_SetNKey(native, nkey, sign_nonce, (void *)options->key);
	if (options->user)
		return natsOptions_SetUserInfo(native, options->user, options->password);
	return NATS_OK;
}
