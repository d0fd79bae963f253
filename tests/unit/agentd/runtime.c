/* Tests in which of Podman's containers AppArmor may deny signals. */
#include "agentd/watch/watch.h"
#include "tests/tap.h"

#define PROFILE "containers-default-0.62.2"
#define OPTION "no-new-privileges"

static const struct {
	const char *name, *runtime, *profile, *option;
	bool denies;
} rows[] = {
	{ "crun", "crun", PROFILE, OPTION, true },
	{ "crun by its path", "/usr/bin/crun", PROFILE, OPTION, true },
	{ "runc", "runc", PROFILE, OPTION, false },
	{ "no profile", "crun", "", OPTION, false },
	{ "an unconfined container", "crun", "unconfined", OPTION, false },
	{ "new privileges", "crun", PROFILE, NULL, false },
	{ "an empty description", NULL, NULL, NULL, false },
};

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_json_ json_t *container =
			json_pack("{s:s*, s:s*, s:{s:[s*]}}", "OCIRuntime", rows[i].runtime,
				  "AppArmorProfile", rows[i].profile, "HostConfig", "SecurityOpt",
				  rows[i].option);

		is_int(runtime_denies_signals(container), rows[i].denies, rows[i].name);
	}
	return tap_done();
}
