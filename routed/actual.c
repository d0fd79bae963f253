/* Actual state (pure): parses HAProxy's reports about its process, servers and map. */
#include "routed/haproxy.h"

#define CLOSE_MAX_BYTES 12000 /* within the smallest buffer of the master */

/* Bits of the admin state in `show servers state` (format version 1). */
#define ADMIN_MAINT 0x01
#define ADMIN_DRAIN 0x08
#define OPERATION_STOPPED "0"

static void free_names(void *names)
{
	strv_free(names);
}

void actual_clear(struct actual *actual)
{
	for (size_t i = 0; i < actual->n_servers; i++) {
		free(actual->servers[i].backend);
		free(actual->servers[i].name);
		free(actual->servers[i].instance);
		free(actual->servers[i].address);
	}
	free(actual->servers);
	free(actual->version);
	free(actual->backends_reply);
	map_clear(&actual->backends, free);
	map_clear(&actual->server_index, NULL);
	map_clear(&actual->backends_of, free_names);
	map_clear(&actual->map, free);
	*actual = (struct actual){ 0 };
}

bool actual_has_backend(const struct actual *actual, const char *name)
{
	return map_get(&actual->backends, name) != NULL;
}

struct actual_server *actual_server(const struct actual *actual, const char *backend,
				    const char *name)
{
	_cleanup_free_ char *key = xasprintf("%s/%s", backend, name);
	uintptr_t at = (uintptr_t)map_get(&actual->server_index, key);

	return at ? &actual->servers[at - 1] : NULL;
}

void actual_add(struct actual *actual, const struct actual_server *server)
{
	_cleanup_free_ char *key = xasprintf("%s/%s", server->backend, server->name);
	char *instance = role_instance(server->name);
	char **backends = map_get(&actual->backends_of, instance);

	strv_push(&backends, xstrdup(server->backend));
	map_put(&actual->backends_of, instance, backends);
	*array_add(actual->servers, actual->n_servers) = *server;
	actual->servers[actual->n_servers - 1].instance = instance;
	map_put(&actual->server_index, key, (void *)(uintptr_t)actual->n_servers);
}

/* Names are later used in commands, so a name must not contain a command separator. */
static bool is_word(const char *s)
{
	for (; *s; s++)
		if ((unsigned char)*s <= ' ' || (unsigned char)*s >= 0x7f || *s == ';')
			return false;
	return true;
}

/* The value of a line `key: value`, or NULL; owned by the caller. */
static char *info_value(char *const *lines, const char *key)
{
	size_t size = strlen(key);

	for (; lines && *lines; lines++)
		if (str_starts(*lines, key) && (*lines)[size] == ':')
			return xstrdup(*lines + size + 1 + strspn(*lines + size + 1, " "));
	return NULL;
}

int actual_read_info(struct actual *actual, const char *reply)
{
	_cleanup_(strv_freep) char **lines = strv_split(reply, "\r\n");
	_cleanup_free_ char *pid = info_value(lines, "Pid");
	_cleanup_free_ char *uptime = info_value(lines, "Uptime_sec");
	_cleanup_free_ char *stopping = info_value(lines, "Stopping");

	if (!pid || int_parse(pid, 1, INT32_MAX, &actual->pid) < 0)
		return -EBADMSG;
	int_parse(uptime, 0, INT64_MAX, &actual->uptime_s);
	actual->stopping = stopping && !streq(stopping, "0");
	free(actual->version);
	actual->version = info_value(lines, "Version");
	return 0;
}

int actual_read_backends(struct actual *actual, const char *reply)
{
	_cleanup_(strv_freep) char **lines = strv_split(reply, "\r\n");

	if (!lines || !str_starts(lines[0], "# name"))
		return -EBADMSG;
	map_clear(&actual->backends, free);
	for (char **line = lines + 1; *line; line++) {
		if (!is_word(*line))
			return -EBADMSG;
		free(map_put(&actual->backends, *line, xstrdup(*line)));
	}
	return 0;
}

/* The hundreds of backends change only with a reload, so most polls keep their set. */
int actual_replace(struct actual *actual, struct actual *next, const char *reply)
{
	if (streq(reply, actual->backends_reply)) {
		next->backends = actual->backends;
		actual->backends = (struct map)MAP_INIT;
	} else if (actual_read_backends(next, reply) < 0) {
		return -EBADMSG;
	}
	next->backends_reply = xstrdup(reply);
	actual_clear(actual);
	*actual = *next;
	*next = (struct actual){ 0 };
	return 0;
}

/* Splits the first `max` words off a line in place, and returns their number. Each poll has two
 * long lines for every server, so the words are not copied. */
static size_t split(char *line, const char *separators, char **words, size_t max)
{
	char *rest = NULL;
	size_t n = 0;

	while (n < max && (words[n] = strtok_r(n ? NULL : line, separators, &rest)))
		n++;
	return n;
}

/* Columns: 1 backend, 3 server, 4 address, 5 operational state, 6 admin state, 9 seconds since the
 * last state change, 18 port. */
int actual_read_servers(struct actual *actual, const char *reply)
{
	_cleanup_(strv_freep) char **lines = strv_split(reply, "\r\n");

	if (!lines || !streq(lines[0], "1"))
		return -EBADMSG;
	for (char **line = lines + 1; *line; line++) {
		char *words[19] = { NULL };
		size_t n = split(*line, " ", words, ARRAY_SIZE(words));
		struct actual_server server = { 0 };
		int64_t admin;

		if ((*line)[0] == '#' || streq(words[1], SUCCESSOR) ||
		    streq(words[1], HAS_PASSTHROUGH) || streq(words[1], FALLBACK_HTTP) ||
		    streq(words[1], FALLBACK_HTTPS))
			continue;
		if (n < ARRAY_SIZE(words) || !is_word(words[1]) || !is_word(words[3]) ||
		    int_parse(words[6], 0, 255, &admin) < 0 ||
		    int_parse(words[9], 0, INT64_MAX, &server.changed_s) < 0 ||
		    int_parse(words[18], 0, 65535, &server.port) < 0)
			return -EBADMSG;
		server.backend = xstrdup(words[1]);
		server.name = xstrdup(words[3]);
		server.address = xstrdup(words[4]);
		server.state = admin & ADMIN_MAINT   ? SERVER_DOWN
			       : admin & ADMIN_DRAIN ? SERVER_DRAIN
						     : SERVER_READY;
		server.failing = server.state == SERVER_READY && streq(words[5], OPERATION_STOPPED);
		actual_add(actual, &server);
	}
	return 0;
}

/* Adds the session counts to the known servers. If `make` is set, unknown servers are created.
 *
 * The columns of `show stat` are pxname, svname, qcur, qmax, scur, … `scur` counts a session as
 * soon as it is assigned to the server, whereas `show servers conn` misses some sessions of
 * statically configured servers. */
static int read_stats(struct actual *actual, const char *reply, bool make)
{
	_cleanup_(strv_freep) char **lines = strv_split(reply, "\r\n");

	for (char **line = lines; line && *line; line++) {
		struct actual_server *server;
		int64_t sessions;
		char *words[5];

		if ((*line)[0] == '#')
			continue;
		if (split(*line, ",", words, ARRAY_SIZE(words)) < ARRAY_SIZE(words) ||
		    int_parse(words[4], 0, INT32_MAX, &sessions) < 0)
			return -EBADMSG;
		server = actual_server(actual, words[0], words[1]);
		if (server)
			server->connections += sessions;
		else if (make)
			actual_add(actual, &(struct actual_server){ .backend = xstrdup(words[0]),
								    .name = xstrdup(words[1]),
								    .connections = sessions });
	}
	return 0;
}

int actual_read_connections(struct actual *actual, const char *reply)
{
	return str_starts(reply, "# pxname,svname,qcur,qmax,scur,")
		       ? read_stats(actual, reply, false)
		       : -EBADMSG;
}

int actual_read_older(struct actual *older, const char *reply)
{
	return read_stats(older, reply, true);
}

static void add_command(struct strbuf *command, int64_t pid, const char *text)
{
	strbuf_printf(command, "%s@!%lld %s", command->size ? ";" : "", (long long)pid, text);
}

/* Old processes are listed as `PID worker …` after the line `# old workers`. */
static char *worker_command(const char *reply, bool only_old, const char *const *texts)
{
	_cleanup_(strv_freep) char **lines = strv_split(reply, "\r\n");
	struct strbuf command = STRBUF_INIT;
	bool old = false;

	for (char **line = lines; line && *line; line++) {
		_cleanup_(strv_freep) char **words = strv_split(*line, " \t");
		int64_t pid;

		if ((*line)[0] == '#')
			old = str_starts(*line, "# old workers");
		else if ((old || !only_old) && strv_count(words) > 1 && streq(words[1], "worker") &&
			 int_parse(words[0], 1, INT32_MAX, &pid) == 0)
			for (const char *const *text = texts; *text; text++)
				add_command(&command, pid, *text);
	}
	return command.size ? strbuf_steal(&command) : NULL;
}

char *actual_older_command(const char *reply)
{
	return worker_command(reply, true, (const char *[]){ "show stat -1 4 -1", NULL });
}

char *actual_sessions_command(const char *reply)
{
	return worker_command(reply, false, (const char *[]){ "show sess all", NULL });
}

char *actual_fallback_command(const char *reply)
{
	static const char table[] = "show table " FALLBACK_HTTPS " data.conn_cur gt 0";

	return worker_command(reply, false,
			      (const char *[]){ "show info", table, "show sess", NULL });
}

/* Each process sends `Pid: N`, the lines `0x…: key=CLIENT/HOST …` of its table, and the lines
 * `0x…: proto=… src=CLIENT fe=… be=…` of its sessions. */
char *actual_close_command(const char *reply, const struct table *table)
{
	_cleanup_(map_clear_borrowed) struct map clients = MAP_INIT;
	_cleanup_(strv_freep) char **lines = strv_split(reply, "\r\n");
	struct strbuf command = STRBUF_INIT;
	int64_t pid = 0;

	for (char **line = lines; line && *line && command.size < CLOSE_MAX_BYTES; line++) {
		char *words[5] = { NULL }, *slash = NULL;
		const size_t n = split(*line, " ", words, ARRAY_SIZE(words));

		if (n == 2 && streq(words[0], "Pid:") &&
		    int_parse(words[1], 1, INT32_MAX, &pid) == 0)
			map_clear_borrowed(&clients);
		if (n < ARRAY_SIZE(words) || !str_starts(words[0], "0x"))
			continue;
		if (str_starts(words[1], "key=") && (slash = strchr(words[1], '/'))) {
			*slash = '\0';
			if (options_know_host(table, slash + 1))
				map_put(&clients, words[1] + strlen("key="), *line);
		} else if (streq(words[4], "be=" FALLBACK_HTTPS) && str_starts(words[2], "src=") &&
			   map_get(&clients, words[2] + strlen("src="))) {
			_cleanup_free_ char *text = xasprintf(
				"shutdown session %.*s", (int)strcspn(words[0], ":"), words[0]);

			add_command(&command, pid, text);
		}
	}
	return command.size ? strbuf_steal(&command) : NULL;
}

static bool shows_stream(const char *line, bool is_grpc)
{
	if (str_starts(line, "task="))
		return strstr(line, " nice=" STREAM_NICE " ");
	return str_starts(line, "txn=") &&
	       (strstr(line, " status=101 ") || (is_grpc && strstr(line, " req.st=MSG_DATA ")));
}

/* Each session has the lines `server=NAME …`, `task=… nice=N …` and, for HTTP, `txn=… status=N
 * req.st=STATE …`. A gRPC call without a response is a stream only if its client has not finished
 * sending. */
int64_t actual_count_streams(const char *reply, char *const *instances)
{
	_cleanup_free_ char *text = xstrdup(reply);
	int64_t sessions = 0, streams = 0;
	bool undecided = false, is_grpc = false;
	char *rest = NULL;

	for (char *line = strtok_r(text, "\n", &rest); line; line = strtok_r(NULL, "\n", &rest)) {
		line += strspn(line, " ");
		if (str_starts(line, "server=")) {
			_cleanup_free_ char *instance = NULL;

			line[strcspn(line, " ")] = '\0';
			instance = role_instance(line + strlen("server="));
			undecided = strv_contains(instances, instance);
			sessions += undecided;
		}
		if (str_starts(line, "task="))
			is_grpc = strstr(line, " nice=" GRPC_NICE " ");
		if (shows_stream(line, is_grpc)) {
			streams += undecided;
			undecided = false;
		}
	}
	return streams == sessions ? streams : -EBUSY;
}

/* Each line is `0x55… KEY VALUE`. If a key is repeated, HAProxy uses the first occurrence. */
int actual_read_map(struct actual *actual, const char *reply)
{
	_cleanup_(strv_freep) char **lines = strv_split(reply, "\r\n");

	if (str_starts(reply, "Unknown map"))
		return -EBADMSG;
	map_clear(&actual->map, free);
	for (char **line = lines; line && *line; line++) {
		_cleanup_(strv_freep) char **words = strv_split(*line, " ");

		if (strv_count(words) != 3 || !is_word(words[1]) || !is_word(words[2]))
			return -EBADMSG;
		if (!map_get(&actual->map, words[1]))
			map_put(&actual->map, words[1], xstrdup(words[2]));
	}
	return 0;
}
