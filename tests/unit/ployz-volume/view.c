/* Tests which mounts of a container count as changed since its start. */
#include "ployz-volume/view.h"

#include "tests/tap.h"

/* A mount is `ID PARENT DEVICE ROOT POINT`. */
#define HOST "2 1 8:1 / /\n"
#define TOP "10 9 0:50 / /\n"
#define DATA TOP "11 10 8:1 /srv/v /d\n"
#define MEDIA "12 11 8:2 / /d/media\n"
#define HOST_MEDIA "3 2 8:2 / /srv/v/media\n"

static const struct row {
	const char *name, *container, *host;
	const char *changed;
	const char *mounts; /* TARGET=SOURCE; NULL: /d=/srv/v */
} rows[] = {
	{ "an unchanged directory", DATA, HOST, "", nullptr },
	{ "on its own disk", TOP "11 10 8:2 / /d\n", HOST "3 2 8:2 / /srv/v\n", "", nullptr },
	{ "on a disk above it", TOP "11 10 8:2 /v /d\n", HOST "3 2 8:2 / /srv\n", "", nullptr },
	{ "in a subvolume", TOP "11 10 0:7 /@/srv/v /d\n", "2 1 0:7 /@ /\n", "", nullptr },
	{ "the root may be listed last", TOP "11 10 8:2 /v /d\n", "3 2 8:2 / /srv\n" HOST, "",
	  nullptr },
	{ "or be its own parent", DATA, "1 1 8:1 / /\n", "", nullptr },
	{ "a similar name is another path", DATA, HOST "3 2 8:2 / /srv/vv\n4 2 8:3 / /sr\n", "",
	  nullptr },
	{ "names are decoded", TOP "11 10 8:1 /a\\134b /d\n", HOST, "", "/d=/a\\b" },
	{ "both have a disk below it", DATA MEDIA, HOST HOST_MEDIA, "", nullptr },
	{ "the host has unmounted that disk", DATA MEDIA, HOST, "/d", nullptr },
	{ "or has replaced it", DATA MEDIA, HOST "3 2 8:3 / /srv/v/media\n", "/d", nullptr },
	{ "or has mounted it later", DATA, HOST HOST_MEDIA, "/d", nullptr },
	{ "the source's disk is unmounted", TOP "11 10 8:2 / /d\n", HOST, "/d", nullptr },
	{ "a disk is mounted over the source", DATA, HOST "3 2 8:2 / /srv/v\n", "/d", nullptr },
	{ "or over its disk", TOP "11 10 8:2 / /d\n", HOST "3 2 8:2 / /srv/v\n4 3 8:3 / /srv/v\n",
	  "/d", nullptr },
	{ "or over a directory above that", TOP "11 10 8:2 / /d\n",
	  HOST "3 2 8:2 / /srv/v\n4 2 8:3 / /srv\n", "/d", nullptr },
	{ "in any order", TOP "11 10 8:2 / /d\n", HOST "4 2 8:3 / /srv\n3 2 8:2 / /srv/v\n", "/d",
	  nullptr },
	{ "the directory was renamed", TOP "11 10 8:1 /srv/old /d\n", HOST, "/d", nullptr },
	{ "or deleted", TOP "11 10 8:1 /srv/v//deleted /d\n", HOST, "/d", nullptr },
	{ "a mount of the container is judged by itself", DATA MEDIA, HOST, "/d/media",
	  "/d=/srv/v /d/media=/m" },
	{ "and a tmpfs not at all", DATA MEDIA, HOST, "", "/d=/srv/v /d/media=" },
	{ "a mount above it covers nothing", TOP "11 10 8:1 /o /x\n12 11 8:2 / /x/d\n", HOST,
	  "/x/d", "/x=/o /x/d=/srv/v" },
	{ "the engine's files do not count",
	  TOP "11 10 8:1 /srv/v /etc\n12 11 8:1 /c/hosts /etc/hosts\n", HOST, "", "/etc=/srv/v" },
	{ "a target may have a symbolic link", DATA, HOST, "", "/link=/srv/v" },
	{ "which hides no change", DATA MEDIA, HOST, "/link", "/link=/srv/v" },
	{ "also not of the source", DATA, HOST "3 2 8:2 / /srv/v\n", "/link", "/link=/srv/v" },
	{ "a right mount elsewhere does not excuse the target",
	  TOP "11 10 8:1 /srv/v /e\n12 10 8:2 / /d\n", HOST, "/d", nullptr },
	{ "empty tables prove nothing", "", "", "/d", nullptr },
	{ "nor do damaged ones", "11 10 8:1 /srv/v\n", HOST, "/d", nullptr },
};

int main(void)
{
	for (const struct row *row = rows; row < rows + ARRAY_SIZE(rows); row++) {
		_cleanup_(strv_freep) char **words = strv_split(row->mounts ?: "/d=/srv/v", " ");
		_cleanup_(strv_freep) char **changed = nullptr;
		_cleanup_(pairs_free) struct pairs mounts = {};
		_cleanup_free_ char *got = nullptr;

		for (char **word = words; *word; word++) {
			_cleanup_(strv_freep) char **parts = strv_split(*word, "=");

			pairs_add(&mounts, parts[0], parts[1] ?: "");
		}
		changed = view_changed(row->container, row->host, &mounts);
		got = strv_join(changed, " ");
		is(got, row->changed, row->name);
	}
	return tap_done();
}
