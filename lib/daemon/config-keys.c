/* Lists the keys that some program reads from ployz.conf, and finds the others in a file. */
#include "lib/daemon/config-keys.h"

#include <errno.h>

#include "lib/base/config.h"
#include "lib/base/str.h"

/* tests/tree/config-keys.t compares this list with the programs' tables. */
static constexpr char KEYS[] =
	"audit-interval bridge btrfs-pool bus bus-data certificates challenge-port check choose "
	"config "
	"credentials "
	"dns-listen eab-in-argument engine forward gateway-access-log gateway-address "
	"gateway-connections gateway-fallback-http gateway-fallback-https "
	"gateway-fallback-proxy-protocol gateway-head gateway-http gateway-https gateway-ipv6 "
	"gateway-keys gateway-passthrough gateway-proxy-protocol gateway-trust gateway-wait "
	"hardware "
	"help history-budget image-budget init isolation join key leaf-listen lego local-ca "
	"log-level login "
	"logins "
	"logs machine machine-port mesh mtu name nats-server needs-userspace network no-device "
	"operator password ployzctl pool prepare proc publish-address region restore-filter "
	"restricted-port run run-userspace secrets sign-in signing-key ssh ssh-option state "
	"store-data "
	"store-listen subnet temporary-filter user version volume-socket wireguard "
	"wireguard-device "
	"wireguard-port zone";

int config_keys_check(const char *path, struct failure *failure)
{
	_cleanup_(strv_freep) char **keys = strv_split(KEYS, " ");
	_cleanup_free_ struct config_row *rows = xcalloc(strv_count(keys) + 1, sizeof(*rows));
	_cleanup_free_ char *value = nullptr; /* every row stores its value here */

	for (size_t i = 0; keys[i]; i++)
		rows[i] = (struct config_row){ .key = keys[i], .type = CONFIG_STRING };
	if (config_read(rows, (void *)&value, path, true, nullptr) < 0 ||
	    config_read(rows, (void *)&value, path, false, failure) >= 0)
		return 0;
	return failure_set(failure, FAILURE_INVALID, "correct or remove that line", "%s",
			   failure->message);
}

void config_keys_report(struct problem_list *list, const char *path)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (config_keys_check(path, &failure) < 0)
		problem_add(list, PROBLEM_CONFIG_INVALID, OBJECT_OF(path),
			    next_step_new("correct or remove that line, and run `systemctl restart "
					  "ployz.target` there"),
			    "%s, so it has no effect", failure.message)
			->advisory = true;
}
