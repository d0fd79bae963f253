/* Defines the subjects that each user of the bus may publish and subscribe to (pure).
 *
 * No user may delete or purge a stream of the store, or delete its entries. Permissions cannot
 * restrict rollups, so the streams are configured to refuse them. */
#include "meshd/nats/nats.h"

/* A user's permissions, in addition to the requests listed in lib/bus/subjects.def. Each stream is
 * identified by one letter. */
struct user {
	const char *name;
	const char *reads;   /* streams of the store from which it reads single entries */
	const char *follows; /* streams of the store that it reads and follows with a consumer */
	const char *mirrors; /* local mirrors that it reads and follows */
	const char *leases;  /* keys of the leases that it writes, or NULL */
	bool reports;	     /* publishes progress */
	bool tracks;	     /* subscribes to progress */
	bool manages;	     /* creates, updates and replaces the local mirrors */
	bool health;	     /* requests the store's health */
	bool browses;	     /* uses standard NATS clients */
	bool observes;	     /* subscribes to reachability events */
	bool sleeps;	     /* subscribes to the position of the log, instead of heartbeats */
	bool local;	     /* sends no requests to the daemons of other machines */
};

static const char letters[STREAMS_COUNT + 1] = {
	[STREAMS_INTENT] = 'I',	 [STREAMS_FACTS] = 'F',	 [STREAMS_MANIFESTS] = 'M',
	[STREAMS_SECRETS] = 'X', [STREAMS_STATUS] = 'S', [STREAMS_LEASES] = 'L',
};

/* Manifests contain environment variables and files, so only leased, placerd and operators may read
 * them; see also permissions_restricted(). Secrets are sealed, and are read by leased, certd,
 * timerd and operators. meshd reads both to count their sizes, and to find the entries that the
 * store has lost. A consumer can deliver to subjects on which its creator may not publish, so users
 * may create consumers only where reading single entries is not enough. */
static const struct user users[] = {
	{ .name = "meshd",
	  .reads = "",
	  .follows = "IFMXSL",
	  .mirrors = "IFMX",
	  .manages = true,
	  .leases = LEASE_CLUSTER,
	  .health = true },
	{ .name = "leased",
	  .reads = "FMX",
	  .follows = "ISL",
	  .mirrors = "I",
	  .reports = true,
	  .tracks = true,
	  .leases = "*",
	  .health = true,
	  .observes = true },
	{ .name = "placerd", .reads = "M", .follows = "I", .mirrors = "I" },
	{ .name = "routed", .local = true, .follows = "IF", .mirrors = "IF", .observes = true },
	{ .name = "dnsd", .local = true, .follows = "IF", .mirrors = "IF", .observes = true },
	{ .name = "agentd", .follows = "IF", .mirrors = "IF", .reports = true, .health = true },
	{ .name = "certd",
	  .follows = "IFXL",
	  .mirrors = "IX",
	  .leases = LEASE_TLS,
	  .health = true },
	{ .name = "timerd",
	  .follows = "IFXS",
	  .mirrors = "IFX",
	  .health = true,
	  .observes = true,
	  .sleeps = true },
	{ .name = USER_OPERATOR,
	  .follows = "IFMXSL",
	  .mirrors = "IFML",
	  .browses = true,
	  .tracks = true,
	  .observes = true },
};

const char *const permission_users[] = { "meshd",  "leased", "placerd", "routed",      "dnsd",
					 "agentd", "certd",  "timerd",	USER_OPERATOR, NULL };

/* The API subjects that lib/store/stream, lib/store/bucket and lib/store/cas need to read and
 * follow a stream; %s is the stream. */
static const char *const reading[] = { "STREAM.INFO.%s", "STREAM.MSG.GET.%s", NULL };
static const char *const following[] = { "CONSUMER.CREATE.%s.>", "CONSUMER.DELETE.%s.*", NULL };
/* Other requests that standard clients send. The direct consumers of daemons and mirrors do not
 * appear in consumer lists and have random names, which protects them from CONSUMER.DELETE.
 * CONSUMER.MSG.NEXT is left out: the server would deliver to any reply subject, including one that
 * deletes a stream. */
static const char *const browsing[] = { "INFO",
					"STREAM.NAMES",
					"STREAM.LIST",
					"CONSUMER.NAMES.*",
					"CONSUMER.LIST.*",
					"CONSUMER.INFO.*.*",
					NULL };
/* Creates a consumer whose name the server chooses. */
static const char *const unnamed[] = { "CONSUMER.CREATE.%s", NULL };
static const char *const managing[] = { "STREAM.INFO.%s",	 "STREAM.CREATE.%s",
					"STREAM.UPDATE.%s",	 "STREAM.LEADER.STEPDOWN.%s",
					"STREAM.PEER.REMOVE.%s", NULL };
/* Requests in the machine's own domain that manage a local mirror. An outdated or stalled mirror is
 * replaced with a snapshot of the store. */
static const char *const mirroring[] = { "STREAM.INFO.%s",
					 "STREAM.CREATE.%s",
					 "STREAM.UPDATE.%s",
					 "STREAM.DELETE.%s",
					 "STREAM.RESTORE.%s",
					 "STREAM.SNAPSHOT.%s",
					 NULL };
static const char *const snapshot[] = { "STREAM.SNAPSHOT.%s", NULL };

static void add_api(char ***publish, const char *prefix, const char *const *verbs,
		    const char *stream)
{
	for (; *verbs; verbs++) {
		const char *hole = strstr(*verbs, "%s");

		strv_push_unique(publish, xasprintf("%s.%.*s%s%s", prefix, (int)(hole - *verbs),
						    *verbs, stream, hole + 2));
	}
}

static bool has(const char *streams, size_t stream)
{
	return streams && strchr(streams, letters[stream]);
}

static void add_following(char ***publish, const char *prefix, const char *stream)
{
	add_api(publish, prefix, reading, stream);
	add_api(publish, prefix, following, stream);
	/* A consumer with flow control stalls until its reader replies to the flow control
	 * message. With the feature flag js_ack_fc_v2, the subject has the domain and the account.
	 */
	strv_push_unique(publish, xasprintf("$JS.FC.%s.>", stream));
	strv_push_unique(publish, xasprintf("$JS.FC.*.*.%s.>", stream));
}

static void add_browsing(char ***publish, const char *prefix, const char *streams)
{
	for (const char *const *verb = browsing; *verb; verb++)
		strv_push_unique(publish, xasprintf("%s.%s", prefix, *verb));
	for (size_t i = 0; i < STREAMS_COUNT; i++)
		if (has(streams, i))
			add_api(publish, prefix, unnamed, streams_rows[i].name);
}

static void add_streams(char ***publish, const struct user *user)
{
	if (user->browses)
		add_browsing(publish, "$JS." STORE_DOMAIN ".API", user->follows);
	for (size_t i = 0; i < STREAMS_COUNT; i++) {
		if (has(user->reads, i))
			add_api(publish, "$JS." STORE_DOMAIN ".API", reading, streams_rows[i].name);
		if (has(user->follows, i))
			add_following(publish, "$JS." STORE_DOMAIN ".API", streams_rows[i].name);
		/* meshd passes on the requests of the local mirrors. */
		if (user->manages && streams_rows[i].mirrored)
			add_api(publish, "$JS." STORE_DOMAIN ".API", unnamed, streams_rows[i].name);
		if (user->manages) {
			add_api(publish, "$JS." STORE_DOMAIN ".API", snapshot,
				streams_rows[i].name);
			strv_push_unique(publish,
					 xasprintf("$JS.SNAPSHOT.ACK.%s.>", streams_rows[i].name));
		}
	}
}

/* nats-server maps `$JS.<domain>.API` of its own domain onto `$JS.API` before it checks
 * permissions, so the mapped form is needed too. */
static void add_mirrors(char ***publish, const struct user *user, const char *machine)
{
	_cleanup_free_ char *own = xasprintf("$JS.%s.API", machine);
	const char *const prefixes[] = { own, "$JS.API" };

	for (size_t p = 0; user->browses && p < ARRAY_SIZE(prefixes); p++)
		add_browsing(publish, prefixes[p], user->mirrors);
	for (size_t p = 0; p < ARRAY_SIZE(prefixes); p++)
		for (size_t i = 0; i < STREAMS_COUNT; i++) {
			if (!streams_rows[i].mirrored && i != STREAMS_LEASES) /* for lease-copy.c */
				continue;
			if (has(user->mirrors, i))
				add_following(publish, prefixes[p], streams_rows[i].name);
			if (user->manages)
				add_api(publish, prefixes[p], mirroring, streams_rows[i].name);
		}
}

/* Adds the subjects to which only `user` may append. Each machine appends only its own facts. */
static void add_appending(char ***publish, const char *user, const char *machine)
{
	for (size_t i = 0; i < SUBJECT_COUNT; i++) {
		const struct subject *subject = &subjects[i];
		bool own = subject->kind == SUBJECT_FACTS;
		_cleanup_free_ char *entry = NULL;

		if (!subject_stream(subject->kind) || !streq(subject->owner, user))
			continue;
		entry = subject_make((enum subject_id)i, own ? machine : "*", "*");
		strv_push_unique(publish, subject_to_store(entry));
	}
}

/* Adds the requests that the user may send to any machine. Operators ask every daemon for its
 * status. */
static void add_asking(char ***publish, const char *user)
{
	for (size_t i = 0; i < SUBJECT_COUNT; i++)
		if (subject_user_in(subjects[i].askers, user))
			strv_push_unique(publish, subject_filter((enum subject_id)i));
	if (!streq(user, USER_OPERATOR))
		return;
	for (const char *const *daemon = permission_users; *daemon; daemon++)
		if (!streq(*daemon, USER_OPERATOR))
			strv_push_unique(publish, subject_status("*", *daemon));
	strv_push_unique(publish, xstrdup("$SRV.>"));
}

static bool asks(const char *user, const char *daemon)
{
	for (size_t i = 0; i < SUBJECT_COUNT; i++)
		if (subject_user_in(subjects[i].askers, user) && streq(subjects[i].owner, daemon))
			return true;
	return streq(user, USER_OPERATOR);
}

/* A daemon may reply to the inboxes of the users that may send it requests. nats-server's
 * allow_responses is not used, because the server would then also keep the reply subject of every
 * stream entry. */
static void add_answering(char ***publish, const char *daemon)
{
	for (const char *const *user = permission_users; *user; user++)
		if (asks(*user, daemon))
			strv_push_unique(publish, xasprintf("_INBOX.%s.>", *user));
}

/* Adds a daemon's endpoints, both the subjects for its own machine and those addressed to all
 * machines. */
static void add_endpoints(char ***subscribe, const char *user, const char *machine)
{
	strv_push_unique(subscribe, subject_endpoints(machine, user));
	strv_push_unique(subscribe, subject_endpoints(NULL, user));
	strv_push_unique(subscribe, xstrdup("$SRV.>"));
}

static const struct user *user_find(const char *name)
{
	for (size_t i = 0; i < ARRAY_SIZE(users); i++)
		if (streq(users[i].name, name))
			return &users[i];
	return NULL;
}

/* Adds the subjects for messages to the store and to other machines. These permissions apply both
 * to a local user and to the leaf link. */
static void add_outgoing(char ***publish, const struct user *user, const char *machine)
{
	if (user->reports)
		strv_push_unique(publish, subject_filter(SUBJECT_PROGRESS));
	add_asking(publish, user->name);
	add_appending(publish, user->name, machine);
	if (streq(user->name, subjects[SUBJECT_ADMIT].owner))
		strv_push_unique(publish, xstrdup(SUBJECT_GUEST_REPLIES));
	if (user->leases) {
		_cleanup_free_ char *keys = xasprintf("$KV." BUCKET_LEASES ".%s", user->leases);

		strv_push_unique(publish, subject_to_store(keys));
	}
	if (user->health)
		strv_push_unique(publish, stream_health_subject(STORE_DOMAIN));
	add_streams(publish, user);
}

void permissions_local(const char *name, const char *machine, struct permissions *ret)
{
	const struct user *user = user_find(name);

	*ret = (struct permissions){ 0 };
	strv_push_unique(&ret->subscribe, xasprintf("_INBOX.%s.%s.>", name, machine));
	if (!streq(name, USER_OPERATOR)) {
		add_endpoints(&ret->subscribe, name, machine);
		add_answering(&ret->publish, name);
	}
	if (user->tracks)
		strv_push_unique(&ret->subscribe, subject_make(SUBJECT_PROGRESS, machine, "*"));
	if (user->observes)
		strv_push_unique(&ret->subscribe, subject_make(SUBJECT_REACH, machine, NULL));
	if (streq(name, subjects[SUBJECT_REACH].owner))
		strv_push_unique(&ret->publish, subject_make(SUBJECT_REACH, machine, NULL));
	if (user->sleeps)
		strv_push_unique(&ret->subscribe,
				 subject_make(SUBJECT_LOG_POSITION, machine, NULL));
	if (streq(name, subjects[SUBJECT_LOG_POSITION].owner))
		strv_push_unique(&ret->publish, subject_make(SUBJECT_LOG_POSITION, machine, NULL));
	add_outgoing(&ret->publish, user, machine);
	if (user->manages) {
		strv_push_unique(&ret->publish, stream_health_subject(machine));
		strv_push_unique(&ret->publish, xstrdup("$JS.SNAPSHOT.RESTORE.>"));
	}
	add_mirrors(&ret->publish, user, machine);
}

/* The key keeps STREAM.INFO, which shows no entry. Its inboxes have at least five tokens, so it
 * cannot subscribe to those of bus_stream_inbox(). A `deny` would not do that: nats-server 2.10
 * applies it only to the wildcards that cover all of the denied subject. */
void permissions_restricted(const char *machine, struct permissions *ret)
{
	_cleanup_(permissions_clear) struct permissions all;

	permissions_local(USER_OPERATOR, machine, &all);
	*ret = (struct permissions){ 0 };
	for (char **subject = all.publish; *subject; subject++)
		if (!strstr(*subject, STREAM_MANIFESTS) || strstr(*subject, ".STREAM.INFO."))
			strv_push(&ret->publish, xstrdup(*subject));
	strv_push(&ret->subscribe, xasprintf("_INBOX." USER_OPERATOR ".%s.*.>", machine));
	for (char **subject = all.subscribe; *subject; subject++)
		if (!str_starts(*subject, "_INBOX."))
			strv_push(&ret->subscribe, xstrdup(*subject));
}

/* nats-server 2.15 enforces these permissions; 2.10 sends them to the other end of the link and
 * relies on that server to enforce them. */
void permissions_leaf(const char *machine, struct permissions *ret)
{
	*ret = (struct permissions){ 0 };
	for (size_t i = 0; i < ARRAY_SIZE(users); i++) {
		if (!streq(users[i].name, USER_OPERATOR))
			add_endpoints(&ret->subscribe, users[i].name, machine);
		add_outgoing(&ret->publish, &users[i], machine);
		/* Exclude the inboxes of `local` users, and the daemons' longer inbox subjects.
		 * Only the store publishes on them, and it would announce each subscription to
		 * every leaf that may publish to its subject. */
		if (users[i].local)
			continue;
		strv_push_unique(&ret->publish,
				 xasprintf("_INBOX.%s.%s", users[i].name,
					   streq(users[i].name, USER_OPERATOR) ? ">" : "*.*.*"));
	}
	/* nats-server sends a stream's subscription to the leaf only if a permitted subject falls
	 * under that subscription, and this check misses subjects that end with two wildcards. */
	strv_push_unique(&ret->publish, subject_to_store(STATUS_ALL));
	strv_push_unique(&ret->subscribe, subject_make(SUBJECT_PROGRESS, machine, "*"));
	strv_push_unique(&ret->subscribe, xasprintf("_INBOX.*.%s.>", machine));
	/* For a local mirror, nats-server receives the reply to its consumer request on $JSC.R and
	 * the entries on $JS.M. */
	strv_push_unique(&ret->subscribe, xstrdup("$JSC.R.>"));
	strv_push_unique(&ret->subscribe, xstrdup("$JS.M.>"));
	strv_push_unique(&ret->subscribe, xstrdup("$JS.S.>")); /* the entries for lease-copy.c */
	/* Messages within a machine are not encrypted. The local server therefore never sends them
	 * over the link, even if the store subscribes to them. */
	strv_push_unique(&ret->withheld, xasprintf(SUBJECT_PREFIX "%s.>", machine));
	strv_push_unique(&ret->withheld, subject_make(SUBJECT_PROGRESS, machine, "*"));
	strv_push_unique(&ret->withheld, xasprintf("_INBOX.*.%s.>", machine));
}

/* USER_READER has access to the same local streams as an operator, and may use pull consumers. */
void permissions_reader(struct permissions *ret)
{
	static const char *const pulling[] = { "CONSUMER.MSG.NEXT.%s.*", NULL };
	const char *streams = user_find(USER_OPERATOR)->mirrors;

	*ret = (struct permissions){ 0 };
	strv_push_unique(&ret->subscribe, xstrdup("_INBOX.>"));
	add_browsing(&ret->publish, "$JS.API", streams);
	for (size_t i = 0; i < STREAMS_COUNT; i++)
		if (has(streams, i)) {
			add_following(&ret->publish, "$JS.API", streams_rows[i].name);
			add_api(&ret->publish, "$JS.API", pulling, streams_rows[i].name);
		}
}

void permissions_guest(const char *machine, const char *invite, struct permissions *ret)
{
	*ret = (struct permissions){ 0 };
	strv_push_unique(&ret->publish, subject_make(SUBJECT_ADMIT, machine, NULL));
	strv_push_unique(&ret->subscribe, xasprintf("_INBOX." GUEST_USER ".%s.>", invite));
}

/* The administrator connects directly to the store, which maps the subjects of its own domain as
 * described at add_mirrors(). */
void permissions_admin(bool closed, struct permissions *ret)
{
	*ret = (struct permissions){ 0 };
	strv_push_unique(&ret->subscribe, xstrdup("_INBOX." USER_ADMIN ".>"));
	for (size_t i = 0; i < STREAMS_COUNT; i++) {
		add_api(&ret->publish, "$JS.API", managing, streams_rows[i].name);
		strv_push_unique(&ret->publish, streams_paused_subject((enum streams_id)i));
	}
	if (!closed)
		return;
	strv_push_unique(&ret->publish, subject_to_store(INTENT_ALL));
	strv_push_unique(&ret->publish, subject_to_store(SECRETS_ALL));
	strv_push_unique(&ret->publish, xstrdup("$JS.API.STREAM.RESTORE.*"));
	strv_push_unique(&ret->publish, xstrdup("$JS.SNAPSHOT.RESTORE.>"));
}

void permissions_system(struct permissions *ret)
{
	*ret = (struct permissions){ 0 };
	strv_push_unique(&ret->subscribe, xstrdup("_INBOX." USER_SYSTEM ".>"));
	strv_push_unique(&ret->publish, xstrdup(SYSTEM_JSZ));
	strv_push_unique(&ret->publish, xstrdup(SYSTEM_RAFTZ));
	strv_push_unique(&ret->publish, xstrdup(SYSTEM_STEP_DOWN));
	strv_push_unique(&ret->publish, xstrdup(SYSTEM_REMOVE));
}

void permissions_clear(struct permissions *permissions)
{
	strv_free(steal(permissions->publish));
	strv_free(steal(permissions->subscribe));
	strv_free(steal(permissions->withheld));
}
