/* Admits the container of `ployzctl run` to the volumes and host paths of its service. */
#include "agentd/agentd.h"
#include "agentd/attach/one-off-rules.h"

#include "lib/model/rules/mounts.h"

static constexpr uint64_t POLL_USEC = 10'000;
static constexpr uint64_t SCAN_USEC = 5'000'000;

#define NEXT_EXEC "run the command in the instance, with `ployzctl exec %s/%s -- COMMAND`"
#define NEXT_NO_VOLUMES \
	"; to run it without the data, and discard what it writes there, add --no-volumes"

struct one_off_data {
	struct client *client;
	const struct attach_command *request;
	const struct agent_start *order;
	const char *name;
	char **copies; /* the engine's names of its volumes */
	struct engine_request *inspection;
	bool inspected, admitted;
	char **entrypoint, **command; /* of the instance's container */
	char *read_only;	      /* the target of a mount that was made so, or null */
	struct timer *poll;
	struct image_scan *scan; /* of the VOLUMEs of the instance's image */
	bool scanned;
};

static void on_poll(void *client)
{
	client_wake(client);
}

struct one_off_data *one_off_data_new(struct client *client, const struct attach_command *request,
				      const struct agent_start *order, const char *name)
{
	struct one_off_data *data = xmalloc(sizeof(*data));

	*data = (struct one_off_data){
		client,
		request,
		order,
		name,
		.copies = mounts_names(client->agentd, order->command.ns, order->service,
				       VOLUME_SET(order)),
		.poll = timer_new(client->agentd->daemon->loop, on_poll, client),
	};
	return data;
}

void one_off_data_free(struct one_off_data *data)
{
	engine_cancel(data->inspection);
	timer_free(data->poll);
	image_scans_cancel(data->scan);
	strv_free(data->copies);
	strv_free(data->entrypoint);
	strv_free(data->command);
	free(data->read_only);
	free(data);
}

const char *one_off_data_read_only(const struct one_off_data *data)
{
	return data->read_only;
}

bool one_off_data_refuses_entrypoint(const struct one_off_data *data)
{
	const struct control *control = control_get(data->client->agentd, data->order->instance);

	return data->copies && control && control->process != PROCESS_ENDED &&
	       (control->writer.exclusive || data->read_only);
}

static bool fail(const struct one_off_data *data, const char *hint, const char *why)
{
	client_fail(data->client, FAILURE_NOT_READY, hint, "cannot run `%.200s` beside %s: %s",
		    data->request->command[0], data->order->instance, why);
	return false;
}

/* --- the states of the copies */

char *one_off_data_barred(const struct one_off_data *data)
{
	const struct agentd *agentd = data->client->agentd;
	const struct volume_copy *copy = mounts_barring(agentd, data->copies, nullptr);

	for (struct map_item *i = nullptr; !copy && (i = map_next(&agentd->controls, i));) {
		const struct control *control = i->value;

		for (char **name = data->copies; control->outdated && name && *name; name++)
			if (strv_contains(control->mounts, *name))
				return xstrdup("another copy has replaced its volume");
	}
	return copy ? mounts_state(agentd, copy) : nullptr;
}

static bool await(const struct one_off_data *data, const char *delay)
{
	const char *why = nullptr;

	timer_arm(data->poll, POLL_USEC);
	target_delay(data->client, delay, data->request->terminal, &why);
	return why && fail(data, NEXT_STATUS, why);
}

/* A container that exists does not wait for a deploy, because it would hold up the seal. The
 * container of the instance keeps the engine's volumes in existence. */
static bool may_use_copies(const struct one_off_data *data, const struct control *control,
			   const char *container)
{
	const struct agentd *agentd = data->client->agentd;
	const struct volume_copy *copy = mounts_barring(agentd, data->copies, nullptr);
	_cleanup_free_ char *barred = one_off_data_barred(data);

	if (!container && (!control || !control->container))
		return fail(data, NEXT_REPEAT, REASON_MISSING);
	if (!container && copy && !settling_is_final(copy))
		return await(data, "a deploy is changing the volume");
	if (barred)
		return fail(data, NEXT_STATUS, barred);
	if (freezer_holds(agentd->freezer, data->copies) ||
	    (container && freezer_knows(agentd->freezer, container)))
		return await(data, "the volume is frozen for a copy");
	if (!container && !control->verified && marks_any(agentd, MARK_GUARDED, data->copies))
		return await(data, "the store has not confirmed the copy of the volume");
	return true;
}

/* --- the VOLUMEs of the image */

static void on_scanned(void *userdata)
{
	struct one_off_data *data = userdata;

	data->scan = nullptr;
	client_wake(data->client);
}

/* The container would get empty directories, and their files would go with it. */
static bool may_lack_image_data(struct one_off_data *data)
{
	struct agentd *agentd = data->client->agentd;
	const struct agent_start *order = data->order;
	struct instance instance = { .id = order->instance };
	_cleanup_(pairs_free) struct pairs written = {};
	_cleanup_free_ char *hint = nullptr, *path = nullptr;

	if (data->request->volumes == ATTACH_VOLUMES_NONE)
		return true;
	if (!data->scanned)
		data->scan = image_scans_begin(agentd, nullptr, order->instance, SCAN_USEC,
					       on_scanned, data);
	data->scanned = true;
	if (data->scan)
		return false;
	image_data_describe(agentd, &instance);
	written = instance.image_data;
	if (!written.count)
		return true;
	path = str_line(written.items[0].key);
	hint = xasprintf(NEXT_EXEC NEXT_NO_VOLUMES, order->command.ns, order->service->name);
	client_fail(data->client, FAILURE_REFUSED, hint,
		    "cannot run `%.200s`: service %s/%s has data in its image's VOLUME %s, which a "
		    "new container does not get",
		    data->request->command[0], order->command.ns, order->service->name, path);
	return false;
}

/* --- the other writers */

static bool is_writable(const struct mount *mount)
{
	return !mount->readonly && (mount->volume || host_path_holds_data(mount->bind));
}

static enum one_off_access access_beside(const struct one_off_data *data,
					 const struct control *other, const struct mount *mount)
{
	const struct service *service = other->service, *own = data->order->service;

	if (!service || !other->container || !streq(other->fact->ns, data->order->command.ns))
		return ONE_OFF_WRITES;
	for (size_t i = 0; i < service->n_mounts; i++) {
		const struct mount *its = &service->mounts[i];
		const bool is_own = streq(service->name, own->name);
		const struct one_off_writer writer = {
			.service = service,
			.entrypoint = service->entrypoint
					      ?: is_own ? data->entrypoint
							: nullptr,
			.command = service->command
					   ?: is_own ? data->command
						     : nullptr,
			.mount = its,
			.exclusive =
				its->volume && strv_contains(other->writer.exclusive, its->volume),
			.own = is_own,
		};

		if (is_writable(its) && (mount->volume ? streq(mount->volume, its->volume)
						       : streq(mount->bind, its->bind)))
			return one_off_rules_access(data->request, &writer);
	}
	return ONE_OFF_WRITES;
}

/* `command` is the one that writes in place of the instance, or null. */
static bool refuse(const struct one_off_data *data, const struct control *other,
		   const char *command, const struct mount *mount)
{
	_cleanup_free_ char *exec = xasprintf(NEXT_EXEC, other->fact->ns, other->fact->service);
	_cleanup_free_ char *hint = xasprintf("%s%s", command ? "wait until that has ended" : exec,
					      mount->volume ? NEXT_NO_VOLUMES : "");
	_cleanup_(strv_freep) char **volumes = nullptr;
	_cleanup_free_ char *names = nullptr;

	/* Any of them may have the server's files. */
	for (char **name = other->writer.volumes; mount->volume && name && *name; name++)
		if (service_writes(data->order->service, *name))
			strv_push_unique(&volumes, xstrdup(*name));
	names = volumes ? strv_join(volumes, " or ") : xstrdup(mount->volume ?: mount->bind);
	client_fail(
		data->client, FAILURE_REFUSED, hint,
		"cannot run `%.200s`%s: it could be a second server on %s %s, which %s is using",
		data->request->command[0],
		data->request->with_entrypoint ? " with the entry point" : "",
		mount->volume ? "volume" : "host path", names, command ?: other->fact->id);
	return false;
}

/* Adds the volume to `alone` if the command may write only because an instance is not running. */
static bool admit_mount(struct one_off_data *data, struct mount *mount, char ***alone)
{
	struct agentd *agentd = data->client->agentd;

	for (struct map_item *i = nullptr; (i = map_next(&agentd->controls, i));) {
		struct control *other = i->value;
		const enum one_off_access access = access_beside(data, other, mount);
		const char *volume = nullptr, *command = nullptr;

		if (access == ONE_OFF_WRITES)
			continue;
		if (other->process == PROCESS_UNKNOWN && !control_is_busy(other))
			control_inspect(other);
		if (other->process != PROCESS_RUNS &&
		    (other->process == PROCESS_UNKNOWN || control_is_busy(other)))
			return await(data, "the container engine does not answer");
		if (other->process == PROCESS_ENDED)
			command = writers_command(agentd, &other->writer, nullptr, &volume);
		if (other->process == PROCESS_ENDED && !command) {
			if (mount->volume)
				strv_push_unique(alone, xstrdup(mount->volume));
		} else if (access == ONE_OFF_REFUSED) {
			return refuse(data, other, command, mount);
		} else {
			mount->readonly = true;
			data->read_only = data->read_only ?: xstrdup(mount->target);
		}
	}
	return true;
}

static char **words_of(const json_t *config, const char *key)
{
	char **words = nullptr;
	const json_t *word = nullptr;
	size_t i = 0;

	json_array_foreach (json_object_get(config, key), i, word)
		strv_push(&words, xstrdup(json_string_value(word) ?: ""));
	return words;
}

static void on_inspected(const struct engine_answer *answer, void *userdata)
{
	struct one_off_data *data = userdata;
	const json_t *config = json_object_get(answer->json, "Config");

	data->inspection = nullptr;
	data->inspected = engine_ok(answer) || fail(data, NEXT_STATUS, answer->message);
	data->entrypoint = words_of(config, "Entrypoint");
	data->command = words_of(config, "Cmd");
	client_wake(data->client);
}

static bool admit(struct one_off_data *data, const struct control *control)
{
	struct agentd *agentd = data->client->agentd;
	const struct service *service = data->order->service;
	_cleanup_free_ char *path = xasprintf("/containers/%s/json", control->container);
	_cleanup_(strv_freep) char **alone = nullptr;

	for (size_t i = 0; i < service->n_mounts; i++) {
		if (!is_writable(&service->mounts[i]))
			continue;
		if (!data->inspected && !data->inspection)
			engine_ask(agentd->engine, "GET", path, nullptr, ENGINE_USEC, on_inspected,
				   data, &data->inspection);
		if (!data->inspected || !admit_mount(data, &service->mounts[i], &alone))
			return false;
	}
	writers_add_one_off(agentd, data->name, data->order->command.ns, service, alone);
	return true;
}

bool one_off_data_poll(struct one_off_data *data, const char *container)
{
	const struct control *control = control_get(data->client->agentd, data->order->instance);

	if (!may_use_copies(data, control, container))
		return false;
	data->admitted = data->admitted || (may_lack_image_data(data) && admit(data, control));
	return data->admitted;
}
