/* One-off rules (pure decision): recognises a database, and a command that starts the program of a
 * service. */
#include "agentd/attach/one-off-rules.h"

#include "lib/base/str.h"
#include "lib/model/rules/mounts.h"

static constexpr char SERVERS[] =
	"postgres postmaster pg_ctl pg_ctlcluster mysqld mysqld_safe mariadbd mariadbd-safe mongod "
	"redis-server valkey-server influxd rabbitmq-server etcd clickhouse-server cockroach "
	"sqlservr";
static constexpr char IMAGES[] =
	"postgres postgresql postgis pgvector timescaledb mysql mariadb mongo mongodb couchdb "
	"influxdb rabbitmq redis valkey etcd clickhouse-server elasticsearch opensearch cassandra "
	"neo4j";
/* A later word names the program. */
static constexpr char LAUNCHERS[] =
	"sh ash bash dash busybox env exec run nohup nice timeout tini dumb-init gosu su-exec do "
	"then "
	"python node ruby php perl java dotnet bundle npm npx yarn pnpm uv poetry";
/* A service that ends with one of these has no program that could be recognised. */
static constexpr char NO_SERVERS[] = "sleep tail cat echo true done fi esac";

static bool is_listed(const char *list, const char *name)
{
	_cleanup_(strv_freep) char **names = strv_split(list, " ");

	return strv_contains(names, name);
}

/* Adds the program that the words start, or that of each command of their script. */
static void add_programs(char *const *words, char ***programs)
{
	for (; words && *words; words++) {
		const char *name = basename(*words);
		_cleanup_free_ char *unversioned = xstrndup(name, strcspn(name, "0123456789"));

		if (strpbrk(*words, " \t\n;&|")) {
			_cleanup_(strv_freep) char **commands = strv_split(*words, "\n;&|");

			for (char **command = commands; command && *command; command++) {
				_cleanup_(strv_freep) char **parts =
					strv_split(*command, " \t\"'()");

				add_programs(parts, programs);
			}
			return;
		}
		if (words[1] && is_listed("gosu su-exec", name)) {
			words++; /* the user */
		} else if (*unversioned && **words != '-' && !strchr(*words, '=') &&
			   !is_listed(LAUNCHERS, unversioned) && !streq(name, "wait")) {
			strv_push(programs, xstrdup(name));
			return;
		}
	}
}

/* The earlier commands of a script only prepare the start. */
static void add_server(char *const *words, char ***servers)
{
	_cleanup_(strv_freep) char **programs = nullptr;

	add_programs(words, &programs);
	if (programs && !is_listed(NO_SERVERS, programs[strv_count(programs) - 1]))
		strv_push(servers, xstrdup(programs[strv_count(programs) - 1]));
}

/* A job or a finishing service uses the image of a database as its client. */
static bool is_database(const struct one_off_writer *writer, char *const *servers)
{
	const struct service *service = writer->service;
	const char *image = basename(service->image ?: "");
	_cleanup_free_ char *name = xstrndup(image, strcspn(image, ":@"));

	for (; servers && *servers; servers++)
		if (is_listed(SERVERS, *servers))
			return true;
	return !service->schedule && !service->once &&
	       (is_listed(IMAGES, name) ||
		mount_path_is_within(writer->mount->target, "/var/lib/postgresql") ||
		mount_path_is_within(writer->mount->target, "/var/lib/mysql"));
}

/* A host path elsewhere is usually for dumps or settings. */
static bool holds_database(const struct mount *mount)
{
	return mount->volume || mount_path_is_within(mount->target, "/var/lib") ||
	       mount_path_is_within(mount->target, "/data") ||
	       mount_path_is_within(mount->target, "/bitnami");
}

static bool has_database_mount(const struct service *service)
{
	for (size_t i = 0; i < service->n_mounts; i++)
		if (!service->mounts[i].tmpfs && holds_database(&service->mounts[i]))
			return true;
	return false;
}

enum one_off_access one_off_rules_access(const struct attach_command *request,
					 const struct one_off_writer *writer)
{
	_cleanup_(strv_freep) char **servers = nullptr, **programs = nullptr;
	_cleanup_free_ char *line = strv_join(request->command, " ");
	_cleanup_free_ char *own_line = strv_join(writer->command, " ");
	const bool holds = holds_database(writer->mount);
	bool database = false;

	add_server(writer->entrypoint, &servers);
	add_server(writer->command, &servers);
	/* Without a usual place, any host path may have the files. It then stays writable. */
	database = is_database(writer, servers) && (holds || !has_database_mount(writer->service));
	if (!database && !writer->exclusive)
		return ONE_OFF_WRITES;
	if ((writer->own && request->with_entrypoint) || streq(line, own_line))
		return ONE_OFF_REFUSED;
	add_programs(request->command, &programs);
	for (char **program = programs; program && *program; program++)
		if (strv_contains(servers, *program) || (database && is_listed(SERVERS, *program)))
			return ONE_OFF_REFUSED;
	return database && holds && request->volumes == ATTACH_VOLUMES_GUARDED ? ONE_OFF_READS
									       : ONE_OFF_WRITES;
}
