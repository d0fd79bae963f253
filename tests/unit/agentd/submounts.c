/* Tests which mounts below a source refuse its takeover, and with which step. */
#include "agentd/transfer/transfer.h"

#include "lib/model/namespace/takeover.h"
#include "tests/tap.h"

#define ADD(line, service) "add \"/srv/v/" line "\" to the volumes of service " service ","

static const struct row {
	const char *name;
	const char *below;    /* the mount points in volume v, whose directory is /srv/v */
	const char *db, *web; /* the mounts of each container, as TARGET=SOURCE[=ro] */
	const char *step;     /* its beginning; NULL: nothing is refused */
} rows[] = {
	{ "a source without mounts is copied", "", "/d=v", "", nullptr },
	{ "a mount below it is refused", "media", "/d=v", "", ADD("media:/d/media", "db") },
	{ "at any depth", "a/b", "/d=v", "", ADD("a/b:/d/a/b", "db") },
	{ "the new mount stays read-only", "a", "/d=v=ro", "", ADD("a:/d/a:ro", "db") },
	{ "a container may mount that path itself", "a", "/d=v /d/a=/srv/v/a", "", nullptr },
	{ "or a directory between the two", "a/b", "/d=v /d/a=other", "", nullptr },
	{ "a mount above the source does not help", "a", "/x=o /x/d=v", "", ADD("a:/x/d/a", "db") },
	{ "nor one inside the disk", "a", "/d=v /d/a/b=o", "", ADD("a:/d/a", "db") },
	{ "nor one with a similar name", "ab", "/d=v /d/a=o", "", ADD("ab:/d/ab", "db") },
	{ "each disk needs its mount", "a b", "/d=v /d/a=o", "", ADD("b:/d/b", "db") },
	{ "in each container", "a", "/d=v /d/a=o", "/w=v", ADD("a:/w/a", "web") },
	{ "that has the source", "a", "/d=v /d/a=o", "/w=o", nullptr },
	{ "without a container, nothing can mount it", "a", "/d=o", "", "unmount it" },
};

static void add_original(struct takeover *project, const char *service, const char *mounts)
{
	_cleanup_(strv_freep) char **words = strv_split(mounts, " ");
	struct original *original = array_add(project->containers, project->n_containers);

	*original = (struct original){ .service = xstrdup(service) };
	for (char **word = words; word && *word; word++) {
		_cleanup_(strv_freep) char **parts = strv_split(*word, "=");

		pairs_add(&original->mounts, parts[0], parts[1]);
		if (parts[2])
			strv_push(&original->read_only, xstrdup(parts[0]));
	}
}

int main(void)
{
	for (const struct row *row = rows; row < rows + ARRAY_SIZE(rows); row++) {
		_cleanup_(takeover_freep) struct takeover *project = codec_new(&takeover_schema);
		_cleanup_(strv_freep) char **below = strv_split(row->below, " ");
		_cleanup_(failure_clear) struct failure why = FAILURE_INIT;
		const struct source source = { .name = "v", .stopping = project };
		int r = 0;

		add_original(project, "db", row->db);
		add_original(project, "web", row->web);
		r = submounts_check(&source, "/srv/v", below, &why);
		if (!ok(row->step ? r < 0 && str_starts(why.hint, row->step) : r == 0, "%s",
			row->name))
			tap_show("step", why.hint);
	}
	return tap_done();
}
