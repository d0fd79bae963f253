/* Gives the machines of a lab access to other networks through NAT on the host. */
#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include "lib/base/nftables.h"
#include "ployzctl/dev/lab.h"

#define FORWARD "/proc/sys/net/ipv4/ip_forward"
#define RULES                                               \
	"table inet %s { flags owner; chain postrouting { " \
	"type nat hook postrouting priority srcnat; "       \
	"ip saddr %s/24 oifname != \"%s\" masquerade; }; }"

struct uplink {
	struct nft_ctx *nft; /* owns the table, which the kernel removes when this process exits */
	int lock;	     /* lock shared by all labs that need IP forwarding, or -1 */
};

/* Sets IPv4 forwarding in the current network namespace. Returns 0 or a negative errno. */
int uplink_forward(bool on)
{
	_cleanup_close_ int fd = open(FORWARD, O_WRONLY | O_CLOEXEC);

	return fd < 0 ? -errno : fd_write(fd, on ? "1" : "0", 1);
}

static bool is_forwarding(void)
{
	_cleanup_free_ char *text = NULL;

	return file_read(FORWARD, 16, &text, NULL) == 0 && text[0] == '1';
}

/* The first lab enables forwarding and the last one disables it. If forwarding was enabled
 * beforehand, it is left on. */
static int begin_forwarding(struct uplink *uplink)
{
	_cleanup_close_ int lock = open(FORWARD, O_RDONLY | O_CLOEXEC);

	if (lock < 0)
		return -errno;
	if (flock(lock, LOCK_EX | LOCK_NB) == 0 && is_forwarding())
		return 0;
	uplink->lock = fd_steal(&lock);
	return flock(uplink->lock, LOCK_SH) < 0 ? -errno : uplink_forward(true);
}

static void end_forwarding(const struct uplink *uplink)
{
	int r = 0;

	if (uplink->lock < 0)
		return;
	if (flock(uplink->lock, LOCK_EX | LOCK_NB) == 0)
		r = uplink_forward(false);
	if (r < 0)
		log_errno(LOG_WARNING, r, "cannot restore %s to 0", FORWARD);
	close(uplink->lock);
}

/* Reports only the first line of the libnftables error; the remaining lines quote the rules. */
static int refuse(struct nft_ctx *nft, struct failure *failure)
{
	const char *text = nft_ctx_get_error_buffer(nft);

	return failure_set(failure, FAILURE_FAILED, NULL,
			   "cannot set up NAT for the machines: %.*s", (int)strcspn(text, "\n"),
			   text);
}

int uplink_new(const char *interface, const char *address, struct uplink **ret,
	       struct failure *failure)
{
	_cleanup_free_ char *rules = xasprintf(RULES, interface, address, interface);
	struct uplink *uplink = xcalloc(1, sizeof(*uplink));
	int r;

	*ret = uplink;
	uplink->lock = -1;
	uplink->nft = nftables_new();
	if (nft_run_cmd_from_buffer(uplink->nft, rules) != 0)
		return refuse(uplink->nft, failure);
	r = begin_forwarding(uplink);
	return r < 0 ? failure_set(failure, FAILURE_FAILED, NULL,
				   "cannot enable IP forwarding for the machines: %s", strerror(-r))
		     : 0;
}

void uplink_free(struct uplink *uplink)
{
	if (!uplink)
		return;
	end_forwarding(uplink);
	nft_ctx_free(uplink->nft);
	free(uplink);
}
