/* Renders the configurations of the two nats-servers (pure). */
#include "meshd/nats/nats.h"

/* From this number of machines on, a store spends memory to save CPU time. */
#define LARGE_MACHINES 32

/* Subjects on which the push consumers of USER_READER deliver. */
#define READER_INBOXES "\"_INBOX." USER_READER ".>\""

/* Strings in nats-server's configuration are quoted as in JSON. */
static void quoted(struct strbuf *out, const char *text)
{
	_cleanup_json_ json_t *json = json_string(text);
	_cleanup_free_ char *quoted_text = json_dumps(json, JSON_ENCODE_ANY | JSON_ENSURE_ASCII);

	strbuf_puts(out, quoted_text);
}

static void row(struct strbuf *out, unsigned depth, const char *key, const char *value)
{
	strbuf_printf(out, "%.*s%s: ", (int)depth, "\t\t\t\t\t\t", key);
	quoted(out, value);
	strbuf_puts(out, "\n");
}

static void list(struct strbuf *out, const char *key, char *const *subjects_)
{
	strbuf_printf(out, "\t\t\t\t\t%s: [\n", key);
	for (; subjects_ && *subjects_; subjects_++) {
		strbuf_puts(out, "\t\t\t\t\t\t");
		quoted(out, *subjects_);
		strbuf_puts(out, "\n");
	}
	strbuf_puts(out, "\t\t\t\t\t]\n");
}

/* The credentials of a user. */
struct sign_in {
	const char *name, *password;
	const char *key; /* an nkey instead of name and password */
};

/* `link` is the only connection type that the user may use, or NULL for any. */
static void user(struct strbuf *out, const struct sign_in *who, const char *link,
		 const struct permissions *may)
{
	strbuf_puts(out, "\t\t\t{\n");
	if (who->key) {
		row(out, 4, "nkey", who->key);
	} else {
		row(out, 4, "user", who->name);
		row(out, 4, "password", who->password);
	}
	if (link)
		strbuf_printf(out, "\t\t\t\tallowed_connection_types: [ \"%s\" ]\n", link);
	strbuf_puts(out, "\t\t\t\tpermissions: {\n");
	if (may->withheld) {
		strbuf_puts(out, "\t\t\t\t\tpublish: {\n");
		list(out, "allow", may->publish);
		list(out, "deny", may->withheld);
		strbuf_puts(out, "\t\t\t\t\t}\n");
	} else {
		list(out, "publish", may->publish);
	}
	list(out, "subscribe", may->subscribe);
	strbuf_puts(out, "\t\t\t\t}\n\t\t\t}\n");
}

static void head(struct strbuf *out, const char *what, const char *server_name, const char *listen)
{
	strbuf_printf(out, "# %s. Written by meshd: manual changes are overwritten.\n", what);
	row(out, 0, "server_name", server_name);
	row(out, 0, "listen", listen);
	strbuf_printf(out, "max_payload: %u\n", BUS_PAYLOAD_MAX);
	/* A peer may be slow for 10 s. meshd closes the connections to a lost machine sooner. */
	strbuf_puts(out, "ping_interval: \"2s\"\nping_max: 5\n");
	/* The server would search this cache for every subscription of every other machine. */
	strbuf_puts(out, "no_sublist_cache: true\n");
	/* The journal adds the time. */
	strbuf_puts(out, "logtime: false\n");
}

static void system_user(struct strbuf *out, const char *password)
{
	const struct sign_in who = { .name = USER_SYSTEM, .password = password };
	_cleanup_(permissions_clear) struct permissions may;

	permissions_system(&may);
	strbuf_puts(out, "\t\tusers: [\n");
	user(out, &who, "STANDARD", &may);
	strbuf_puts(out, "\t\t]\n");
}

/* The system account gets a user only if `password` is set. Only its health service is exported,
 * under the name of the server's domain, so that the service can be reached across a leaf link. */
static void accounts_begin(struct strbuf *out, const char *domain, const char *password)
{
	_cleanup_free_ char *subject = stream_health_subject(domain);

	strbuf_puts(out, "system_account: SYS\naccounts {\n\tSYS {\n");
	if (password)
		system_user(out, password);
	strbuf_puts(out, "\t\texports: [ { service: "
			 "\"$SYS.REQ.SERVER.PING.HEALTHZ\" } ]\n\t}\n\tPLOYZ {\n\t\tjetstream: "
			 "enabled\n\t\timports: [ { service: { account: SYS, subject: "
			 "\"$SYS.REQ.SERVER.PING.HEALTHZ\" }, to: ");
	quoted(out, subject);
	strbuf_puts(out, " } ]\n\t\tusers: [\n");
}

static void accounts_end(struct strbuf *out)
{
	strbuf_puts(out, "\t\t]\n\t}\n}\n");
}

/* Without this limit, JetStream would set its limit to three quarters of the free disk space at
 * start-up, and would refuse to create its streams on a nearly full disk. */
static void file_store(struct strbuf *out)
{
	strbuf_printf(out, "\tmax_file_store: %llu\n", FILE_STORE_MAX_BYTES);
}

static void urls(struct strbuf *out, char *const *stores)
{
	strbuf_puts(out, "\t\t\turls: [\n");
	for (; stores && *stores; stores++) {
		_cleanup_free_ char *url = xasprintf("nats-leaf://%s", *stores);

		strbuf_puts(out, "\t\t\t\t");
		quoted(out, url);
		strbuf_puts(out, "\n");
	}
	strbuf_puts(out, "\t\t\t]\n");
}

/* nats-server accepts only the seed itself here, not the path of a file. */
static void remotes(struct strbuf *out, const struct render_bus *bus, const char *reconnect)
{
	if (!bus->remotes && !strv_count(bus->stores))
		return;
	strbuf_printf(
		out,
		"leafnodes {\n\treconnect: \"%s\"\n\tremotes: [\n\t\t{\n\t\t\taccount: PLOYZ\n",
		reconnect);
	row(out, 3, "nkey", bus->seed);
	if (bus->remotes)
		strbuf_printf(out, "\t\t\tinclude \"%s\"\n", bus->remotes);
	else
		urls(out, bus->stores);
	strbuf_puts(out, "\t\t}\n\t]\n}\n");
}

/* Returns the seat's mesh address and `port` as host:port; the caller owns the result. */
static char *seat_address(const struct seat *seat, int port)
{
	_cleanup_free_ char *overlay = overlay_of_key(seat->public_key);

	return xasprintf("[%s]:%d", overlay, port);
}

/* A server starts with the first store of this list. If it loses its store, it tries those that
 * were advertised and are not listed, and then the first other one. */
char *render_remotes(const struct quorum *quorum, const char *machine, char *const *near)
{
	_cleanup_free_ struct ranked_seat *ranked = ranking_of_seats(quorum, machine, near);
	_cleanup_(strv_freep) char **stores = NULL;
	struct strbuf out = STRBUF_INIT;

	for (size_t i = 0; i < quorum->n_seats; i++)
		strv_push(&stores, seat_address(ranked[i].seat, STORE_PORT));
	strbuf_puts(&out, "\t\t\tno_randomize: true\n");
	urls(&out, stores);
	return strbuf_steal(&out);
}

/* Ends the daemons' account and begins the account for standard clients. The server answers a pull
 * request on any reply subject, regardless of permissions. A separate account is safe because none
 * of its subjects changes a stream. */
static void readers(struct strbuf *out, const char *password)
{
	const struct sign_in who = { .name = USER_READER, .password = password };
	_cleanup_(permissions_clear) struct permissions may;

	permissions_reader(&may);
	strbuf_puts(out, "\t\t]\n\t\texports: [\n"
			 "\t\t\t{ service: \"$JS.API.>\", response_type: stream }\n"
			 "\t\t\t{ service: \"$JS.FC.>\" }\n"
			 "\t\t\t{ stream: " READER_INBOXES " }\n"
			 "\t\t]\n\t}\n\tREADERS {\n\t\timports: [\n"
			 "\t\t\t{ stream: { account: PLOYZ, subject: " READER_INBOXES " } }\n");
	for (char **subject = may.publish; *subject; subject++)
		strbuf_printf(out, "\t\t\t{ service: { account: PLOYZ, subject: \"%s\" } }\n",
			      *subject);
	strbuf_puts(out, "\t\t]\n\t\tusers: [\n");
	user(out, &who, "STANDARD", &may);
}

static void key_users(struct strbuf *out, const struct render_bus *bus)
{
	_cleanup_(permissions_clear) struct permissions may = { 0 }, less = { 0 };

	permissions_local(USER_OPERATOR, bus->machine, &may);
	permissions_restricted(bus->machine, &less);
	for (char *const *key = bus->keys; key && *key; key++)
		user(out, &(struct sign_in){ .key = *key }, "STANDARD",
		     strv_contains(bus->restricted, *key) ? &less : &may);
}

char *render_bus(const struct render_bus *bus)
{
	struct strbuf out = STRBUF_INIT;

	head(&out, "The local bus of this machine", bus->machine, bus->listen);
	if (bus->tag)
		row(&out, 0, "server_tags", bus->tag);
	strbuf_puts(&out, "jetstream {\n");
	row(&out, 1, "domain", bus->machine);
	row(&out, 1, "store_dir", bus->data);
	file_store(&out);
	strbuf_puts(&out, "}\n");
	/* The server tries the stores in turn, and logs only every 250th failed attempt. */
	strbuf_puts(&out, "connect_error_reports: 250\nreconnect_error_reports: 250\n");
	remotes(&out, bus, "100ms");
	accounts_begin(&out, bus->machine, NULL);
	for (size_t i = 0; i < bus->n_users; i++) {
		const struct sign_in who = { .name = bus->users[i].name,
					     .password = bus->users[i].password };
		_cleanup_(permissions_clear) struct permissions may;

		permissions_local(who.name, bus->machine, &may);
		user(&out, &who, NULL, &may);
	}
	key_users(&out, bus);
	for (size_t i = 0; i < bus->n_users; i++)
		if (streq(bus->users[i].name, USER_OPERATOR))
			readers(&out, bus->users[i].password);
	accounts_end(&out);
	return strbuf_steal(&out);
}

char *render_guest(const struct render_bus *bus)
{
	struct strbuf out = STRBUF_INIT;

	head(&out, "The temporary bus for joining a cluster", bus->machine, bus->listen);
	remotes(&out, bus, "200ms");
	strbuf_puts(&out, "accounts {\n\tPLOYZ {\n\t\tusers: [\n\t\t\t{\n");
	row(&out, 4, "user", bus->users->name);
	row(&out, 4, "password", bus->users->password);
	strbuf_puts(&out, "\t\t\t}\n");
	accounts_end(&out);
	return strbuf_steal(&out);
}

/* A single store has no cluster block; with only a route to itself, it would elect no leader and
 * serve nothing. */
static void cluster(struct strbuf *out, const struct render_store *store, const struct seat *own)
{
	const struct quorum *quorum = store->quorum;
	_cleanup_free_ char *name = NULL, *listen = NULL;

	if (quorum->n_seats < 2)
		return;
	name = xasprintf("ployz-%lld-%s", (long long)quorum->generation, quorum->cluster);
	listen = seat_address(own, ROUTE_PORT);
	/* A migration uses this tag to place the first replica of each stream. */
	row(out, 0, "server_tags", own->machine);
	strbuf_puts(out, "cluster {\n");
	row(out, 1, "name", name);
	row(out, 1, "listen", listen);
	/* Use one connection per pair of stores instead of four, because each connection sends its
	 * own pings. */
	strbuf_puts(out, "\tpool_size: -1\n\tcompression: off\n");
	strbuf_puts(out, "\tauthorization {\n");
	row(out, 2, "user", "store");
	row(out, 2, "password", quorum->password);
	strbuf_puts(out, "\t}\n\troutes: [\n");
	/* The server's own route is listed too, because a new server derives the size of the quorum
	 * from this list. */
	for (size_t i = 0; i < quorum->n_seats; i++) {
		_cleanup_free_ char *address = seat_address(&quorum->seats[i], ROUTE_PORT);
		_cleanup_free_ char *url =
			xasprintf("nats-route://store:%s@%s", quorum->password, address);

		if (streq(quorum->seats[i].machine, store->latecomer))
			continue;
		strbuf_puts(out, "\t\t");
		quoted(out, url);
		strbuf_puts(out, "\n");
	}
	strbuf_puts(out, "\t]\n}\n");
}

static void administrator(struct strbuf *out, const struct render_store *store)
{
	const struct sign_in who = { .name = USER_ADMIN, .password = store->admin_password };
	_cleanup_(permissions_clear) struct permissions may;

	permissions_admin(store->closed, &may);
	user(out, &who, "STANDARD", &may);
}

static void leaf_users(struct strbuf *out, const struct render_store *store, bool guests)
{
	for (size_t i = 0; i < store->leaves->count; i++) {
		const struct leaf *leaf = &store->leaves->all[i];
		const struct sign_in who = { .key = leaf->key };
		_cleanup_(permissions_clear) struct permissions may = { 0 };

		if (leaf->guest != guests)
			continue;
		if (guests)
			permissions_guest(store->machine, leaf->machine, &may);
		else
			permissions_leaf(leaf->machine, &may);
		/* If no keys were listed, nats-server would permanently bind a leaf to the default
		 * account. A closed store therefore lists the keys, but only for a connection type
		 * that the store does not accept. */
		user(out, &who, store->closed ? "WEBSOCKET" : "LEAFNODE", &may);
	}
}

/* Ends the members' account and begins the guests' account. A leaf link can ignore permissions, but
 * cannot leave its account. All guests share one account, which exists even without guests, because
 * imports do not work in an account that a reload adds. Every account has the server's own
 * services, and nats-server 2.10 lets a request to these services specify another account; the
 * mappings discard such requests. */
static void guests_begin(struct strbuf *out, const char *machine)
{
	_cleanup_free_ char *admit = subject_make(SUBJECT_ADMIT, machine, NULL);

	strbuf_printf(out,
		      "\t\t]\n\t\texports: [ { service: \"%s\" } ]\n\t}\n"
		      "\tANONYMOUS { limits: { max_leafnodes: 0 } }\n\tGUESTS {\n"
		      "\t\timports: [ { service: { account: PLOYZ, subject: \"%s\" } } ]\n"
		      "\t\tmappings: { \"$JS.>\": \"refused.>\", \"$SYS.>\": \"refused.>\" }\n"
		      "\t\tusers: [\n",
		      admit, admit);
}

const char *render_store_environment(size_t machines)
{
	return machines >= LARGE_MACHINES ? "GOGC=100\n" : "";
}

char *render_store(const struct render_store *store)
{
	const struct seat *own = quorum_seat(store->quorum, store->machine);
	_cleanup_free_ char *name = replicas_server(own);
	const bool repaired = own->id && store->directory && str_starts(store->directory, own->id);
	_cleanup_free_ char *data =
		own->id ? xasprintf("%s/%s", store->data, repaired ? store->directory : own->id)
			: xstrdup(store->data);
	struct strbuf out = STRBUF_INIT;

	head(&out, "The store of the cluster", name, store->listen);
	/* sync_interval ensures that an acknowledged entry is on disk. */
	strbuf_puts(&out, "jetstream {\n\tdomain: \"" STORE_DOMAIN "\"\n");
	row(&out, 1, "store_dir", data);
	file_store(&out);
	strbuf_puts(&out,
		    store->closed && store->unsynced ? "}\n" : "\tsync_interval: always\n}\n");
	strbuf_puts(&out, "leafnodes {\n");
	row(&out, 1, "listen", store->leaf);
	/* With compression enabled, nats-server 2.10 executes commands before the link has
	 * authenticated, and crashes. */
	strbuf_puts(&out, "\tcompression: off\n");
	/* nats-server 2.10 accepts a link that presents neither a key nor a user, and binds it to
	 * this account. */
	strbuf_puts(&out, "\tauthorization { account: ANONYMOUS }\n}\n");
	cluster(&out, store, own);
	accounts_begin(&out, STORE_DOMAIN, own->id ? store->admin_password : NULL);
	/* The administrator connects from this machine; leaf links come from other machines. */
	administrator(&out, store);
	leaf_users(&out, store, false);
	guests_begin(&out, store->machine);
	leaf_users(&out, store, true);
	accounts_end(&out);
	return strbuf_steal(&out);
}
