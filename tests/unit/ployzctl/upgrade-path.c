/* Tests which changes of version `upgrade run` refuses. */
#include "ployzctl/client/quorum/upgrade-path.h"

#include "ployzctl/client/quorum/quorum.h"

#include "tests/tap.h"

constexpr size_t MACHINES = 3;

/* The versions of the machines a, b and c. A machine without one does not answer. */
static const struct {
	const char *name, *versions[MACHINES];
	char removed;
	const char *reason;
} clusters[] = {
	{ "the last release", { "0.5.0", "0.5.0", "0.5.0" }, 0, nullptr },
	{ "half-way from it", { "0.6.0", "0.5.0", "0.5.1" }, 0, nullptr },
	{ "versions are compared as numbers", { "0.10.0", "1.0", "0.50.0" }, 0, nullptr },
	{ "the release before", { "0.4.0", "0.4.0", "0.4.0" }, 0, "machine a runs version 0.4.0" },
	{ "its later patch", { "0.5.0", "0.4.10", "0.5.0" }, 0, "machine b runs version 0.4.10" },
	{ "half-way to 0.5.0", { "0.5.0", "0.5.0", "0.1.0" }, 0, "machine c runs version 0.1.0" },
	{ "a stopped machine", { "0.5.0", nullptr, "0.5.0" }, 0, nullptr },
	{ "and an old one", { nullptr, "0.3.0", "0.6.0" }, 0, "machine b runs version 0.3.0" },
	{ "a removed machine", { "0.3.0", "0.5.0", "0.5.0" }, 'a', nullptr },
	{ "and an old member", { "0.3.0", "0.5.0", "0.2.0" }, 'a', "machine c runs version 0.2.0" },
};

static const struct {
	const char *name, *installed, *offered, *reason;
} packages[] = {
	{ "an upgrade", "0.5.0", "0.6.0", nullptr },
	{ "the same version", "0.6.0", "0.6.0", nullptr },
	{ "a build of it", "0.6.0", "0.6.0+git7.1a2b3c4d", nullptr },
	{ "a version with more digits", "0.9.0", "0.10.0", nullptr },
	{ "a package from apt", "0.6.0", nullptr, nullptr },
	{ "a machine without Ployz", nullptr, "0.4.0", nullptr },
	{ "the last release", "0.6.0", "0.5.0", "which is newer than the package's 0.5.0" },
	{ "a build of that", "0.6.0", "0.5.0~debian13", "which is newer than the package's" },
	{ "the release before", "0.6.0", "0.4.0", "0.6.0 to 0.4.0: a downgrade ends at 0.5.0" },
};

static void judge(const char *name, int r, const struct failure *failure, const char *reason)
{
	if (reason)
		ok(r < 0 && failure->code == FAILURE_REFUSED && strstr(failure->message, reason),
		   "%s: refused", name);
	else
		ok(r == 0 && !failure_is_set(failure), "%s: accepted", name);
}

static void test_cluster(size_t row)
{
	static char names[MACHINES][2] = { "a", "b", "c" };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct store_probe probes[MACHINES];
	struct probed_machine machines[MACHINES];
	const struct quorum_plan plan = { .machines = machines, .n_machines = MACHINES };

	for (size_t i = 0; i < MACHINES; i++) {
		probes[i] = (struct store_probe){ .version = (char *)clusters[row].versions[i] };
		machines[i] = (struct probed_machine){
			.name = names[i],
			.life_cycle = *names[i] == clusters[row].removed ? MACHINE_REMOVED
									 : MACHINE_ACTIVE,
			.probe = probes[i].version ? &probes[i] : nullptr,
		};
	}
	judge(clusters[row].name, upgrade_path_check_cluster(&plan, &failure), &failure,
	      clusters[row].reason);
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(clusters); i++)
		test_cluster(i);
	for (size_t i = 0; i < ARRAY_SIZE(packages); i++) {
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		const int r = upgrade_path_check_package("a", packages[i].installed,
							 packages[i].offered, &failure);

		judge(packages[i].name, r, &failure, packages[i].reason);
	}
	return tap_done();
}
