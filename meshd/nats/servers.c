/* Watches the machine's two nats-servers and their disks.
 *
 * After a failed write, a server may store nothing until it is restarted, even if there is free
 * space again. meshd then asks the supervisor to restart it. Each restart is reported, and the
 * number of restarts is limited. */
#include "meshd/nats/nats.h"
#include "meshd/meshd.h"

#include <sys/statvfs.h>

#include "lib/daemon/disk.h"

/* nats-server 2.14 and later keep reporting the write error. Earlier versions report only that
 * JetStream is not enabled, although the rendered configurations always enable it. */
static bool stores_nothing(const char *error)
{
	return stream_disk_full(error, NULL, NULL) || strstr(error, "JetStream not enabled");
}

enum server_step server_decide(const struct watched_server *server, uint64_t now)
{
	if (!server->error || server->full || !stores_nothing(server->error))
		return SERVER_LEAVE;
	if (server->restart_usec && now - server->restart_usec < SERVER_RESTART_USEC)
		return SERVER_LEAVE;
	return server->restarts < SERVER_RESTARTS_MAX ? SERVER_RESTART : SERVER_GIVE_UP;
}

bool server_has_room(const struct watched_server *server, uint64_t bytes)
{
	if (server->error || server->full)
		return false;
	return !server->size || server->room >= 2 * bytes + DISK_ROOM_BYTES;
}

static void restart(struct watched_server *server)
{
	int r = servers_request_restart(server->meshd->config, server->name);

	server->restart_usec = boot_now_usec();
	server->restarts++;
	if (r == 0)
		log_warning("%s has not resumed writing although its disk has free space again; "
			    "restart requested (%u of at most %d)",
			    server->label, server->restarts, SERVER_RESTARTS_MAX);
	else
		log_errno(LOG_ERR, r,
			  "cannot request a restart of %s, which stopped writing when its disk "
			  "filled up; restart it manually",
			  server->label);
}

static void report_disk(struct watched_server *server)
{
	bool full = server->size && server->room < DISK_ROOM_BYTES;
	struct disk disk;
	bool low = disk_read(server->data, &disk) == 0 && disk_judge(&disk) != DISK_GOOD;
	_cleanup_free_ char *room = size_human(server->room), *size = size_human(server->size);

	if (full && !server->full)
		log_error(
			"the disk used by %s is full (%s: %s of %s left): changes are refused, but "
			"running containers are not affected; free up space on that disk",
			server->label, server->data, room, size);
	else if (low && !server->low && !full)
		log_warning(
			"the disk used by %s is nearly full (%s: %s of %s left): once it is full, "
			"changes will be refused; free up space on that disk",
			server->label, server->data, room, size);
	else if (!full && server->full)
		log_notice("the disk used by %s has free space again (%s: %s)", server->label,
			   server->data, room);
	server->full = full;
	server->low = low;
}

static void poll_disk(struct watched_server *server)
{
	struct statvfs disk;

	/* Before the server's first start there is no directory. */
	if (statvfs(server->data, &disk) < 0) {
		server->size = 0;
		return;
	}
	server->room = (uint64_t)disk.f_bavail * disk.f_frsize;
	server->size = (uint64_t)disk.f_blocks * disk.f_frsize;
	report_disk(server);
}

/* A store that was removed from the quorum disables JetStream, just as a store with a full disk
 * does. If the removed store were restarted, nats-server 2.10 could count it as a member again. */
static bool is_leaving(const struct watched_server *server)
{
	const struct meshd *meshd = server->meshd;
	const struct seat *seat = quorum_seat(meshd->tracker->note->current, meshd->machine);

	return server == &meshd->servers[0] && seat && seat->leaving;
}

static void on_health(const struct failure *failure, const struct server_health *health,
		      void *userdata)
{
	struct watched_server *server = userdata;
	const char *error = health->error;

	server->request = NULL;
	free(server->version);
	server->version = xstrdup(health->version);
	if (failure)
		return; /* the stream poll reports a server that does not answer */
	if (server == &server->meshd->servers[1])
		logins_observe(server->meshd->logins, health->tag);
	/* nats-server 2.10 renames a stream's directory while deleting it, and then mistakes the
	 * renamed directory for a stream; ignore that error. */
	if (error && strstr(error, "stream 'PLOYZ > ."))
		return;
	if (error && !server->error)
		log_warning("%s reports an error: %s", server->label, error);
	else if (!error && server->error)
		log_notice("%s is healthy again", server->label);
	free(server->error);
	server->error = xstrdup(error);
	if (!error) {
		server->restarts = 0;
		return;
	}
	poll_disk(server);
	switch (is_leaving(server) ? SERVER_LEAVE : server_decide(server, boot_now_usec())) {
	case SERVER_LEAVE:
		break;
	case SERVER_RESTART:
		restart(server);
		break;
	case SERVER_GIVE_UP:
		log_error("%s still cannot write after %d restarts; check its log", server->label,
			  SERVER_RESTARTS_MAX);
		server->restart_usec = boot_now_usec();
		break;
	}
}

/* Checks the servers and their disks; rate-limited, because the store may be polled more often. */
void servers_poll(struct meshd *meshd)
{
	uint64_t now = boot_now_usec();

	if (meshd->servers_polled && now - meshd->servers_polled < WATCH_ERROR_USEC / 2)
		return;
	meshd->servers_polled = now;
	for (size_t i = 0; i < ARRAY_SIZE(meshd->servers); i++) {
		struct watched_server *server = &meshd->servers[i];

		if (!server->meshd)
			continue;
		poll_disk(server);
		if (!server->request)
			stream_health_of(meshd->bus, server->domain,
					 i == 0 ? meshd->tracker->server : NULL, STORE_ASK_USEC,
					 on_health, server, &server->request);
	}
}

bool servers_error(const struct meshd *meshd)
{
	for (size_t i = 0; i < ARRAY_SIZE(meshd->servers); i++)
		if (meshd->servers[i].error || meshd->servers[i].full)
			return true;
	return false;
}

/* A server may come back in another version. */
static void on_bus_state(bool connected, void *userdata)
{
	struct watched_server *bus = userdata;
	struct meshd *meshd = bus->meshd;

	for (size_t i = 0; i < ARRAY_SIZE(meshd->servers); i++)
		free(steal(meshd->servers[i].version));
	meshd->servers_polled = 0;
	if (connected)
		servers_poll(meshd);
}

void servers_start(struct meshd *meshd)
{
	if (meshd->has_store)
		meshd->servers[0] = (struct watched_server){
			.label = "the store",
			.domain = STORE_DOMAIN,
			.data = meshd->config->store_data,
			.name = "store",
			.meshd = meshd,
		};
	meshd->servers[1] = (struct watched_server){
		.label = "the local bus",
		.domain = meshd->machine,
		.data = meshd->config->bus_data,
		.name = "nats",
		.meshd = meshd,
	};
	bus_watch_state(meshd->bus, on_bus_state, &meshd->servers[1]);
}

void servers_free(struct meshd *meshd)
{
	if (meshd->servers[1].meshd)
		bus_unwatch_state(meshd->bus, &meshd->servers[1]);
	for (size_t i = 0; i < ARRAY_SIZE(meshd->servers); i++) {
		bus_request_cancelp(&meshd->servers[i].request);
		free(meshd->servers[i].error);
		free(meshd->servers[i].version);
		meshd->servers[i] = (struct watched_server){ .label = NULL };
	}
}

void servers_check(const struct meshd *meshd, struct problem_list *list)
{
	for (size_t i = 0; i < ARRAY_SIZE(meshd->servers); i++) {
		const struct watched_server *server = &meshd->servers[i];

		if (!server->meshd)
			continue;
		check_disk(list, server->label, server->data);
		if (server->error && !server->full)
			problem_add(list, PROBLEM_SERVER_ERROR, OBJECT_OF(server->name),
				    next_log(server->name), "%s reports an error: %s",
				    server->label, server->error);
	}
}

json_t *servers_status(const struct meshd *meshd)
{
	json_t *disks = json_array();

	for (size_t i = 0; i < ARRAY_SIZE(meshd->servers); i++) {
		const struct watched_server *server = &meshd->servers[i];
		json_t *disk;

		if (!server->size)
			continue;
		disk = json_pack("{s:s, s:s, s:I, s:I}", "server", server->label, "directory",
				 server->data, "room", (json_int_t)server->room, "size",
				 (json_int_t)server->size);
		json_array_append_new(disks, disk);
	}
	return disks;
}

json_t *servers_versions(const struct meshd *meshd)
{
	return json_pack("{s:s*, s:s*}", "bus", meshd->servers[1].version, "store",
			 meshd->servers[0].version);
}
