/* Filter: replaces one of meshd's tables in the packet filter. */
#include "meshd/meshd.h"

#include <nftables/libnftables.h>

/* The first line of what libnftables reports; the rest quotes the rules. Owned by the caller. */
static char *reason_of(struct nft_ctx *nft)
{
	const char *text = nft_ctx_get_error_buffer(nft);
	const char *error = text ? strstr(text, "Error: ") : NULL;

	if (!error)
		return xstrdup("the kernel refuses it");
	error += strlen("Error: ");
	return xstrndup(error, strcspn(error, "\n"));
}

/* libnftables needs megabytes, which are returned to the kernel at once. */
int filter_apply(const char *rules, const char *what, struct failure *failure)
{
	struct nft_ctx *nft = nft_ctx_new(NFT_CTX_DEFAULT);
	_cleanup_free_ char *reason = NULL;
	int r = 0;

	if (!nft)
		mem_exhausted();
	nft_ctx_buffer_error(nft);
	nft_ctx_buffer_output(nft);
	if (nft_run_cmd_from_buffer(nft, rules) != 0) {
		reason = reason_of(nft);
		r = failure_set(failure, FAILURE_FAILED,
				"meshd needs CAP_NET_ADMIN, and a kernel with nf_tables",
				"cannot restrict %s in the packet filter: %s", what, reason);
	}
	nft_ctx_free(nft);
	daemon_keep_memory(false);
	return r;
}
