/* Tests which host paths of a takeover are named as shared, and with which commands. */
#include "tests/lib/takeover-rows.h"

#define FILES(list) ",'config_files':'" list "'"
#define KNOWN FILES("/srv/s/compose.yaml")

static const struct row {
	const char *name;
	const char *source, *more; /* of the original's mount at /d */
	const char *bind;	   /* of the successor */
	const char *expected;	   /* part of the lines; NULL: there are none */
} rows[] = {
	{ "a shared directory is named", "/srv/db", KNOWN, "/srv/db",
	  "container db-1 and its successor share /srv/db," },
	{ "with the commands", "/srv/db", KNOWN, "/srv/db",
	  "can start it:\n  docker rm db-1\n  mv /srv/s/compose.yaml "
	  "/srv/s/taken-over.compose.yaml" },
	{ "also a directory above", "/srv", KNOWN, "/srv/db", "share /srv," },
	{ "or below", "/srv/db/a", KNOWN, "/srv/db", "share /srv/db/a," },
	{ "another directory is not", "/srv/db2", KNOWN, "/srv/db", NULL },
	{ "nor a volume", "shop_db", KNOWN, "/srv/db", NULL },
	{ "nor a read-only mount", "/srv/db", KNOWN ",'read_only':['/d']", "/srv/db", NULL },
	{ "nor the time zone", "/etc/localtime", KNOWN, "/etc/localtime", NULL },
	{ "every file is renamed", "/srv/db", FILES("/a/1.yaml,/a/2.yaml"), "/srv/db",
	  "/a/taken-over.1.yaml\n  mv /a/2.yaml" },
	{ "a space is quoted", "/srv/db", FILES("/a b/c.yaml"), "/srv/db",
	  "mv '/a b/c.yaml' '/a b/taken-over.c.yaml'" },
	{ "a comma may be part of a path", "/srv/db", FILES("/a,b/c.yaml,/a,b/d,e.yml"), "/srv/db",
	  "mv /a,b/c.yaml /a,b/taken-over.c.yaml\n  mv /a,b/d,e.yml /a,b/taken-over.d,e.yml" },
	{ "a list that may be one path gets no command", "/srv/db", FILES("/a,/b/c.yaml"),
	  "/srv/db", "remove the project's Compose files and run" },
	{ "a relative file gets no command", "/srv/db", FILES("c.yaml"), "/srv/db",
	  "remove the project's Compose files and run" },
	{ "nor an unknown one", "/srv/db", "", "/srv/db",
	  "remove the project's Compose files and run" },
};

static void try_row(const struct row *row)
{
	_cleanup_free_ char *project = xasprintf(
		"{'machine':'m1','containers':[{'id':'c','name':'db-1','service':'db','image':'i',"
		"'digest':'d','mounts':{'/d':'%s'}%s}]}",
		row->source, row->more);
	_cleanup_free_ char *services = xasprintf("{'namespace':'shop','services':{'db':{'image':'"
						  "i','mounts':[{'bind':'%s','target':'/d'}]}}}",
						  row->bind);
	_cleanup_(takeover_freep) struct takeover *found = decode(&takeover_schema, project);
	_cleanup_(manifest_freep) struct manifest *manifest = decode(&manifest_schema, services);
	_cleanup_(strv_freep) char **lines = shared_paths_lines(found, manifest);
	_cleanup_free_ char *text = strv_join(lines, "\n");

	if (!ok(row->expected ? strstr(text, row->expected) != NULL : !lines, "%s", row->name))
		tap_show("lines", text);
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		try_row(&rows[i]);
	return tap_done();
}
