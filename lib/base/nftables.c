/* Creates libnftables contexts and extracts the reason from their errors. */
#include "lib/base/nftables.h"

struct nft_ctx *nftables_new(void)
{
	struct nft_ctx *nft = nft_ctx_new(NFT_CTX_DEFAULT);

	if (!nft)
		mem_exhausted();
	nft_ctx_buffer_error(nft);
	nft_ctx_buffer_output(nft);
	return nft;
}

char *nftables_reason(struct nft_ctx *nft)
{
	const char *text = nft_ctx_get_error_buffer(nft);
	const char *error = text ? strstr(text, "Error: ") : NULL;

	if (!error)
		return xstrdup("the kernel rejected the rules");
	error += strlen("Error: ");
	return xstrndup(error, strcspn(error, "\n"));
}
