/* Replaces one of meshd's tables in the packet filter. */
#include "meshd/mesh/mesh.h"
#include "lib/base/nftables.h"

#include <libmnl/libmnl.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>

/* libnftables allocates several megabytes; this function returns that memory to the kernel when it
 * is done. */
int filter_apply(const char *rules, const char *what, struct failure *failure)
{
	struct nft_ctx *nft = nftables_new();
	_cleanup_free_ char *reason = NULL;
	int r = 0;

	if (nft_run_cmd_from_buffer(nft, rules) != 0) {
		reason = nftables_reason(nft);
		r = failure_set(
			failure, FAILURE_FAILED,
			"check that meshd has CAP_NET_ADMIN and that the kernel supports nf_tables",
			"cannot restrict %s in the packet filter: %s", what, reason);
	}
	nft_ctx_free(nft);
	daemon_keep_memory(false);
	return r;
}

static int on_rule(_unused_ const struct nlmsghdr *header, void *found)
{
	*(bool *)found = true;
	return MNL_CB_OK;
}

bool filter_has(const char *device, const char *name)
{
	_cleanup_(netlink_closep) struct mnl_socket *socket = NULL;
	_cleanup_free_ char *table = xasprintf("%s-%s", device, name);
	_Alignas(struct nlmsghdr) char buffer[NFT_NAME_MAXLEN];
	struct nlmsghdr *header = mnl_nlmsg_put_header(buffer);
	struct nfgenmsg *body = mnl_nlmsg_put_extra_header(header, sizeof(*body));
	bool found = false;

	header->nlmsg_type = NFNL_SUBSYS_NFTABLES << 8 | NFT_MSG_GETRULE;
	header->nlmsg_flags = NLM_F_REQUEST | NLM_F_DUMP;
	body->nfgen_family = NFPROTO_INET;
	if (mnl_attr_put_strz_check(header, sizeof(buffer), NFTA_RULE_TABLE, table) &&
	    netlink_open(NETLINK_NETFILTER, 0, &socket) >= 0)
		netlink_ask(socket, header, on_rule, &found);
	return found;
}
