/* Contexts and errors of libnftables. */
#ifndef PLOYZ_NFTABLES_H
#define PLOYZ_NFTABLES_H

#include "lib/base/mem.h"

#include <nftables/libnftables.h>

/* Returns a context that buffers its output and errors instead of printing them; never NULL. */
struct nft_ctx *nftables_new(void);
DEFINE_CLEANUP(struct nft_ctx, nft_ctx_free);
/* Returns the first line of the last error; the rest only quotes the rules. The caller owns the
 * result. */
char *nftables_reason(struct nft_ctx *nft);

#endif
