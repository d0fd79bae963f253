/* Creates the container of `ployzctl run` from the start request of an instance. It has the fact
 * and the labels of a pre_deploy container that no deploy holds, so deploy/run.c removes it as soon
 * as it is missing from `one_offs`, also after a restart of agentd. */
#include "agentd/agentd.h"
#include "agentd/instance/entrypoint.h"

#define ANNOUNCE_USEC (20 * 1000000ull)

struct one_off {
	struct client *client;
	struct agent_start *order;
	struct agent_run run; /* borrows from `order` */
	char *name, *address, *container;
	uint64_t until; /* for the announcement; boot-time clock */
	struct announcement *announcement;
	struct engine_request *request;
	struct entrypoint entrypoint;
	struct one_off_data *data;
};

static void fail(const struct one_off *one_off, const char *hint, const char *why)
{
	client_fail(one_off->client, FAILURE_FAILED, hint,
		    "cannot create a container for service %s/%s on machine %s: %s",
		    one_off->run.command.ns, one_off->run.service->name,
		    one_off->client->agentd->config->daemon.machine, why);
}

static void drop_volumes(struct service *service)
{
	size_t kept = 0;

	for (size_t i = 0; i < service->n_mounts; i++) {
		struct mount *mount = &service->mounts[i];

		if (mount->volume)
			codec_clear(&mount_schema, mount);
		else
			service->mounts[kept++] = *mount;
	}
	service->n_mounts = kept;
}

static void adapt_order(struct one_off *one_off, const struct attach_command *request)
{
	const struct watermark *settled = &one_off->client->agentd->applied.settled;
	struct agent_start *order = one_off->order;
	struct service *service = order->service;
	_cleanup_free_ char *id = id_new();

	free(order->command.deploy);
	order->command.deploy = xasprintf("run-%s", id);
	order->command.generation = settled->generation;
	order->command.opened = settled->intent;
	if (request->volumes == ATTACH_VOLUMES_NONE)
		drop_volumes(service);
	if (!service->pre_deploy)
		service->pre_deploy = codec_new(&pre_deploy_schema);
	strv_free(service->pre_deploy->command);
	service->pre_deploy->command = strv_copy(request->command);
	service->pre_deploy->with_entrypoint = request->with_entrypoint;
	if (!request->with_entrypoint || !strv_count(service->entrypoint))
		strv_free(steal(service->expand));
	job_schedule_free(steal(service->schedule));
	one_off->run = (struct agent_run){ .command = order->command,
					   .service = service,
					   .volumes = order->volumes,
					   .n_volumes = order->n_volumes,
					   .generations = order->generations,
					   .secrets = order->secrets,
					   .n_secrets = order->n_secrets,
					   .digest = order->digest,
					   .internal = order->internal,
					   .copy = order->copy || order->internal };
	one_off->name = container_run_name(&one_off->run);
	one_off->data = one_off_data_new(one_off->client, request, order, one_off->name);
}

static void on_announced(void *client)
{
	client_wake(client);
}

static void take_address(struct one_off *one_off)
{
	struct agentd *agentd = one_off->client->agentd;

	one_off->address = agentd->network.ready ? network_assign_address(&agentd->network) : NULL;
	if (!one_off->address) {
		fail(one_off, NEXT_STATUS, agentd->network.error ?: network_full);
		return;
	}
	map_put(&agentd->network.commands, one_off->address, &one_off->run);
	runs_publish(agentd->facts, &one_off->run, NULL, one_off->address);
	one_off->until = boot_now_usec() + ANNOUNCE_USEC;
	one_off->announcement = announce_new(agentd, &one_off->run.command, one_off->name,
					     on_announced, one_off->client);
}

struct one_off *one_off_new(struct client *client, const struct attach_command *request)
{
	struct agentd *agentd = client->agentd;
	const struct failure *refused = facts_refused(agentd->facts, request->target.ns);
	struct agent_start *order = refused ? NULL : order_load(agentd, request->target.instance);
	_cleanup_free_ char *hint = xasprintf("run `ployzctl restart %s`", request->target.ns);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct one_off *one_off;

	if (order &&
	    policies_permit_privileges(agentd, order->command.ns, order->service, &failure) < 0) {
		refused = &failure;
		agent_start_free(steal(order));
	}
	if (refused)
		client_finish(client, -1, refused);
	else if (!order)
		client_fail(client, FAILURE_FAILED, hint,
			    "cannot create a container like %s: its start request is missing",
			    request->target.instance);
	if (!order)
		return NULL;
	one_off = xcalloc(1, sizeof(*one_off));
	one_off->client = client;
	one_off->order = order;
	adapt_order(one_off, request);
	map_put(&agentd->attachments.one_offs, one_off->name, one_off);
	runs_publish(agentd->facts, &one_off->run, NULL, NULL);
	if (service_has_address(order->service))
		take_address(one_off);
	return one_off;
}

static void on_created(const struct engine_answer *answer, void *userdata)
{
	struct one_off *one_off = userdata;
	struct agentd *agentd = one_off->client->agentd;
	const char *id = json_string_value(json_object_get(answer->json, "Id"));

	one_off->request = NULL;
	if (answer->error < 0)
		records_set_uncertain(agentd->records, one_off->name);
	if (!engine_ok(answer) || !id) {
		fail(one_off, NEXT_STATUS, answer->message);
		return;
	}
	one_off->container = xstrdup(id);
	records_created(agentd->records, one_off->name, id);
	runs_publish(agentd->facts, &one_off->run, id, NULL);
	client_wake(one_off->client);
}

/* Process 1 ignores the signals that it does not handle, so Docker's init runs the command.
 * Podman's init is a package that may be missing. */
static void create(struct one_off *one_off, json_t *settings)
{
	struct agentd *agentd = one_off->client->agentd;
	const struct service *service = one_off->run.service;
	const struct creation creation = { one_off->name, one_off->address, .run = &one_off->run };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *path = xasprintf("/containers/create?name=%s", one_off->name);
	_cleanup_json_ json_t *body = creation_body(agentd, &creation, &failure);
	json_t *host = json_object_get(body, "HostConfig"), *env = json_object_get(body, "Env");

	if (!body) {
		client_finish(one_off->client, -1, &failure);
		return;
	}
	/* Only the entry point is expanded; the operator's words are literal. */
	if (service->expand)
		expand_into(body, "Cmd", service->pre_deploy->command, service, NULL, NULL);
	entrypoint_find(&one_off->entrypoint, agentd->engine, service, body);
	json_array_extend(env, json_object_get(settings, "Env"));
	json_object_set(settings, "Env", env);
	json_object_update(body, settings);
	json_object_set(body, "OpenStdin", json_object_get(body, "AttachStdin"));
	json_object_set(body, "StdinOnce", json_object_get(body, "AttachStdin"));
	json_object_set_new(body, "StopTimeout", json_integer(RUN_GRACE_S));
	json_object_set(host, "ConsoleSize", json_object_get(body, "ConsoleSize"));
	json_object_set_new(host, "LogConfig", json_pack("{s:s}", "Type", "none"));
	json_object_set_new(host, "Init", json_boolean(!agentd->engine->podman || service->init));
	engine_ask(agentd->engine, "POST", path, body, ENGINE_USEC, on_created, one_off,
		   &one_off->request);
}

const char *one_off_poll(struct one_off *one_off, json_t *settings)
{
	struct agentd *agentd = one_off->client->agentd;

	if (!one_off->container) {
		if (!one_off->request && records_expect(agentd->records, one_off->name) &&
		    one_off_data_poll(one_off->data, nullptr))
			create(one_off, settings);
		return NULL;
	}
	if (!announce_is_done(one_off->announcement)) {
		if (boot_now_usec() > one_off->until)
			fail(one_off, NEXT_STATUS, "the store has not accepted its address");
		return NULL;
	}
	if (!one_off_data_poll(one_off->data, one_off->container))
		return NULL;
	if (filter_ensure(agentd->filter))
		return one_off->container;
	fail(one_off, NEXT_STATUS,
	     filter_problem(agentd->filter) ?: "the packet filter is not ready yet");
	return NULL;
}

bool one_off_check(const struct one_off *one_off)
{
	_cleanup_free_ char *why = one_off_data_barred(one_off->data);

	if (why)
		client_fail(one_off->client, FAILURE_FAILED,
			    "check what the command has done before you repeat it",
			    "cannot finish the command of service %s/%s: %s",
			    one_off->run.command.ns, one_off->run.service->name, why);
	return !why;
}

void one_off_explain(const struct one_off *one_off, bool terminal)
{
	_cleanup_(strbuf_clear) struct strbuf note = STRBUF_INIT;
	const char *read_only = one_off_data_read_only(one_off->data);

	if (one_off->entrypoint.skipped)
		strbuf_printf(
			&note,
			"ployzctl: the entry point `%s` was skipped; if the command needs it, "
			"add --with-entrypoint%s%s\n",
			one_off->entrypoint.skipped,
			one_off_data_refuses_entrypoint(one_off->data)
				? " --no-volumes, or run the entry point with `exec`"
				: "",
			terminal ? "\r" : "");
	if (read_only)
		strbuf_printf(&note,
			      "ployzctl: %s was read-only, because a database is using it; if the "
			      "command must write there, add --write-volumes%s\n",
			      read_only, terminal ? "\r" : "");
	if (note.size)
		frame_add(&one_off->client->output, FRAME_STDERR, note.text, note.size);
}

void one_off_saved(struct agentd *agentd, int error)
{
	for (struct map_item *i = NULL; (i = map_next(&agentd->attachments.one_offs, i));) {
		const struct one_off *one_off = i->value;

		if (error < 0 && !one_off->container && !one_off->request)
			fail(one_off, failure_write_hint(error), strerror(-error));
		client_wake(one_off->client);
	}
}

void one_off_free(struct one_off *one_off)
{
	struct agentd *agentd;

	if (!one_off)
		return;
	agentd = one_off->client->agentd;
	if (one_off->request)
		records_set_uncertain(agentd->records, one_off->name);
	engine_cancel(one_off->request);
	one_off_data_free(one_off->data);
	entrypoint_clear(&one_off->entrypoint);
	announce_free(one_off->announcement);
	map_remove(&agentd->attachments.one_offs, one_off->name);
	if (one_off->address)
		map_remove(&agentd->network.commands, one_off->address);
	if (!agentd->daemon->stopping)
		runs_remove(agentd->runs, one_off->name);
	files_remove(agentd, one_off->name);
	agent_start_free(one_off->order);
	free(one_off->name);
	free(one_off->address);
	free(one_off->container);
	free(one_off);
}
