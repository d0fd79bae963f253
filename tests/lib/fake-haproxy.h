/* A fake HAProxy and its master in the test's process, which replace routed/haproxy.c. It loads
 * routed's files, executes routed's commands and reports its state. Include it once in a test,
 * after tests/unit/fuzz/fake/loop.h. */
#ifndef PLOYZ_TESTS_LIB_FAKE_HAPROXY_H
#define PLOYZ_TESTS_LIB_FAKE_HAPROXY_H

#include "routed/routed.h"
#include "tests/unit/fuzz/fake/loop.h"

#define MASTER "run/haproxy-master.sock"
#include "tests/lib/fake-sessions.h"

struct fake_server {
	char *backend, *name, *address;
	int64_t port;
	const char *state; /* ready, drain, maint */
	int64_t connections;
	uint64_t changed_usec;
};
struct fake_process {
	int64_t pid;
	uint64_t started_usec;
	bool stopping;
	char **backends;
	struct fake_server *servers;
	size_t n_servers;
	char **routes; /* map entries, `KEY VALUE`; the first with a key applies */
};

/* The effect of a reload: the new process takes over at once or when the test requests it, the
 * master rejects the configuration, or nothing happens. */
enum fake_reload { RELOAD_WORKS, RELOAD_WAITS, RELOAD_REFUSED };

static struct {
	struct fake_process process, older; /* older: the process that a reload replaced */
	int64_t last_pid;
	int error;	  /* error of each session; 0: none */
	int master_error; /* error of each session with the master */
	enum fake_reload reload;
	bool held;	     /* sessions wait */
	const char *refuse;  /* commands that contain this are refused; or NULL */
	const char *foreign; /* a command that gets the reply of a foreign HAProxy; or NULL */
	struct strbuf asked; /* commands that change something */
	int64_t reads;	     /* of the state of all servers */
} haproxy;

static void fake_process_clear(struct fake_process *process)
{
	for (size_t i = 0; i < process->n_servers; i++) {
		free(process->servers[i].backend);
		free(process->servers[i].name);
		free(process->servers[i].address);
	}
	free(process->servers);
	strv_free(process->backends);
	strv_free(process->routes);
	*process = (struct fake_process){ 0 };
}

static struct fake_server *fake_server_add(struct fake_process *process, const char *backend,
					   const char *name, const char *address)
{
	const char *colon = strrchr(address, ':');
	struct fake_server *server = array_add(process->servers, process->n_servers);

	*server = (struct fake_server){
		xstrdup(backend), xstrdup(name), xstrndup(address, (size_t)(colon - address)),
		atoi(colon + 1),  "ready",	 0,
		fake_now
	};
	return server;
}

/* Finds the server `BACKEND/NAME`; returns NULL if it does not exist. */
static struct fake_server *fake_server_find(struct fake_process *process, const char *place)
{
	for (size_t i = 0; i < process->n_servers; i++) {
		_cleanup_free_ char *own =
			xasprintf("%s/%s", process->servers[i].backend, process->servers[i].name);

		if (streq(own, place))
			return &process->servers[i];
	}
	return NULL;
}

static void fake_server_remove(struct fake_process *process, struct fake_server *server)
{
	free(server->backend);
	free(server->name);
	free(server->address);
	*server = process->servers[--process->n_servers];
}

/* A process starts from the files in `run`. */
static void haproxy_start(void)
{
	_cleanup_free_ char *config = NULL, *map = NULL, *backend = NULL;
	_cleanup_(strv_freep) char **lines = NULL, **routes = NULL;
	struct fake_process *process = &haproxy.process;

	if (file_read("run/haproxy.cfg", 1 << 24, &config, NULL) < 0 ||
	    file_read("run/haproxy-routes.map", 1 << 24, &map, NULL) < 0)
		abort();
	fake_process_clear(process);
	process->pid = ++haproxy.last_pid;
	process->started_usec = fake_now;
	lines = strv_split(config, "\n");
	for (char **line = lines; line && *line; line++) {
		_cleanup_(strv_freep) char **words = strv_split(*line, " \t");

		if (streq(words[0], "backend")) {
			free(backend);
			backend = xstrdup(words[1]);
			strv_push(&process->backends, xstrdup(backend));
		} else if (streq(words[0], "server") && !streq(backend, SUCCESSOR)) {
			fake_server_add(process, backend, words[1], words[2]);
		}
	}
	routes = strv_split(map, "\n");
	for (char **line = routes; line && *line; line++)
		if ((*line)[0] != '#')
			strv_push(&process->routes, xstrdup(*line));
}

/* The process that is replaced keeps its connections. */
static void haproxy_replace(void)
{
	fake_process_clear(&haproxy.older);
	haproxy.older = haproxy.process;
	haproxy.process = (struct fake_process){ 0 };
	haproxy_start();
}

/* --- replies */

/* `backend` is a name, or -1 for all. */
static char *fake_stats(const struct fake_process *process, const char *backend)
{
	struct strbuf out = STRBUF_INIT;

	strbuf_puts(&out, "# pxname,svname,qcur,qmax,scur,smax\n");
	for (size_t i = 0; i < process->n_servers; i++)
		if (streq(backend, "-1") || streq(backend, process->servers[i].backend))
			strbuf_printf(&out, "%s,%s,0,0,%lld,9\n", process->servers[i].backend,
				      process->servers[i].name,
				      (long long)process->servers[i].connections);
	return strbuf_steal(&out);
}

static char *fake_servers(const struct fake_process *process)
{
	struct strbuf out = STRBUF_INIT;

	strbuf_puts(&out, "1\n# be_id be_name srv_id srv_name srv_addr\n");
	for (size_t i = 0; i < process->n_servers; i++) {
		const struct fake_server *server = &process->servers[i];

		strbuf_printf(&out, "3 %s 1 %s %s 2 %d 1 1 %llu 6 3 7 6 0 0 0 - %lld - 0 0 - - 0\n",
			      server->backend, server->name, server->address,
			      *server->state == 'm'   ? 1
			      : *server->state == 'd' ? 8
						      : 0,
			      (unsigned long long)((fake_now - server->changed_usec) / 1000000),
			      (long long)server->port);
	}
	return strbuf_steal(&out);
}

static char *fake_show(const struct fake_process *process, const char *what)
{
	struct strbuf out = STRBUF_INIT;

	if (str_starts(what, "info"))
		return xasprintf("Version: 2.6.12\nPid: %lld\nUptime_sec: %llu\nStopping: %d\n",
				 (long long)process->pid,
				 (unsigned long long)((fake_now - process->started_usec) / 1000000),
				 process->stopping);
	if (str_starts(what, "stat ")) {
		_cleanup_(strv_freep) char **words = strv_split(what, " ");

		return fake_stats(process, words[1]);
	}
	if (str_starts(what, "servers")) {
		haproxy.reads++;
		return fake_servers(process);
	}
	if (str_starts(what, "backend")) {
		strbuf_puts(&out, "# name\n");
		for (char **backend = process->backends; backend && *backend; backend++)
			strbuf_printf(&out, "%s\n", *backend);
		return strbuf_steal(&out);
	}
	for (char **route = process->routes; route && *route; route++)
		strbuf_printf(&out, "0x1 %s\n", *route);
	return out.text ? strbuf_steal(&out) : xstrdup("");
}

/* A server is added in maintenance state, and can be deleted only in that state. */
static char *fake_change_server(struct fake_process *process, char **words)
{
	bool shut = streq(words[0], "shutdown");
	const char *place = words[shut ? 3 : 2];
	struct fake_server *server = fake_server_find(process, place);

	if (streq(words[0], "add")) {
		_cleanup_(strv_freep) char **parts = strv_split(place, "/");

		if (server || !strv_contains(process->backends, parts[0]))
			return xstrdup("cannot add it\n");
		fake_server_add(process, parts[0], parts[1], words[3])->state = "maint";
		return xstrdup("New server registered.\n");
	}
	if (!server)
		return xstrdup("No such server.\n");
	if (shut) {
		server->connections = 0;
	} else if (streq(words[0], "del")) {
		if (*server->state != 'm' || server->connections)
			return xstrdup("Server still has connections attached to it.\n");
		fake_server_remove(process, server);
		return xstrdup("Server deleted.\n");
	} else if (streq(words[3], "addr")) {
		free(server->address);
		server->address = xstrdup(words[4]);
		server->port = atoi(words[6]);
		return xstrdup("IP changed\n");
	} else {
		server->state = streq(words[4], "ready")   ? "ready"
				: streq(words[4], "drain") ? "drain"
							   : "maint";
		server->changed_usec = fake_now;
	}
	return xstrdup("\n");
}

/* `add` does not check for an existing key; the other commands change every entry with the key. */
static void fake_change_map(struct fake_process *process, const char *verb, const char *key,
			    const char *value)
{
	_cleanup_(strv_freep) char **before = steal(process->routes);
	_cleanup_free_ char *begin = xasprintf("%s ", key);

	for (char **route = before; route && *route; route++)
		if (streq(verb, "add") || !str_starts(*route, begin))
			strv_push(&process->routes, xstrdup(*route));
		else if (streq(verb, "set"))
			strv_push(&process->routes, xasprintf("%s%s", begin, value));
	if (streq(verb, "add"))
		strv_push(&process->routes, xasprintf("%s%s", begin, value));
}

static char *fake_reply(const char *text)
{
	_cleanup_(strv_freep) char **words = strv_split(text, " ");
	struct fake_process *process = &haproxy.process;

	if (haproxy.foreign && str_starts(text, haproxy.foreign))
		return xstrdup("Unknown map identifier.\n");
	if (streq(words[0], "show"))
		return fake_show(process, text + strlen("show "));
	strbuf_printf(&haproxy.asked, "%s%s", haproxy.asked.size ? ", " : "", text);
	if (haproxy.refuse && strstr(text, haproxy.refuse))
		return xstrdup("\nnot today\n");
	if (!streq(words[1], "map"))
		return fake_change_server(process, words);
	fake_change_map(process, words[0], words[3], words[4]);
	return xstrdup("\n");
}

static char *fake_master_reply(const char *text)
{
	_cleanup_free_ char *stat =
		xasprintf("@!%lld show stat -1 4 -1", (long long)haproxy.older.pid);

	if (streq(text, "show proc"))
		return haproxy.older.pid
			       ? xasprintf("#<PID> <type>\n1 master 0\n# workers\n%lld worker 1\n"
					   "# old workers\n%lld worker 2\n",
					   (long long)haproxy.process.pid,
					   (long long)haproxy.older.pid)
			       : xstrdup("# workers\n2 worker 1\n");
	if (streq(text, stat))
		return fake_stats(&haproxy.older, "-1");
	strbuf_printf(&haproxy.asked, "%s%s", haproxy.asked.size ? ", " : "", text);
	if (!streq(text, "reload"))
		return xstrdup("");
	if (haproxy.reload == RELOAD_REFUSED)
		return xstrdup("Success=0\nit has an error\n");
	if (haproxy.reload == RELOAD_WORKS)
		haproxy_replace();
	return xstrdup("Success=1\n");
}

/* --- sessions */

void haproxy_session(_unused_ sd_event *loop, const char *socket, char *const *commands,
		     session_fn fn, void *userdata, struct session **ret)
{
	HOLDS(streq(socket, "run/haproxy.sock"));
	session_new(strv_copy((char **)commands), false, fn, userdata, ret);
}

/* Completes the open session. */
static void session_answer(void)
{
	struct session *session = session_open;
	int error = session->master ? haproxy.master_error : haproxy.error;
	_cleanup_(strv_freep) char **replies = NULL;

	for (char **command = session->commands; !error && *command; command++)
		strv_push(&replies,
			  session->master ? fake_master_reply(*command) : fake_reply(*command));
	session_open = NULL;
	session->fn(error, replies, session->userdata);
	session_free(session);
}

/* Runs until routed is waiting only for a timer. */
static void haproxy_answer(void)
{
	for (size_t n = 0; session_open && !haproxy.held; n++) {
		HOLDS(n < 1000);
		session_answer();
	}
}

static void haproxy_end(void)
{
	fake_process_clear(&haproxy.process);
	fake_process_clear(&haproxy.older);
	strbuf_clear(&haproxy.asked);
	memset(&haproxy, 0, sizeof(haproxy));
}

#endif
