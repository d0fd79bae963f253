/* Tests what the command of `ployzctl run` may do with data while an instance writes to it. */
#include "agentd/attach/one-off-rules.h"

#include "tests/lib/words.h"

/* The inputs are the options, the instance's command and the operator's, with `,` between words. */
static void decide(const struct words *options, const char *const *input, struct strbuf *result)
{
	static const char *const names[] = { [ONE_OFF_WRITES] = "writes",
					     [ONE_OFF_READS] = "reads",
					     [ONE_OFF_REFUSED] = "refused" };
	_cleanup_(strv_freep) char **entrypoint = strv_split(word(options, "entrypoint"), ",");
	_cleanup_(strv_freep) char **own = strv_split(input[1], ",");
	_cleanup_(strv_freep) char **command = strv_split(input[2], ",");
	struct job_schedule schedule = {};
	struct mount volume = { .volume = (char *)"rows", .target = (char *)"/rows" };
	const struct service service = { .image = word(options, "image"),
					 .mounts = &volume,
					 .n_mounts = word(options, "has-volume") != nullptr,
					 .once = word(options, "once"),
					 .schedule = word(options, "job") ? &schedule : nullptr };
	const struct mount mount = { .volume = word(options, "bind") ? nullptr : (char *)"data",
				     .bind = word(options, "bind"),
				     .target = word(options, "target") ?: (char *)"/srv" };
	const struct one_off_writer writer = { &service,
					       entrypoint,
					       own,
					       &mount,
					       mount.volume && !word(options, "colocated"),
					       !word(options, "other") };
	const struct attach_command request = {
		.command = command,
		.with_entrypoint = word(options, "with-entrypoint"),
		.volumes = word(options, "write")  ? ATTACH_VOLUMES_WRITABLE
			   : word(options, "none") ? ATTACH_VOLUMES_NONE
						   : ATTACH_VOLUMES_GUARDED,
	};

	put(result, names[one_off_rules_access(&request, &writer)]);
}

static const struct row programs[] = {
	{ "another program writes", { "", "/bin/httpd,-f", "import,file" }, "writes" },
	{ "also from a shell", { "", "/bin/httpd,-f", "sh,-c,echo httpd >>/srv/log" }, "writes" },
	{ "the service's program is refused", { "", "/bin/httpd,-f", "httpd,-p,81" }, "refused" },
	{ "  with --write-volumes too", { "write", "httpd", "httpd" }, "refused" },
	{ "  not on a volume for several writers", { "colocated", "httpd", "httpd" }, "writes" },
	{ "  not on a host path", { "bind=/x target=/data", "httpd", "httpd" }, "writes" },
	{ "  anywhere in a script",
	  { "", "httpd", "sh,-c,cd /; A=1 exec 'httpd' & ls" },
	  "refused" },
	{ "  behind launchers", { "", "httpd", "timeout,5,gosu,www,env,-i,httpd" }, "refused" },
	{ "a user is no program", { "", "app", "gosu,app,import" }, "writes" },
	{ "  also as the last word", { "", "app", "gosu,app" }, "writes" },
	{ "the entry point is refused", { "with-entrypoint", "httpd", "ls" }, "refused" },
	{ "  also by its name", { "entrypoint=tini,--,/enter", "httpd", "/enter,ls" }, "refused" },
	{ "  and the program behind it", { "entrypoint=/enter", "httpd", "httpd,-v" }, "refused" },
	{ "  not that of another service", { "with-entrypoint other", "httpd", "ls" }, "writes" },
	{ "an interpreter may run another script",
	  { "", "python3.13,a.py", "python3,b.py" },
	  "writes" },
	{ "  or none", { "", "node,server.js", "node" }, "writes" },
	{ "  but not the service's", { "", "python3,-u,/a.py", "python,a.py" }, "refused" },
	{ "a script's server is its last program",
	  { "", "sh,-c,mkdir x; app 2>&1 & wait", "app" },
	  "refused" },
	{ "  and no earlier one", { "", "sh,-c,mkdir x && app", "sh,-c,mkdir y" }, "writes" },
	{ "sleep is no server", { "", "sleep,9000", "sleep,1" }, "writes" },
	{ "nor is a loop",
	  { "", "sh,-c,while :; do a; done", "sh,-c,for i; do b; done" },
	  "writes" },
	{ "  but its own line is refused",
	  { "", "sh,-c,for i; do a; done", "sh,-c,for i; do a; done" },
	  "refused" },
};

static const struct row databases[] = {
	{ "a database is known by its server", { "", "/bin/postgres,-D,x", "psql" }, "reads" },
	{ "  by its image", { "image=r:5000/x/mariadb:11", "--verbose", "mariadb" }, "reads" },
	{ "  by PostgreSQL's directory",
	  { "target=/var/lib/postgresql/data", "start", "ls" },
	  "reads" },
	{ "  by MySQL's", { "target=/var/lib/mysql", "start", "ls" }, "reads" },
	{ "  in any mode of the volume", { "colocated other", "redis-server", "ls" }, "reads" },
	{ "a job is its client", { "image=postgres job", "pg_dump", "ls" }, "writes" },
	{ "so is a service that finishes", { "image=postgres once", "psql", "ls" }, "writes" },
	{ "an option allows writes", { "write", "postgres", "ls" }, "writes" },
	{ "but no server", { "write colocated image=postgres", "start", "postgres" }, "refused" },
	{ "nor its starter", { "write", "postgres", "pg_ctl,start" }, "refused" },
	{ "a host path with its files", { "bind=/x target=/var/lib/x", "mongod", "ls" }, "reads" },
	{ "  at /data", { "bind=/x target=/data/db", "mongod", "ls" }, "reads" },
	{ "  at /bitnami", { "bind=/x target=/bitnami/x", "mongod", "ls" }, "reads" },
	{ "  stays as it is without volumes",
	  { "none bind=/x target=/data", "mongod", "ls" },
	  "writes" },
	{ "  and gets no second server",
	  { "none bind=/x target=/data", "mongod", "mongod" },
	  "refused" },
	{ "another host path is writable", { "bind=/x target=/dumps", "mongod", "ls" }, "writes" },
	{ "  but gets no second server",
	  { "bind=/x target=/pgdata", "postgres", "postgres" },
	  "refused" },
	{ "  nor the entry point",
	  { "with-entrypoint bind=/x target=/var/opt/mssql", "sqlservr", "ls" },
	  "refused" },
	{ "  unless the database has a volume",
	  { "none with-entrypoint has-volume bind=/x target=/dumps", "mongod", "mongodump" },
	  "writes" },
};

int main(void)
{
	ROWS_CHECK(programs, decide);
	ROWS_CHECK(databases, decide);
	return tap_done();
}
