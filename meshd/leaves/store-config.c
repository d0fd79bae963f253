/* Writes <run>/store/store.conf, with a user for each machine whose local bus may connect, and
 * rewrites it when the members change. */
#include "meshd/leaves/leaves.h"
#include "meshd/meshd.h"

#include <grp.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define CONFIG_FILE_MAX (8u << 20) /* the file for 200 machines takes 2 MiB */

static char *path_of(const struct meshd_config *config)
{
	return xasprintf("%s/store/store.conf", config->daemon.run);
}

/* systemd misses configuration changes made during a reload. If the file at this path exists after
 * the reload, the server is reloaded again. */
static char *reload_request_path(const struct meshd_config *config)
{
	return xasprintf("%s/store/reload", config->daemon.run);
}

/* host:port where the store on this machine accepts leaf links; owned by the caller. */
static char *store_config_listen(const struct meshd_config *config, const char *overlay)
{
	return overlay ? xasprintf("[%s]:%d", overlay, STORE_PORT) : xstrdup(config->leaf_listen);
}

/* On an installed system the server and meshd run as separate users, both in the directory's group.
 * Elsewhere one user runs everything. */
static int make_directory(const struct meshd_config *config, const char *name, mode_t others)
{
	_cleanup_free_ char *path = xasprintf("%s/%s", config->daemon.run, name);
	const struct group *group = geteuid() == 0 ? getgrnam("ployz-store") : NULL;
	int r = directory_make(path, 0700);

	if (r == 0 && group && chown(path, (uid_t)-1, group->gr_gid) < 0)
		r = -errno;
	if (r == 0 && chmod(path, group ? 0770 | others : 0700) < 0)
		r = -errno;
	return r < 0 ? log_errno(LOG_ERR, r, "cannot create the directory %s", path) : 0;
}

int store_config_directory(const struct meshd_config *config)
{
	int r = make_directory(config, "store", 0);

	return r < 0 ? r : make_directory(config, REMOTES_DIRECTORY, 05);
}

/* The mode of the directory decides who can read the file. */
static int write_file(const char *path, const char *text)
{
	int r = file_write_atomic(path, text, strlen(text), 0644);

	return r < 0 ? log_errno(LOG_ERR, r, "cannot write %s", path) : 0;
}

/* If an existing file is replaced, the file named by `request` (may be NULL) is created
 * afterwards. */
static int write_changed(const char *path, const char *text, const char *request)
{
	_cleanup_free_ char *last = NULL;
	int r;

	if (file_read(path, CONFIG_FILE_MAX, &last, NULL) == 0 && streq(last, text))
		return 0;
	r = write_file(path, text);
	return r == 0 && last && request ? write_file(request, "") : r;
}

int store_config_write(const struct meshd_config *config, const struct store_config *store)
{
	_cleanup_free_ char *leaf = store_config_listen(config, store->overlay);
	const struct render_store render = {
		.machine = store->machine,
		.listen = config->store_listen,
		.admin_password = store->admin_password,
		.data = config->store_data,
		.directory = store->directory,
		.leaf = leaf,
		.quorum = store->quorum,
		.closed = store->closed,
		.unsynced = store->unsynced,
		.latecomer = store->latecomer,
		.leaves = store->leaves,
	};
	_cleanup_free_ char *path = path_of(config), *text = render_store(&render);
	_cleanup_free_ char *request = store->may_run ? reload_request_path(config) : NULL;

	return write_changed(path, text, request);
}

int store_config_remotes(const struct meshd_config *config, const struct quorum_note *note,
			 const char *machine)
{
	_cleanup_free_ char *path = xasprintf("%s/" REMOTES_FILE, config->daemon.run);
	_cleanup_free_ char *text = render_remotes(note->current, machine, note->near);

	return write_changed(path, text, NULL);
}

/* The time is that of the wall clock, because the servers' units hide /proc/uptime. */
void store_config_mark_migration(const struct meshd_config *config)
{
	_cleanup_free_ char *path =
		xasprintf("%s/" REMOTES_DIRECTORY "/migrating", config->daemon.run);
	_cleanup_free_ char *text = xasprintf("%lld\n", (long long)time(NULL));

	write_changed(path, text, NULL);
}

static void remove_file(const char *path)
{
	if (unlink(path) < 0 && errno != ENOENT)
		log_errno(LOG_WARNING, errno, "cannot remove %s", path);
}

void store_config_remove(const struct meshd_config *config)
{
	_cleanup_free_ char *path = path_of(config), *request = reload_request_path(config);

	remove_file(path);
	remove_file(request);
}

/* --- while meshd runs */

struct store_users {
	struct meshd *meshd;
	struct projection *projection;
	struct map members; /* machine → struct member */
	char *admin_password;
	bool changed; /* the members have changed since they were last applied */
};

static const struct quorum *served_quorum(const struct meshd *meshd)
{
	return note_served(meshd->tracker->note, meshd->machine, meshd->tracker->switched);
}

static void on_entry(const char *subject, _unused_ uint64_t sequence, const char *data, size_t size,
		     void *userdata)
{
	struct store_users *users = userdata;
	_cleanup_free_ char *machine = NULL;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	void *member = NULL;

	if (!users->meshd->mesh)
		logins_take(users->meshd->logins, subject, data, size);
	if (!subject_match(SUBJECT_MEMBER, subject, &machine, NULL))
		return;
	if (data && codec_parse(&member_schema, data, size, CODEC_LENIENT, &member, &failure) < 0) {
		log_warning("cannot decode the last entry on %s: %s; keeping the previous one",
			    subject, failure.message);
		return;
	}
	/* Ignore a later record of a revoked machine; its removal stays in force. */
	if (member && !member_is_revoked(member) &&
	    revoked_has(users->meshd->revoked, machine, NULL)) {
		member_free(member);
		return;
	}
	member_free(member ? map_put(&users->members, machine, member)
			   : map_remove(&users->members, machine));
}

/* Check the store first, as for the mesh: if the store has lost entries, the machines that still
 * have those entries must stay connected. */
static void on_settled(const struct watermark *applied, void *userdata)
{
	struct store_users *users = userdata;

	if (!users->meshd->mesh)
		logins_settled(users->meshd->logins, applied);
	users->changed = true;
	poll_within(users->meshd, 0);
}

/* Closes the connections of removed machines; the server drops their users on reload but leaves the
 * connections open. */
static void close_removed(const struct store_users *users)
{
	_cleanup_(connections_clear) struct connections links = { 0 };
	int closed = 0, r = connections_add(&links, STORE_PORT, 0);
	bool any = false;

	for (struct map_item *i = NULL; (i = map_next(&users->members, i));) {
		const struct member *member = i->value;

		if (member->life_cycle != MACHINE_REMOVED)
			continue;
		any = true;
		for (size_t k = 0; r >= 0 && k < links.count; k++)
			if (connection_is_with(&links.all[k], member->public_key)) {
				r = connection_close(&links.all[k]);
				closed++;
			}
	}
	if (any && r < 0)
		log_errno(LOG_WARNING, r,
			  "cannot disconnect removed machines from the store; their connections "
			  "will time out in 12 s");
	else if (closed)
		log_notice("closed %d store connections from removed machines", closed);
}

/* If `judged` is set, the member records can be trusted; otherwise the peers of the mesh are
 * used. */
static int write_users(const struct store_users *users, bool judged)
{
	const struct meshd *meshd = users->meshd;
	const struct leaf self = { .machine = meshd->machine, .key = meshd->keys.bus };
	const struct quorum *served = served_quorum(meshd);
	_cleanup_(leaves_clear) struct leaves leaves;
	const struct store_config store = {
		.machine = meshd->machine,
		.admin_password = users->admin_password,
		.overlay = meshd->mesh ? meshd->mesh->overlay : NULL,
		.quorum = served,
		.directory = meshd->tracker->note->directory,
		.unsynced = meshd->tracker->unsynced,
		.latecomer = note_latecomer(meshd->tracker->note, meshd->machine),
		.may_run = true,
		.closed = served == meshd->tracker->note->next,
		.leaves = &leaves,
	};

	if (judged)
		leaves_of_members(&users->members, &self, &leaves);
	else
		leaves_of_peers(meshd->mesh ? meshd->mesh->peers : NULL, &self, &leaves);
	leaves_add_guests(&leaves, meshd->guests);
	users->meshd->reloading_until = boot_now_usec() + STORE_ASK_USEC;
	return store_config_write(meshd->config, &store);
}

void store_users_judged(struct store_users *users)
{
	if (!users || !users->changed || users->meshd->verdict.state != STORE_GOOD)
		return;
	users->changed = write_users(users, projection_applied(users->projection)->intent) < 0;
	if (users->meshd->mesh)
		close_removed(users);
}

int store_users_apply(struct meshd *meshd)
{
	int r;

	if (!served_quorum(meshd)) {
		store_users_free(steal(meshd->store_users));
		store_config_remove(meshd->config);
		return 0;
	}
	r = store_users_start(meshd);
	if (r < 0)
		return r;
	meshd->store_users->changed = true;
	return write_users(meshd->store_users, false);
}

void store_users_reattach(struct store_users *users)
{
	if (users)
		projection_reattach(users->projection);
}

void store_users_changed(struct store_users *users)
{
	if (!users)
		return;
	users->changed = true;
	store_users_judged(users);
}

int store_users_start(struct meshd *meshd)
{
	static const struct projection_ops ops = { .entry = on_entry, .settled = on_settled };
	_cleanup_free_ char *filter = subject_filter(SUBJECT_MEMBER);
	_cleanup_free_ char *operators = subject_filter(SUBJECT_OPERATOR);
	_cleanup_free_ char *password = subject_filter(SUBJECT_PASSWORD);
	const char *const members[] = { filter, NULL };
	const char *const with_logins[] = { filter, operators, password, NULL };
	const struct projection_options options = { .machine = meshd->machine,
						    .intent = meshd->mesh ? members : with_logins };
	struct store_users *users;

	if (meshd->store_users || !served_quorum(meshd))
		return 0;
	users = xcalloc(1, sizeof(*users));
	users->meshd = meshd;
	users->admin_password = identity_admin_password(meshd->config->daemon.credentials);
	if (!users->admin_password) {
		store_users_free(users);
		return -EINVAL;
	}
	users->projection = projection_new(meshd->bus, &options, &ops, users);
	meshd->store_users = users;
	return 0;
}

static void free_member(void *member)
{
	member_free(member);
}

void store_users_free(struct store_users *users)
{
	if (!users)
		return;
	projection_free(users->projection);
	map_clear(&users->members, free_member);
	secret_text_free(users->admin_password);
	free(users);
}
