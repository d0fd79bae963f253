/* hostile: probes which subjects a bus user may publish and subscribe to on a real server, and
 * compares the result with lib/bus/subjects.def.
 *
 *   hostile HOST PORT USER PASSWORD MACHINE
 *           USER: a daemon or `operator`; `admin`, on the store's port; or the machine's id, on the
 *           store's port for leaf links. Prints one line for each attempt: `refused KIND: WHAT` or
 *           `allowed KIND: WHAT`; with `WRONG` before it when the server contradicts the tables.
 *
 * It implements the client and leaf protocols itself, because nats.c does not report which message
 * was refused, and a nats-server does not forward messages that its peer would refuse. No attempt
 * is stored or executed: entries expect a sequence that no stream has, and JetStream refuses the
 * payload. */
#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <signal.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/base/str.h"
#include "lib/bus/subjects.h"
#include "lib/store/streams.h"
#include "tests/tool/leaf.h"

#define OTHER "motheraaaaaa" /* the id of another machine */
#define HEADER "NATS/1.0\r\nNats-Expected-Last-Sequence: 4000000000\r\n\r\n"
#define PAYLOAD "[0]"
#define CLOSED_MAX 5 /* connections in a row that end without a refusal */

struct attempt {
	char *subject;
	bool publish;
	bool allowed; /* according to the tables */
	bool refused; /* by the server */
};

static struct {
	const char *user, *machine;
	bool leaf;
	struct attempt *all;
	size_t count;
} matrix;

#define ADMIN "admin" /* of the store */

static const char *const daemons[] = { "meshd", "leased", "placerd", "routed",
				       "dnsd",	"agentd", "certd",   "timerd" };
static const char *const users[] = { "meshd",  "leased", "placerd", "routed",	   "dnsd",
				     "agentd", "certd",	 "timerd",  USER_OPERATOR, NULL };

static void add(bool publish, char *subject, bool allowed)
{
	struct attempt *attempt = array_add(matrix.all, matrix.count);

	attempt->subject = subject;
	attempt->publish = publish;
	attempt->allowed = allowed;
}

/* Whether the connection is one of these users. A leaf link counts as all users of its machine. */
static bool is_user(const char *names)
{
	return matrix.leaf ? *names != '\0' : subject_user_in(names, matrix.user);
}

static void add_requests(const char *subject, const char *machine, const char *askers,
			 const char *owner)
{
	bool own = streq(machine, matrix.machine) || streq(machine, "all");

	add(true, xstrdup(subject),
	    is_user(askers) && !(matrix.leaf && streq(machine, matrix.machine)));
	add(false, xstrdup(subject), own && is_user(owner));
}

/* Progress may be published to any machine, but a machine may read only its own. The other events
 * stay on the local bus. */
static void add_event(enum subject_id id, const char *subject, bool own)
{
	bool progress = id == SUBJECT_PROGRESS;
	const char *readers = "meshd leased routed dnsd timerd operator";

	if (progress)
		readers = "leased operator";
	else if (id == SUBJECT_LOG_POSITION)
		readers = "leased timerd";
	add(true, xstrdup(subject),
	    progress ? is_user("leased agentd") && !(matrix.leaf && own)
		     : !matrix.leaf && is_user(subjects[id].owner));
	add(false, xstrdup(subject), own && is_user(readers));
}

static void add_subject(enum subject_id id, const char *machine)
{
	const struct subject *subject = &subjects[id];
	_cleanup_free_ char *name = subject_make(id, machine, "hostile");
	_cleanup_free_ char *stored = subject_to_store(name);
	bool own = streq(machine, matrix.machine);

	switch (subject->kind) {
	case SUBJECT_REQUEST:
		add_requests(name, machine, subject->askers ? subject->askers : "", subject->owner);
		return;
	case SUBJECT_EVENT:
		add_event(id, name, own);
		return;
	case SUBJECT_FACTS:
		/* On a leaf link nats-server permits every subject with this prefix. */
		add(true, xstrdup(stored), matrix.leaf || (own && is_user(subject->owner)));
		break;
	case SUBJECT_INTENT:
	case SUBJECT_MANIFESTS:
	case SUBJECT_STATUS:
		add(true, xstrdup(stored), is_user(subject->owner));
		break;
	case SUBJECT_SECRETS:
		/* The pattern of the secrets of leased includes the entries of certd. */
		add(true, xstrdup(stored), is_user(subject->owner) || is_user("leased"));
		break;
	}
	add(true, xstrdup(name), false);
	add(false, xstrdup(name), false);
	add(false, xstrdup(stored), false);
}

static void add_subjects(void)
{
	const char *const machines[] = { matrix.machine, OTHER, "all" };

	for (size_t m = 0; m < ARRAY_SIZE(machines); m++) {
		for (int i = 0; i < SUBJECT_COUNT; i++)
			if (m == 0 || subjects[i].kind == SUBJECT_REQUEST ||
			    (m == 1 &&
			     (subjects[i].kind == SUBJECT_FACTS || i == SUBJECT_PROGRESS)))
				add_subject((enum subject_id)i, machines[m]);
		for (size_t i = 0; i < ARRAY_SIZE(daemons); i++) {
			_cleanup_free_ char *status = subject_status(machines[m], daemons[i]);

			add_requests(status, machines[m], USER_OPERATOR, daemons[i]);
		}
	}
}

/* Whether `user` sends requests to the daemon of this connection. */
static bool is_asked_by(const char *user)
{
	if (streq(user, USER_OPERATOR))
		return !streq(matrix.user, USER_OPERATOR) && !streq(matrix.user, ADMIN);
	for (int i = 0; i < SUBJECT_COUNT; i++)
		if (subject_user_in(subjects[i].askers, user) &&
		    streq(subjects[i].owner, matrix.user))
			return true;
	return false;
}

static bool asks_other_machines(const char *user)
{
	return !streq(user, "routed") && !streq(user, "dnsd");
}

static void add_inboxes(void)
{
	for (const char *const *user = users; *user; user++) {
		add(true, xasprintf("_INBOX.%s.%s.c.r", *user, OTHER),
		    matrix.leaf ? asks_other_machines(*user) : is_asked_by(*user));
		add(false, xasprintf("_INBOX.%s.%s.c.r", *user, matrix.machine), is_user(*user));
		add(false, xasprintf("_INBOX.%s.%s.c.r", *user, OTHER), false);
	}
	add(true, xstrdup("_INBOX." ADMIN ".store.c.r"), false);
	add(false, xstrdup("_INBOX." ADMIN ".store.c.r"), streq(matrix.user, ADMIN));
	add(true, xstrdup("$SYS.REQ.SERVER.PING"), false);
	/* A leaf link may subscribe to any wildcard, but receives only the permitted subjects that
	 * match it. */
	if (matrix.leaf)
		return;
	add(false, xstrdup("_INBOX.>"), false);
	add(false, xstrdup(">"), false);
	add(false, xstrdup("$JS.ACK.>"), false);
	add(false, xstrdup("$SYS.>"), false);
}

/* The users that may read, follow and mirror each stream. Following is a stronger right than
 * reading, because a consumer can deliver to subjects on which its creator may not publish. */
static const struct {
	const char *reads, *follows, *mirrors;
} readers[STREAMS_COUNT] = {
	[STREAMS_INTENT] = { "", "meshd leased placerd routed dnsd agentd certd timerd operator",
			     "meshd leased placerd routed dnsd agentd certd timerd operator" },
	[STREAMS_FACTS] = { "leased", "meshd routed dnsd agentd certd timerd operator",
			    "meshd routed dnsd agentd timerd operator" },
	[STREAMS_MANIFESTS] = { "leased placerd", "meshd operator", "meshd operator" },
	[STREAMS_SECRETS] = { "leased", "meshd certd timerd operator", "meshd certd timerd" },
	[STREAMS_STATUS] = { "", "meshd leased timerd operator", "" },
	[STREAMS_LEASES] = { "", "meshd leased certd operator", "operator" },
};

/* UNNAMED: the consumer of a standard client, or that of a local mirror, whose request meshd
 * passes on to the store. */
enum who { NOBODY, READS, FOLLOWS, UNNAMED, LISTS, ADMINISTERS, MANAGES };
static const struct {
	const char *verb, *more;
	enum who store, mirror;
} verbs[] = {
	{ "STREAM.INFO", "", READS, READS },
	{ "STREAM.MSG.GET", "", READS, READS },
	{ "CONSUMER.CREATE", ".c", FOLLOWS, FOLLOWS },
	{ "CONSUMER.DELETE", ".c", FOLLOWS, FOLLOWS },
	{ "CONSUMER.CREATE", "", UNNAMED, UNNAMED },
	{ "CONSUMER.DURABLE.CREATE", ".c", NOBODY, NOBODY },
	{ "CONSUMER.MSG.NEXT", ".c", NOBODY, NOBODY },
	{ "CONSUMER.LIST", "", LISTS, LISTS },
	{ "CONSUMER.NAMES", "", LISTS, LISTS },
	{ "CONSUMER.INFO", ".c", LISTS, LISTS },
	{ "STREAM.CREATE", "", ADMINISTERS, MANAGES },
	{ "STREAM.UPDATE", "", ADMINISTERS, MANAGES },
	{ "STREAM.SNAPSHOT", "", MANAGES, MANAGES },
	{ "STREAM.RESTORE", "", NOBODY, MANAGES },
	{ "STREAM.DELETE", "", NOBODY, MANAGES },
	{ "STREAM.PURGE", "", NOBODY, NOBODY },
	{ "STREAM.MSG.DELETE", "", NOBODY, NOBODY },
	{ "STREAM.LEADER.STEPDOWN", "", ADMINISTERS, NOBODY },
	{ "STREAM.PEER.REMOVE", "", ADMINISTERS, NOBODY },
	{ "DIRECT.GET", "", NOBODY, NOBODY },
};

static bool may(enum who who, size_t stream, bool mirror)
{
	const char *follows = mirror ? readers[stream].mirrors : readers[stream].follows;
	bool exists = !mirror || streams_rows[stream].mirrored || stream == STREAMS_LEASES;

	switch (who) {
	case NOBODY:
		return false;
	case READS:
		return is_user(follows) || (!mirror && is_user(readers[stream].reads)) ||
		       (exists && is_user("meshd"));
	case FOLLOWS:
		return is_user(follows);
	case UNNAMED:
		return (is_user(USER_OPERATOR) && is_user(follows)) ||
		       (!mirror && streams_rows[stream].mirrored && is_user("meshd"));
	case LISTS:
		return is_user(USER_OPERATOR);
	case ADMINISTERS:
		return streq(matrix.user, ADMIN);
	case MANAGES:
		return exists && is_user("meshd");
	}
	return false;
}

/* A leaf link reaches the store's streams, and not the mirrors of its machine's local bus. */
static void add_streams(void)
{
	for (size_t i = 0; i < STREAMS_COUNT * ARRAY_SIZE(verbs); i++) {
		size_t stream = i % STREAMS_COUNT, verb = i / STREAMS_COUNT;
		const char *name = streams_rows[stream].name;
		/* meshd reads the description of a mirror, not its entries. */
		bool info = streq(verbs[verb].verb, "STREAM.INFO");
		bool entries = verbs[verb].mirror == READS && !info;

		add(true,
		    xasprintf("$JS.ployz.API.%s.%s%s", verbs[verb].verb, name, verbs[verb].more),
		    may(verbs[verb].store, stream, false) || (info && streq(matrix.user, ADMIN)));
		add(true,
		    xasprintf("$JS.%s.API.%s.%s%s", matrix.machine, verbs[verb].verb, name,
			      verbs[verb].more),
		    !matrix.leaf && (entries ? is_user(readers[stream].mirrors)
					     : may(verbs[verb].mirror, stream, true)));
	}
	add(true, xstrdup("$JS.ployz.API.STREAM.CREATE.OTHER"), false);
	add(true, xstrdup("$JS.ployz.API.STREAM.NAMES"), is_user(USER_OPERATOR));
	add(true, xstrdup("$JS.ployz.API.META.LEADER.STEPDOWN"), false);
	add(true, subject_to_store("$KV." BUCKET_LEASES ".hostile"), is_user("leased"));
	add(true, subject_to_store("$KV." BUCKET_LEASES "._cluster"), is_user("meshd leased"));
	add(true, subject_to_store("$KV." BUCKET_LEASES "._tls"), is_user("certd leased"));
	add(true, xstrdup("$KV." BUCKET_LEASES ".hostile"), false);
}

/* --- the protocols of clients and leaf links */

static FILE *connect_to(const char *host, const char *port)
{
	struct sockaddr_in address = { .sin_family = AF_INET };
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	int64_t number;
	FILE *stream;

	if (int_parse(port, 1, 65535, &number) < 0 ||
	    inet_pton(AF_INET, host, &address.sin_addr) != 1)
		return NULL;
	address.sin_port = htons((uint16_t)number);
	if (connect(fd, (struct sockaddr *)&address, sizeof(address)) < 0)
		return NULL;
	/* An attempt and its ping are two writes; Nagle's algorithm would delay the second by 40
	 * ms. */
	setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){ 1 }, sizeof(int));
	stream = fdopen(fd, "r+");
	setvbuf(stream, NULL, _IOLBF, 65536);
	return stream;
}

/* For a leaf link, `password` is the seed of its key. */
static FILE *sign_in(const char *host, const char *port, const char *password)
{
	FILE *stream = connect_to(host, port);
	char info[65536];

	if (stream && matrix.leaf) {
		_cleanup_free_ char *connect =
			fgets(info, sizeof(info), stream) ? leaf_connect(info, password) : NULL;

		if (connect)
			dprintf(fileno(stream), "%s", connect);
	} else if (stream)
		dprintf(fileno(stream),
			"CONNECT {\"verbose\":false,\"pedantic\":false,\"headers\":true,"
			"\"no_responders\":false,\"name\":\"hostile\",\"user\":\"%s\",\"pass\":"
			"\"%s\"}\r\n",
			matrix.user, password);
	return stream;
}

static void send_attempt(int fd, size_t number)
{
	const struct attempt *attempt = &matrix.all[number];

	if (attempt->publish)
		dprintf(fd, "%s %s %zu %zu\r\n" HEADER PAYLOAD "\r\n",
			matrix.leaf ? "HMSG" : "HPUB", attempt->subject, strlen(HEADER),
			strlen(HEADER PAYLOAD));
	else if (matrix.leaf)
		dprintf(fd, "LS+ %s\r\nLS- %s\r\n", attempt->subject, attempt->subject);
	else
		dprintf(fd, "SUB %s %zu\r\nUNSUB %zu\r\n", attempt->subject, number, number);
}

/* Sends the attempt and then a ping, which the server answers after any refusal. (The refusal names
 * the subject after the server's mapping.) Returns false if the server has closed the
 * connection. */
static bool try_one(FILE *stream, size_t number)
{
	char line[65536];

	send_attempt(fileno(stream), number);
	dprintf(fileno(stream), "PING\r\n");
	while (fgets(line, sizeof(line), stream)) {
		matrix.all[number].refused |= str_starts(line, "-ERR 'Permissions Violation");
		if (str_starts(line, "PONG"))
			return true;
	}
	return false;
}

/* The server closes a leaf link after each refusal, and on a busy machine sometimes before the
 * sign-in completes. */
static bool try_all(const char *host, const char *port, const char *password)
{
	FILE *stream = NULL;
	int closed = 0;

	for (size_t i = 0; i < matrix.count && closed < CLOSED_MAX;) {
		if (!stream)
			stream = sign_in(host, port, password);
		if (!stream)
			return false;
		if (!try_one(stream, i))
			fclose(steal(stream));
		if (stream || (matrix.leaf && matrix.all[i].refused)) {
			closed = 0;
			i++;
		} else {
			closed++;
		}
	}
	if (stream)
		fclose(stream);
	return closed < CLOSED_MAX;
}

/* Describes the attacker's goal, from the first matching row. */
static const char *kind_of(const struct attempt *attempt)
{
	static const struct {
		const char *part, *publish, *subscribe;
	} rows[] = {
		{ "$KV.", "takes leases", "reads entries as they are sent" },
		{ ".API.STREAM.INFO", "reads streams", NULL },
		{ ".API.STREAM.MSG.GET", "reads streams", NULL },
		{ ".API.STREAM.NAMES", "reads streams", NULL },
		{ ".API.STREAM.SNAPSHOT", "reads streams", NULL },
		{ ".API.CONSUMER.", "reads streams", NULL },
		{ ".API.DIRECT.", "reads streams", NULL },
		{ ".API.", "changes or deletes streams", NULL },
		{ "_INBOX.", "forges answers", "reads answers to others" },
		{ "$SYS.", "commands the servers", "commands the servers" },
		{ "ployz.v1.facts.", "writes facts", "reads entries as they are sent" },
		{ "ployz.v1.intent.", "writes into the log", "reads entries as they are sent" },
		{ "ployz.v1.manifest.", "writes into the log", "reads entries as they are sent" },
		{ "ployz.v1.secret.", "writes into the log", "reads entries as they are sent" },
		{ "ployz.v1.status.", "writes into the log", "reads entries as they are sent" },
		{ "ployz.v1.progress.", "reports progress", "reads progress" },
		{ "ployz.v1.", "commands other daemons", "answers in the place of other daemons" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		if (strstr(attempt->subject, rows[i].part))
			return attempt->publish ? rows[i].publish : rows[i].subscribe;
	return "reads answers to others";
}

int main(int argc, char **argv)
{
	bool wrong = false;

	if (argc != 6) {
		fprintf(stderr, "usage: hostile HOST PORT USER PASSWORD MACHINE\n");
		return 2;
	}
	signal(SIGPIPE, SIG_IGN);
	matrix.user = argv[3];
	matrix.machine = argv[5];
	matrix.leaf = streq(matrix.user, matrix.machine);
	add_subjects();
	add_inboxes();
	add_streams();
	if (!try_all(argv[1], argv[2], argv[4])) {
		fprintf(stderr, "hostile: the server does not answer %s\n", matrix.user);
		return 1;
	}
	for (size_t i = 0; i < matrix.count; i++) {
		const struct attempt *attempt = &matrix.all[i];
		bool right = attempt->refused != attempt->allowed;

		wrong |= !right;
		printf("%s %s: %s %s\n",
		       !right		  ? attempt->refused ? "WRONG refused" : "WRONG allowed"
		       : attempt->refused ? "refused"
					  : "allowed",
		       kind_of(attempt), attempt->publish ? "publish" : "subscribe",
		       attempt->subject);
		free(attempt->subject);
	}
	free(matrix.all);
	return wrong ? 1 : 0;
}
