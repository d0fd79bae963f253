/* Removes the rules, links and files that remain when the daemons have stopped. */
#include <fts.h>
#include <libmnl/libmnl.h>
#include <linux/rtnetlink.h>
#include <net/if.h>
#include <unistd.h>

#include "lib/base/netlink.h"
#include "lib/base/nftables.h"
#include "ployzctl/cluster/setup/setup.h"

#define WIREGUARD_SOCKETS "/run/wireguard"

/* --- the packet filter */

/* agentd names its tables after the bridge; meshd names its tables after the mesh device. */
static bool is_own_table(const char *name, const struct site_config *settings)
{
	const char *device = settings->wireguard_device;

	return streq(name, settings->bridge) ||
	       (str_starts(name, device) &&
		strv_contains((char *const *)ARGV("-guests", "-stores", "-ports", "-uplink"),
			      name + strlen(device)));
}

char *rules_removal(const json_t *ruleset, const struct site_config *settings)
{
	const char *bridge = settings->bridge, *mesh = settings->wireguard_device;
	_cleanup_free_ char *outbound = xasprintf("ployz: %s to %s", bridge, mesh);
	_cleanup_free_ char *inbound = xasprintf("ployz: %s to %s", mesh, bridge);
	struct strbuf commands = STRBUF_INIT;
	json_t *item;
	size_t i;

	json_array_foreach (json_object_get(ruleset, "nftables"), i, item) {
		const char *family, *table, *name, *comment;
		json_int_t handle;

		if (json_unpack(item, "{s:{s:s, s:s}}", "table", "family", &family, "name",
				&name) == 0 &&
		    is_own_table(name, settings))
			strbuf_printf(&commands, "delete table %s %s\n", family, name);
		if (json_unpack(item, "{s:{s:s, s:s, s:s, s:I}}", "rule", "table", &table, "chain",
				&name, "comment", &comment, "handle", &handle) == 0 &&
		    (streq(comment, outbound) || streq(comment, inbound)))
			strbuf_printf(&commands, "delete rule ip %s %s handle %lld\n", table, name,
				      (long long)handle);
	}
	return strbuf_steal(&commands);
}

int remove_rules(const struct site_config *settings, struct failure *failure)
{
	_cleanup_(nft_ctx_freep) struct nft_ctx *nft = nftables_new();
	_cleanup_json_ json_t *ruleset = NULL;
	_cleanup_free_ char *commands = NULL;

	nft_ctx_output_set_flags(nft, NFT_CTX_OUTPUT_JSON | NFT_CTX_OUTPUT_HANDLE);
	if (nft_run_cmd_from_buffer(nft, "list ruleset") == 0)
		ruleset = json_loads(nft_ctx_get_output_buffer(nft), 0, NULL);
	commands = rules_removal(ruleset, settings);
	if (ruleset && (!*commands || nft_run_cmd_from_buffer(nft, commands) == 0))
		return 0;
	return failure_set(failure, FAILURE_FAILED, "run `nft list ruleset` to inspect the rules",
			   "%s", nft_ctx_get_error_buffer(nft));
}

/* --- links */

static int delete_link(unsigned index)
{
	_cleanup_(netlink_closep) struct mnl_socket *socket = NULL;
	_Alignas(struct nlmsghdr) char buffer[NLMSG_SPACE(sizeof(struct ifinfomsg))];
	struct nlmsghdr *header = mnl_nlmsg_put_header(buffer);
	struct ifinfomsg *link = mnl_nlmsg_put_extra_header(header, sizeof(*link));
	int r = netlink_open(NETLINK_ROUTE, 0, &socket);

	header->nlmsg_type = RTM_DELLINK;
	header->nlmsg_flags = NLM_F_REQUEST | NLM_F_ACK;
	link->ifi_index = (int)index;
	return r < 0 ? r : netlink_ask(socket, header, NULL, NULL);
}

/* wireguard-go's socket directory is kept if other devices still use it. */
int remove_link(const char *name, struct failure *failure)
{
	_cleanup_free_ char *socket = xasprintf(WIREGUARD_SOCKETS "/%s.sock", name);
	unsigned index = if_nametoindex(name);
	int r = index ? delete_link(index) : 0;

	if (r < 0 && r != -ENODEV)
		return failure_set(failure, FAILURE_FAILED, NULL, "%s", strerror(-r));
	/* Use unlink(), because meshd's user could replace the socket with a symbolic link, which
	 * remove_tree would follow. */
	if (unlink(socket) < 0 && errno != ENOENT)
		return failure_set(failure, FAILURE_FAILED, NULL, "%s: %s", socket,
				   strerror(errno));
	rmdir(WIREGUARD_SOCKETS);
	return 0;
}

/* --- files */

DEFINE_CLEANUP(FTS, fts_close);

/* `path` itself may be a symbolic link to another disk; links below it are not followed. */
int tree_list(const char *path, char ***paths, struct failure *failure)
{
	_cleanup_(fts_closep) FTS *tree = fts_open(
		(char *const *)ARGV(path), FTS_PHYSICAL | FTS_COMFOLLOW | FTS_NOCHDIR, NULL);
	const FTSENT *entry;

	if (!tree)
		mem_exhausted();
	while ((entry = fts_read(tree))) {
		if (entry->fts_info == FTS_D || entry->fts_errno == ENOENT)
			continue;
		if (entry->fts_errno)
			return failure_set(failure, FAILURE_FAILED, NULL, "cannot read %s: %s",
					   entry->fts_path, strerror(entry->fts_errno));
		strv_push(paths, xstrdup(entry->fts_path));
	}
	return 0;
}

/* A mount point is emptied but not removed, and its parent directories are kept. */
int remove_tree(const char *path, char *const *kept, struct failure *failure)
{
	_cleanup_(strv_freep) char **paths = NULL;
	bool mounted = false;
	int r = tree_list(path, &paths, failure);

	for (char **entry = paths; r >= 0 && entry && *entry; entry++) {
		if (strv_contains(kept, *entry) || remove(*entry) == 0 || errno == ENOENT)
			continue;
		mounted |= errno == EBUSY;
		if (errno != EBUSY && !(mounted && errno == ENOTEMPTY))
			r = failure_set(failure, FAILURE_FAILED, NULL, "%s: %s", *entry,
					strerror(errno));
	}
	return r;
}
