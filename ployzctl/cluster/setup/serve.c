/* `ployzctl context serve`: the end of a workstation's ssh connection. It has only the rights of
 * the ssh account. */
#include <signal.h>

#include "lib/bus/bus-private.h"
#include "ployzctl/cluster/access/access.h"
#include "ployzctl/cluster/setup/setup.h"
#include "ployzctl/core/context.h"
#include "ployzctl/core/multiplex.h"

#define TICKET_PORT_FIRST 32768
#define TICKET_DIGITS 32

static const char *bus_url(const struct ployzctl *ctl)
{
	return ctl->options.bus ?: ctl->context.bus ?: SESSION_BUS;
}

/* The workstation cannot see who listens on the port to which it sends the password. */
static int resolve_bus(const char *url, struct address *ret)
{
	_cleanup_free_ char *host = NULL;
	struct bus_listener listener;
	int64_t port;
	uid_t uid;

	bus_listener_init(&listener, url, "ployz-nats");
	if (listener.port && bus_listener_find(&listener, &uid) == BUS_LISTENS_UNTRUSTED)
		return -EADDRINUSE;
	return bus_url_split(url, &host, &port)
		       ?: address_parse(streq(host, "localhost") ? "127.0.0.1" : host, (int)port,
					ret);
}

/* An account that may run only this command cannot reach the ports of ordinary services. */
static int resolve(const char *target, struct address *ret, struct strbuf *greeting, void *ctl)
{
	_cleanup_(strv_freep) char **words = strv_split(target, " ");
	_cleanup_free_ char *host = NULL;
	int64_t port;

	if (streq(target, MULTIPLEX_BUS))
		return resolve_bus(bus_url(ctl), ret);
	if (strv_count(words) != 2 || address_split(words[0], 0, &host, &port) < 0 ||
	    port < TICKET_PORT_FIRST || strspn(words[1], "0123456789abcdef") != TICKET_DIGITS ||
	    words[1][TICKET_DIGITS])
		return -EACCES;
	strbuf_printf(greeting, "%s\n", words[1]);
	return address_parse(words[0], 0, ret);
}

/* Clears *by_key unless every bus can accept the key. Returns 0, or an exit code after printing an
 * error. */
static int enrol(struct ployzctl *ctl, json_t *wanted, bool *by_key)
{
	_cleanup_(keyring_clear) struct keyring keyring = { .members = MAP_INIT };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(strv_freep) char **namespaces = NULL;
	const struct operator_record *own, *existing;
	struct operator_record record = { .name = NULL };
	const char *list = NULL;
	int code = session_connect(ctl);

	if (code)
		return code;
	if (json_unpack(wanted, "{s:s, s:s, s?s}", "name", &record.name, "key", &record.key,
			"namespaces", &list) < 0)
		return session_refuse(FAILURE_INVALID,
				      "use `ployzctl context add NAME ssh://USER@HOST`",
				      "cannot add an operator: the request is incomplete");
	if (await_keyring(ctl, KEYRING_MACHINES, &keyring, &failure) < 0)
		return await_report(ctl, &failure);
	existing = keyring_operator(&keyring, record.name);
	if (existing && !streq(operator_key(existing), record.key))
		return session_refuse(FAILURE_REFUSED,
				      "choose another name with --operator, or pass that "
				      "operator's file with --from",
				      "cannot add operator %s: it exists, with another key",
				      record.name);
	/* meshd explains the refusal if the machine has no operator. */
	own = keyring_operator(&keyring, ctl->context.operator_);
	if (list) {
		record.namespaces = namespaces = strv_split(list, ", ");
	} else if (own) {
		record.namespaces = own->namespaces;
		record.system = own->system;
		record.cluster = own->cluster;
	}
	record.no_password = *by_key;
	if (operator_submit(ctl, &record, false, NULL, NULL, &failure) < 0)
		return await_report(ctl, &failure);
	logins_await_operator(ctl, &keyring, record.name);
	return 0;
}

static void add_problems(const struct ployzctl *ctl, json_t *answer)
{
	_cleanup_(problem_list_clear) struct problem_list list = { NULL, 0 };

	status_check_local(ctl, &list);
	json_object_set_new(answer, "found", codec_encode(&problem_list_schema, &list));
}

static int answer(const struct ployzctl *ctl, const json_t *request, const char *machine,
		  bool by_key)
{
	const struct context *own = &ctl->context;
	_cleanup_(secret_text_freep) char *login =
		own->user && own->password && !by_key
			? xasprintf("%s %s %s", machine, own->user, own->password)
			: NULL;
	_cleanup_json_ json_t *json = json_pack(
		"{s:s, s:s, s:s*, s:s*}", "version", PLOYZ_VERSION, "machine", machine, "login",
		login, "key", json_is_true(json_object_get(request, "key")) ? own->key : NULL);
	_cleanup_(secret_text_freep) char *text = NULL;

	if (by_key)
		json_object_set_new(json, "by_key", json_true());
	if (json_is_true(json_object_get(request, "problems")))
		add_problems(ctl, json);
	text = json_text(json);
	return dprintf(STDOUT_FILENO, TUNNEL_MARK "%s\n", text) < 0 ? -errno : 0;
}

static int serve(struct ployzctl *ctl, const json_t *request)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(multiplex_freep) struct multiplex *multiplex = NULL;
	_cleanup_free_ char *version = NULL, *server = NULL;
	json_t *wanted = json_object_get(request, "operator");
	bool by_key = json_is_true(json_object_get(request, "by_key"));
	struct address address;
	int r = session_find(ctl, &failure);

	/* The workstation of an unprivileged account signs in with its key or its own copy of the
	 * password. */
	if (r < 0 && r != -EACCES)
		return session_report(&failure);
	if (ctl->context.hosts)
		return session_refuse(
			FAILURE_UNREACHABLE, "unset PLOYZ_CONTEXT for that account",
			"cannot serve a workstation: the context leads to another host");
	r = resolve_bus(bus_url(ctl), &address)
		    ?: bus_server_version(bus_url(ctl), REQUEST_USEC, &version, &server);
	if (r < 0)
		return session_refuse(FAILURE_UNREACHABLE, "run `ployzctl doctor` on that machine",
				      "cannot connect to the bus at %s: %s", bus_url(ctl),
				      strerror(-r));
	if (wanted && !ctl->context.password)
		by_key = false;
	r = wanted && ctl->context.password ? enrol(ctl, wanted, &by_key) : 0;
	if (r)
		return r;
	signal(SIGPIPE, SIG_IGN);
	/* The bus server is named after its machine. */
	r = answer(ctl, request, ctl->local ?: server ?: "", by_key);
	multiplex = multiplex_new(STDIN_FILENO, STDOUT_FILENO, resolve, ctl);
	while (r == 0)
		r = multiplex_step(multiplex, NULL, 0);
	return r == -EPIPE ? EXIT_DONE
			   : session_refuse(FAILURE_FAILED, NULL,
					    "cannot serve the workstation: %s", strerror(-r));
}

int verb_context_serve(struct ployzctl *ctl, _unused_ const struct command *command)
{
	_cleanup_(strbuf_clear) struct strbuf line = STRBUF_INIT;
	_cleanup_json_ json_t *request = NULL;
	char c;

	while (line.size < TUNNEL_LINE_MAX && read(STDIN_FILENO, &c, 1) == 1 && c != '\n')
		strbuf_add(&line, &c, 1);
	request = json_bounded(line.text ?: "", line.size, 0, NULL);
	if (!json_is_object(request))
		return session_refuse(
			FAILURE_INVALID,
			"run `ployzctl context add NAME ssh://USER@HOST` on the workstation",
			"cannot serve a workstation: standard input has no request");
	return serve(ctl, request);
}
