/* Tests how agentd finds the directory in which containerd keeps the images. */
#include "agentd/engine/image-store.h"

#include "tests/tap.h"

#define SNAPSHOTS "/io.containerd.snapshotter.v1.overlayfs/snapshots"

static const struct {
	const char *name;
	char *(*find)(const char *text);
	const char *text, *directory;
} rows[] = {
	{ "a container's mount shows the directory", image_store_of_mount,
	  "rw,lowerdir=2/fs:1/fs,upperdir=/srv/c d" SNAPSHOTS "/3/fs,workdir=/srv/c d" SNAPSHOTS,
	  "/srv/c d" },
	{ "not one of Docker's own store", image_store_of_mount,
	  "rw,upperdir=/var/lib/docker/overlay2/a/diff", nullptr },
	{ "nor another file system", image_store_of_mount, "rw,size=64k", nullptr },
	{ "without a configuration, it is the default", image_store_of_config, nullptr,
	  "/var/lib/containerd" },
	{ "also with a comment", image_store_of_config, "#root = \"/a\"\n", "/var/lib/containerd" },
	{ "or with the root of a plugin", image_store_of_config, "[plugins.a]\n  root = \"/a\"\n",
	  "/var/lib/containerd" },
	{ "the configuration can name it", image_store_of_config,
	  "version = 2\nroot = \"/data/c\" # moved\n", "/data/c" },
	{ "in either quotes", image_store_of_config, "root='/data/c'", "/data/c" },
};

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *directory = rows[i].find(rows[i].text);

		is(directory, rows[i].directory, rows[i].name);
	}
	return tap_done();
}
