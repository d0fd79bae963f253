/* Labels (pure decision): which containers and volumes of the engine belong to a Compose project,
 * and where its containers have their data. */
#include "agentd/deploy/takeover.h"
#include "lib/model/manifest/compose-name.h"

#include <ctype.h>

#define LABEL "com.docker.compose."
#define PODMAN_LABEL "io.podman.compose.project"

static const char *text_at(const json_t *object, const char *key)
{
	return json_string_value(json_object_get(object, key));
}

/* The object also needs the label `required`, or that of podman-compose, because an image that
 * Compose has built gives the project's label to every container. */
static bool is_of_project(const json_t *object, const char *ns, const char *required)
{
	const json_t *labels = json_object_get(object, "Labels");
	const char *project = text_at(labels, LABEL "project");
	_cleanup_free_ char *name = project ? name_from_compose(project) : NULL;

	return streq(name, ns) && (text_at(labels, required) || text_at(labels, PODMAN_LABEL)) &&
	       !text_at(labels, "ployz.namespace");
}

/* podman-compose marks such a container only by the end of its name, as in shop_db_tmp4711. */
static bool is_one_off(const json_t *listed)
{
	const char *label = text_at(json_object_get(listed, "Labels"), LABEL "oneoff");
	const char *name = json_string_value(json_array_get(json_object_get(listed, "Names"), 0));
	const char *end = name ? strrchr(name, '_') : NULL;

	if (label)
		return streq(label, "True");
	return end && str_starts(end, "_tmp") && isdigit((unsigned char)end[strlen("_tmp")]);
}

/* Returns the volume's key in the Compose file. podman-compose has it only in the name. */
static const char *key_of(const json_t *volume)
{
	const json_t *labels = json_object_get(volume, "Labels");
	const char *name = text_at(volume, "Name"), *project = text_at(labels, LABEL "project");

	if (text_at(labels, LABEL "volume"))
		return text_at(labels, LABEL "volume");
	if (str_starts(name, project) && name[strlen(project)] == '_')
		return name + strlen(project) + 1;
	return name;
}

/* A container of `compose run` may write to the data, and cannot be started again. */
enum project_role labels_role(const json_t *listed, const char *ns)
{
	if (!text_at(listed, "Id") || !is_of_project(listed, ns, LABEL "oneoff"))
		return PROJECT_UNRELATED;
	if (!is_one_off(listed))
		return PROJECT_MEMBER;
	return streq(text_at(listed, "State"), "running") ? PROJECT_OBSTACLE : PROJECT_UNRELATED;
}

void labels_add_volume(struct takeover *found, struct pairs *devices, const json_t *volume,
		       const char *ns)
{
	const json_t *options = json_object_get(volume, "Options");
	const char *name = text_at(volume, "Name"), *device = text_at(options, "device");

	if (!name)
		return;
	if (device && *device == '/' && strstr(text_at(options, "o") ?: "", "bind"))
		pairs_add(devices, name, device);
	if (is_of_project(volume, ns, LABEL "volume"))
		pairs_add(&found->volumes, key_of(volume), pairs_get(devices, name) ?: name);
}

void labels_add_container(struct takeover *found, const struct pairs *devices, const json_t *json,
			  const json_t *item)
{
	const json_t *config = json_object_get(json, "Config"), *mount = NULL;
	const json_t *policy =
		json_object_get(json_object_get(json, "HostConfig"), "RestartPolicy");
	const char *digest = text_at(json, "Image") ?: "";
	struct original *original = array_add(found->containers, found->n_containers);
	_cleanup_(container_clear) struct container_seen seen = { 0 }, listed = { 0 };
	size_t i = 0;

	container_read(json, "", &seen);
	container_read(item, "", &listed);
	*original = (struct original){
		.id = xstrdup(text_at(json, "Id") ?: ""),
		.name = xstrdup(seen.name ?: ""),
		.service =
			xstrdup(text_at(json_object_get(config, "Labels"), LABEL "service") ?: ""),
		.image = xstrdup(text_at(config, "Image") ?: ""),
		.digest = xasprintf("%s%s", image_is_id(digest) ? "" : "sha256:", digest),
		.hostname = xstrdup(text_at(config, "Hostname")),
		.config_files = xstrdup(
			text_at(json_object_get(config, "Labels"), LABEL "project.config_files")),
		.running = seen.running || seen.restarting,
		.starts_at_boot = streq(text_at(policy, "Name"), "always"),
	};
	for (i = 0; i < listed.n_host_ports; i++)
		codec_copy_into(&host_port_schema, array_add(original->ports, original->n_ports),
				&listed.host_ports[i]);
	json_array_foreach (json_object_get(json, "Mounts"), i, mount) {
		const char *source =
			text_at(mount, streq(text_at(mount, "Type"), "volume") ? "Name" : "Source");
		const char *target = text_at(mount, "Destination");

		if (!source || !*source || !target)
			continue;
		pairs_add(&original->mounts, target, pairs_get(devices, source) ?: source);
		if (json_is_false(json_object_get(mount, "RW")))
			strv_push(&original->read_only, xstrdup(target));
	}
}

struct volume_job *labels_view(const struct pairs *devices, const json_t *json)
{
	const json_t *mounts = json_object_get(json, "Mounts"), *mount = nullptr;
	const json_int_t pid =
		json_integer_value(json_object_get(json_object_get(json, "State"), "Pid"));
	struct volume_job *job = nullptr;
	const char *target = nullptr;
	size_t i = 0;

	if (!pid || !json_array_size(mounts))
		return nullptr;
	job = codec_new(&volume_job_schema);
	job->kind = JOB_VIEW;
	job->pid = pid;
	job->name = xstrdup(text_at(json, "Id"));
	json_array_foreach (mounts, i, mount) {
		const char *device = pairs_get(devices, text_at(mount, "Name") ?: "");

		pairs_add(&job->mounts, text_at(mount, "Destination") ?: "",
			  device ?: text_at(mount, "Source") ?: "");
	}
	json_object_foreach (json_object_get(json_object_get(json, "HostConfig"), "Tmpfs"), target,
			     mount)
		if (!pairs_get(&job->mounts, target))
			pairs_add(&job->mounts, target, "");
	return job;
}
