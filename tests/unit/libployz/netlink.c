/* Tests the parsing of the kernel's netlink replies, datagram by datagram. */
#include "lib/base/netlink.h"

#include <errno.h>
#include <libmnl/libmnl.h>

#include "tests/tap.h"

#define DATA NLMSG_MIN_TYPE

struct message {
	uint16_t type, flags;
	int value;
};

static size_t build(char *buffer, const struct message *messages)
{
	size_t size = 0;

	for (; messages->type; messages++) {
		struct nlmsghdr *header = mnl_nlmsg_put_header(buffer + size);
		int *value = mnl_nlmsg_put_extra_header(header, sizeof(*value));

		header->nlmsg_type = messages->type;
		header->nlmsg_flags = messages->flags;
		*value = messages->value;
		size += header->nlmsg_len;
	}
	return size;
}

static int sum(const struct nlmsghdr *header, void *userdata)
{
	*(int *)userdata += *(const int *)mnl_nlmsg_get_payload(header);
	return MNL_CB_OK;
}

static const struct {
	const char *name;
	struct message messages[4];
	int result, sum;
	bool interrupted;
} rows[] = {
	{ "more follow", { { DATA, 0, 1 }, { DATA, 0, 2 } }, 1, 3, false },
	{ "the end of a list", { { DATA, 0, 1 }, { NLMSG_DONE, 0, 0 } }, 0, 1, false },
	{ "an acknowledgement", { { NLMSG_ERROR, 0, 0 } }, 0, 0, false },
	{ "a refusal", { { NLMSG_ERROR, 0, -EPERM } }, -EPERM, 0, false },
	{ "a list that ends with an error",
	  { { DATA, 0, 1 }, { NLMSG_DONE, 0, -ENODEV } },
	  -ENODEV,
	  1,
	  false },
	{ "an interrupted list is read to its end",
	  { { DATA, NLM_F_DUMP_INTR, 1 }, { DATA, 0, 2 }, { NLMSG_DONE, 0, 0 } },
	  0,
	  3,
	  true },
	{ "also where its end alone is marked",
	  { { DATA, 0, 1 }, { NLMSG_DONE, NLM_F_DUMP_INTR, 0 } },
	  0,
	  1,
	  true },
};

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		char buffer[512] = { 0 };
		size_t size = build(buffer, rows[i].messages);
		bool interrupted = false;
		int total = 0;
		int r = netlink_read(buffer, size, 0, sum, &total, &interrupted);

		is_int(r, rows[i].result, rows[i].name);
		is_int(total, rows[i].sum, "  its messages");
		ok(interrupted == rows[i].interrupted, "  interrupted");
	}
	return tap_done();
}
