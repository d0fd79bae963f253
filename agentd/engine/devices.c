/* Devices: finds the CDI devices that the engine can give to a container. */
#include "agentd/engine/devices.h"

#include <dirent.h>

#include "lib/base/file.h"
#include "lib/base/log.h"
#include "lib/base/str.h"
#include "lib/codec/document.h"
#include "lib/model/manifest/cdi.h"

#define FILE_MAX_BYTES (1024 * 1024)
#define DEVICES_MAX 1024
#define PODMAN "podman "
/* An earlier version ignores the devices that are requested through Docker's API. */
#define PODMAN_OLDEST PODMAN "5.4"

char **devices_directories(const json_t *info, const char *version)
{
	const json_t *listed = json_object_get(info, "CDISpecDirs");
	char **directories = NULL;

	if (str_starts(version, PODMAN))
		return strverscmp(version, PODMAN_OLDEST) < 0
			       ? NULL
			       : strv_split("/etc/cdi /var/run/cdi", " ");
	for (size_t i = 0; i < json_array_size(listed); i++)
		if (json_is_string(json_array_get(listed, i)))
			strv_push(&directories,
				  xstrdup(json_string_value(json_array_get(listed, i))));
	return directories;
}

/* Logs at the lowest level, because every plan repeats the search, and names a missing device. */
static void add_file(const char *path, char ***devices)
{
	_cleanup_(document_freep) struct document *document = document_new();
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *text = NULL;
	struct node *root = NULL;
	size_t size = 0;
	const int r = file_read(path, FILE_MAX_BYTES, &text, &size);

	if (r < 0 || document_read(document, path, text, size, &root, &failure) < 0) {
		log_debug("cannot read the CDI file %s: %s; ignoring its devices", path,
			  r < 0 ? strerror(-r) : failure.message);
		return;
	}
	NODE_EACH (device, node_get(root, "devices")) {
		_cleanup_free_ char *name =
			xasprintf("%s=%s", node_text(node_get(root, "kind")) ?: "",
				  node_text(node_get(device, "name")) ?: "");

		if (cdi_name_valid(name) && strv_count(*devices) < DEVICES_MAX)
			strv_push_unique(devices, steal(name));
	}
}

char **devices_list(char *const *directories)
{
	char **devices = NULL;

	for (; directories && *directories; directories++) {
		_cleanup_(closedirp) DIR *entries = opendir(*directories);
		const struct dirent *entry;

		if (!entries && errno != ENOENT)
			log_errno(LOG_DEBUG, errno, "cannot list the CDI files in %s",
				  *directories);
		while (entries && (entry = readdir(entries))) {
			const char *suffix = strrchr(entry->d_name, '.');
			_cleanup_free_ char *path = xasprintf("%s/%s", *directories, entry->d_name);

			if (streq(suffix, ".json") || streq(suffix, ".yaml"))
				add_file(path, &devices);
		}
	}
	if (devices)
		strv_sort(devices);
	return devices;
}
