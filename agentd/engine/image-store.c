/* Finds the directory in which containerd keeps Docker's images. The engine does not report it. */
#include "agentd/engine/image-store.h"

#include "lib/daemon/disk.h"

/* Docker uses the system's containerd if this exists, and otherwise runs its own. */
static constexpr char SYSTEM_SOCKET[] = "/run/containerd/containerd.sock";
static constexpr char SYSTEM_CONFIG[] = "/etc/containerd/config.toml";
static constexpr size_t CONFIG_MAX_BYTES = 1 << 20;

char *image_store_of_mount(const char *options)
{
	const char *begin = strstr(options, "upperdir=/");
	const char *end = begin ? strstr(begin, "/io.containerd.snapshotter.v1.") : nullptr;

	if (!end)
		return nullptr;
	begin += strlen("upperdir=");
	return xstrndup(begin, (size_t)(end - begin));
}

char *image_store_of_config(const char *text)
{
	_cleanup_(strv_freep) char **lines = strv_split(text, "\n");
	char root[1024];

	for (char **line = lines; line && *line && (*line)[strspn(*line, " \t")] != '['; line++)
		if (sscanf(*line, " root = %*1[\"']%1023[^\"']", root) == 1)
			return xstrdup(root);
	return xstrdup("/var/lib/containerd");
}

/* Takes ownership of `directory`, which may be NULL. */
static void take(struct engine *engine, char *directory)
{
	_cleanup_free_ char *device = directory ? disk_device(directory) : nullptr;
	_cleanup_free_ char *own = device && engine->root ? disk_device(engine->root) : nullptr;

	free(engine->images);
	engine->images = directory;
	if (!device || streq(device, own))
		free(steal(engine->images));
}

void image_store_guess(struct engine *engine)
{
	_cleanup_free_ char *config = nullptr;
	const bool is_shared = engine->containerd && access(SYSTEM_SOCKET, F_OK) == 0;

	if (is_shared && file_read(SYSTEM_CONFIG, CONFIG_MAX_BYTES, &config, nullptr) < 0)
		config = nullptr;
	take(engine, is_shared ? image_store_of_config(config) : nullptr);
	engine->seeks_images = engine->containerd && engine->root;
	image_store_poll(engine);
}

void image_store_poll(struct engine *engine)
{
	_cleanup_(pairs_free) struct pairs mounts = {};

	if (engine->seeks_images)
		mounts = disk_mounts_below(engine->root);
	for (size_t i = 0; engine->seeks_images && i < mounts.count; i++) {
		char *directory = image_store_of_mount(mounts.items[i].value);

		engine->seeks_images = !directory;
		if (directory)
			take(engine, directory);
	}
}
