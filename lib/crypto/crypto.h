/* Keys, signatures and encrypted values. It may use base/.
 *
 *   secret      values encrypted for chosen recipients
 *   signature   requests signed with an operator's key
 *   nkey        keys with which machines authenticate to a nats-server
 *   token       the text with which a new machine joins
 *   challenge   protection against replayed requests */
#ifndef PLOYZ_CRYPTO_CRYPTO_H
#define PLOYZ_CRYPTO_CRYPTO_H

#include "lib/crypto/nkey.h"
#include "lib/crypto/secret.h"
#include "lib/crypto/signature.h"
#include "lib/crypto/token.h"

#endif
