/* Tests which data outside named volumes a backup lacks, and the steps for it. */
#include "lib/model/rules/outside.h"

#include "lib/base/base.h"
#include "tests/tap.h"

#define DECLINE(paths)                                                                        \
	"to back up without it, give service db `backup_exclude: [" paths "]` (in a Compose " \
	"file, under `x-ployz`) and deploy"

static void test_host_paths(void)
{
	static const struct {
		const char *path;
		bool counts;
	} ROWS[] = {
		{ "/srv/db", true },
		{ "/srv/my.socks/db", true },
		{ "/devices", true },
		{ "/run/media/ada/disk", true },
		{ "/srv/app.sock", false },
		{ "/srv/app.socket", false },
		{ "/dev/ttyUSB0", false },
		{ "/run/dbus/system_bus_socket", false },
		{ "/var/run/postgresql", false },
		{ "/sys/fs/cgroup", false },
	};

	for (size_t i = 0; i < ARRAY_SIZE(ROWS); i++)
		is_int(outside_is_host_data(&(struct mount){ .bind = (char *)ROWS[i].path }),
		       ROWS[i].counts, ROWS[i].path);
	ok(!outside_is_host_data(&(struct mount){ .bind = "/srv", .readonly = true }),
	   "a read-only path does not count");
	ok(!outside_is_host_data(&(struct mount){ .volume = "data" }), "nor does a volume");
}

static void test_images(void)
{
	static const struct {
		const char *name;
		int64_t replicas;
		char *declined, *mounted;
		const char *end; /* of the step; nullptr: the data does not count */
	} ROWS[] = {
		{ "a written VOLUME counts", 1, nullptr, "/", "at /v and deploy; " DECLINE("/v") },
		{ "several replicas cannot share the copy", 2, nullptr, "/",
		  "deploy with one replica; " DECLINE("/v") },
		{ "a stopped service is not stopped again", 0, nullptr, "/",
		  "run `ployzctl volume adopt shop/db-image-1 " },
		{ "the step keeps other declined paths", 1, "/w", "/", DECLINE("/w, /v") },
		{ "a parent directory declines nothing", 1, "/", "/", DECLINE("/, /v") },
		{ "it is declined", 1, "/v/", "/", nullptr },
		{ "the service mounts that path by now", 1, nullptr, "/v", nullptr },
	};

	for (size_t i = 0; i < ARRAY_SIZE(ROWS); i++) {
		const struct service service = {
			.name = "db",
			.replicas = ROWS[i].replicas,
			.backup_exclude = (char *[]){ ROWS[i].declined, nullptr },
			.mounts = &(struct mount){ .target = ROWS[i].mounted },
			.n_mounts = 1
		};
		const struct outside_image data = {
			"shop", &service, "m1", false, "/v", "image-1"
		};
		_cleanup_(pairs_free) struct pairs gaps = {};

		outside_add_image(&gaps, &data);
		outside_add_image(&gaps, &data);
		ok(ROWS[i].end ? gaps.count == 1 && strstr(gaps.items[0].value, ROWS[i].end)
			       : !gaps.count,
		   "%s", ROWS[i].name);
	}
}

static void test_current(void)
{
	static const struct {
		const char *name;
		char *ns, *service;
		enum copy_state state;
		size_t slots;
		bool is_current;
	} ROWS[] = {
		{ "the data of an instance is its service's", "shop", "db", COPY_LIVE, 1, true },
		{ "so is what a stopped service has left", "shop", "db", COPY_REPLACED, 0, true },
		{ "not after it has started without that", "shop", "db", COPY_REPLACED, 1, false },
		{ "nor the data of a removed service", "shop", "old", COPY_REPLACED, 0, false },
		{ "nor that of another namespace", "blog", "db", COPY_LIVE, 1, false },
	};

	for (size_t i = 0; i < ARRAY_SIZE(ROWS); i++) {
		struct head_service service = { .name = "db", .n_slots = ROWS[i].slots };
		const struct head head = { .ns = "shop", .services = &service, .n_services = 1 };
		const struct volume_copy copy = { .ns = ROWS[i].ns,
						  .service = ROWS[i].service,
						  .state = ROWS[i].state,
						  .target = "/v" };

		is_int(outside_is_current(&head, &copy), ROWS[i].is_current, ROWS[i].name);
	}
}

static void test_path_steps(void)
{
	struct mount mounts[] = { { .bind = "/srv/my db", .target = "/d" },
				  { .bind = "/srv/my db", .target = "/r", .readonly = true } };
	struct service services[] = {
		{ .name = "db", .replicas = 1, .mounts = &mounts[0], .n_mounts = 1 },
		{ .name = "web", .replicas = 1, .mounts = &mounts[1], .n_mounts = 1 },
	};
	const struct manifest manifest = { .services = services, .n_services = 2 };
	const struct head head = {
		.ns = "shop",
		.services = &(struct head_service){ .name = "db",
						    .slots = &(struct slot){ .machine = "m2" },
						    .n_slots = 1 },
		.n_services = 1,
	};
	_cleanup_(pairs_free) struct pairs gaps = {};

	outside_add_paths(&gaps, &head, &manifest);
	if (is_int((long long)gaps.count, 1, "only the writer of a host path counts"))
		ok(strstr(gaps.items[0].value, "`ployzctl scale shop/db=0 shop/web=0`") &&
			   strstr(gaps.items[0].value, "-f '/srv/my db' --on m2` on machine m2"),
		   "the step stops all its users, and imports it on their machine");
	pairs_free(&gaps);
	services[0].replicas = REPLICAS_GLOBAL;
	outside_add_paths(&gaps, &head, &manifest);
	is(gaps.items[0].value, DECLINE("/d"), "a global service can only decline it");
	pairs_free(&gaps);
	services[0].backup_exclude = (char *[]){ "/d", nullptr };
	outside_add_paths(&gaps, &head, &manifest);
	is_int((long long)gaps.count, 0, "the key names the path in the container");
}

static void test_shared_volumes(void)
{
	static const struct {
		const char *name;
		int mode;
		bool backup, readonly;
		int64_t replicas;
		char *declined;
		const char *step;
	} ROWS[] = {
		{ "a shared volume counts", VOLUME_SHARED, true, false, 1, nullptr,
		  "to save it, give volume data `mode: colocated` and deploy; " DECLINE("/d") },
		{ "a global service can only decline it", VOLUME_SHARED, true, false,
		  REPLICAS_GLOBAL, nullptr, DECLINE("/d") },
		{ "its reader does not count", VOLUME_SHARED, true, true, 1, nullptr, nullptr },
		{ "the service declines it", VOLUME_SHARED, true, false, 1, "/d", nullptr },
		{ "so does `backup: false`", VOLUME_SHARED, false, false, 1, nullptr, nullptr },
		{ "another volume is saved", VOLUME_COLOCATED, true, false, 1, nullptr, nullptr },
	};

	for (size_t i = 0; i < ARRAY_SIZE(ROWS); i++) {
		struct mount mount = { .volume = "data",
				       .target = "/d",
				       .readonly = ROWS[i].readonly };
		struct volume volume = { .name = "data",
					 .mode = ROWS[i].mode,
					 .backup = ROWS[i].backup };
		struct service service = {
			.name = "db",
			.replicas = ROWS[i].replicas,
			.mounts = &mount,
			.n_mounts = 1,
			.backup_exclude = (char *[]){ ROWS[i].declined, nullptr },
		};
		const struct manifest manifest = {
			.services = &service, .n_services = 1, .volumes = &volume, .n_volumes = 1
		};
		_cleanup_(pairs_free) struct pairs gaps = {};

		outside_add_paths(&gaps, &(struct head){ .ns = "shop" }, &manifest);
		is(gaps.count ? gaps.items[0].value : "none", ROWS[i].step ?: "none", ROWS[i].name);
	}
}

int main(void)
{
	test_host_paths();
	test_images();
	test_current();
	test_path_steps();
	test_shared_volumes();
	return tap_done();
}
