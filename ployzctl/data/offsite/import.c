/* Stores the secrets, policies, certificates and schedules of a catalogue, through the requests
 * that an operator's commands use. What the cluster already has stays, so each step can be
 * repeated. */
#include "lib/model/cluster/alert.h"
#include "lib/model/gateway/tls.h"
#include "lib/model/manifest/policy.h"
#include "ployzctl/data/offsite/restore.h"

static int ask(struct ployzctl *ctl, enum subject_id subject, const void *request, uint64_t usec)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (await_answer(ctl, subject, request, usec, NULL, &failure) < 0)
		return await_report(ctl, &failure);
	return 0;
}

/* --- secrets */

/* Whether a restore imports the secret. The secrets of the off-site settings and of alerts are left
 * out, because they belong to the original cluster. */
static bool is_portable(const struct secret *secret)
{
	return secret->n_versions &&
	       !(streq(secret->ns, SYSTEM_NAMESPACE) &&
		 (streq(secret->name, OFFSITE_SECRET) || str_starts(secret->name, ALERT_SECRET)));
}

static void read_saved(const struct catalogue *catalogue, const char *ns, struct secrets *list)
{
	for (size_t i = 0; i < catalogue->records.count; i++) {
		_cleanup_(secret_freep) struct secret *secret =
			record_decode(&catalogue->records.items[i], SUBJECT_SECRET);

		if (secret && streq(secret->ns, ns) && is_portable(secret))
			*array_add(list->items, list->count) = steal(secret);
	}
}

/* A decrypted version. */
struct plain {
	struct secret_value_key key;
	char *value; /* NULL: it cannot be decrypted */
	size_t size;
};

static void plain_clear(struct plain *plain)
{
	secret_key_clear(&plain->key);
	secret_value_free(plain->value, plain->size);
}

static void plain_open(struct plain *ret, const struct secret *secret,
		       const struct secret_version *version, const char *private_key)
{
	const struct secret_about about = { secret->ns, secret->name, version->version };

	if (version_open(version, private_key, &ret->key))
		secret_open(&about, version->sealed, &ret->key, &ret->value, &ret->size);
}

static struct recipient *members_of(const struct snapshot *snapshot, const struct plain *plain,
				    size_t *ret_count)
{
	struct recipient *list = recipients_missing(snapshot, NULL, ret_count);

	*ret_count = recipients_seal(list, *ret_count, &plain->key);
	return list;
}

/* Returns the version of the cluster's secret that has this value, or 0. */
static int64_t find_equal(const struct ployzctl *ctl, const struct secret *current,
			  const struct secret_version *saved, const struct plain *plain)
{
	for (size_t i = current ? current->n_versions : 0; i-- > 0;) {
		const struct secret_version *version = &current->versions[i];
		_cleanup_(plain_clear) struct plain own = { .value = NULL };

		plain_open(&own, current, version, ctl->context.key);
		if (streq(version->sealed, saved->sealed) ||
		    (own.value && own.size == plain->size &&
		     memcmp(own.value, plain->value, own.size) == 0))
			return version->version;
	}
	return 0;
}

/* One secret that is being imported. */
struct arriving {
	const struct importing *importing;
	const struct secret *saved;
	const struct secret *current; /* NULL: the cluster has never had it */
	int64_t last;		      /* the highest number that is taken */
	int64_t running;	      /* the version that the cluster's revision uses, or 0 */
	const struct secret_version *stored; /* the last one that store_version() has written */
};

/* Stores the version in the cluster, under its old number if that number is still free. */
static int store_version(struct arriving *arriving, const struct secret_version *version,
			 struct plain *plain)
{
	const struct secret *saved = arriving->saved;
	const struct secret_about about = { saved->ns, saved->name,
					    MAX2(version->version, arriving->last + 1) };
	_cleanup_(secret_set_freep) struct secret_set *set = codec_new(&secret_set_schema);

	*set = (struct secret_set){ .ns = xstrdup(about.ns),
				    .name = xstrdup(about.name),
				    .version = about.version,
				    .keep = arriving->running,
				    .origin = saved->origin,
				    .by_hand = version->by_hand };
	if (about.version == version->version)
		set->sealed = xstrdup(version->sealed);
	else
		set->sealed = secret_seal(&about, plain->value, plain->size, &plain->key);
	set->recipients = members_of(arriving->importing->snapshot, plain, &set->n_recipients);
	disclosure_inherit(arriving->importing->ctl, version, &set->known_to);
	arriving->last = about.version;
	arriving->stored = version;
	return ask(arriving->importing->ctl, SUBJECT_SECRET_SET, set, CHANGE_USEC);
}

/* Points the manifest's references to a saved version at the cluster's version with the same value,
 * which is stored if necessary. Negates the new number to mark a reference as done;
 * import_secrets() restores the sign. */
static int import_used(struct arriving *arriving, const struct secret_version *version,
		       struct manifest *manifest, const struct secret_version *own, bool may_store)
{
	const struct importing *importing = arriving->importing;
	const struct secret *saved = arriving->saved;
	_cleanup_(plain_clear) struct plain plain = { .value = NULL };
	size_t count = 0;
	_cleanup_free_ struct setting **users =
		secrets_references(manifest, saved->name, version->version, &count);
	int64_t number = 0;
	int code = 0;

	if (count)
		plain_open(&plain, saved, version, importing->recovery->log_key);
	if (!plain.value)
		return 0;
	number = find_equal(importing->ctl, arriving->current, version, &plain);
	if (!number && !may_store)
		return session_refuse(
			FAILURE_REFUSED,
			"run `ployzctl secret seal`, and repeat the command as root on "
			"a machine",
			"cannot restore secret %s/%s: this context cannot decrypt its "
			"last version, which must stay the last",
			saved->ns, saved->name);
	if (!number) {
		code = store_version(arriving, version, &plain);
		number = arriving->last;
	}
	if (own && number != own->version)
		terminal_line(stderr,
			      "warning: secret %s/%s has changed since the backup: the restored "
			      "revision gets the old value, and the next deploy the last one",
			      saved->ns, saved->name);
	for (size_t i = 0; i < count; i++)
		users[i]->version = -number;
	return code;
}

/* Returns the cluster's last version, or NULL if it has none that an operator has set: an
 * interrupted restore may have stored only the version that the manifest uses. */
static const struct secret_version *own_last(const struct arriving *arriving)
{
	const struct secret *saved = arriving->saved;
	const struct secret_version *last =
		arriving->current ? secret_version(arriving->current, 0) : NULL;

	for (size_t i = 0; last && i + 1 < saved->n_versions; i++)
		if (streq(saved->versions[i].sealed, last->sealed))
			return NULL;
	return last;
}

/* No manifest names the version of the variables that is in force, so all of them are needed. */
static int import_variables(struct arriving *arriving)
{
	const struct secret *saved = arriving->saved;
	int code = 0;

	for (size_t i = 0; !code && i + 1 < saved->n_versions; i++) {
		_cleanup_(plain_clear) struct plain plain = { .value = NULL };

		plain_open(&plain, saved, &saved->versions[i],
			   arriving->importing->recovery->log_key);
		if (plain.value)
			code = store_version(arriving, &saved->versions[i], &plain);
	}
	return code;
}

/* Imports the versions that the manifest uses, and then the last version, which later deploys take.
 * The cluster's own last value stays the last, because the value in the backup may have been
 * revoked. */
static int import_secret(struct arriving *arriving, struct manifest *manifest)
{
	const struct importing *importing = arriving->importing;
	const struct secret *saved = arriving->saved;
	const struct secret_version *own = own_last(arriving);
	const struct secret_version *last = own ?: secret_version(saved, 0);
	_cleanup_(plain_clear) struct plain plain = { .value = NULL };
	int code = 0;

	plain_open(&plain, saved, last,
		   own ? importing->ctl->context.key : importing->recovery->log_key);
	if (!own && streq(saved->name, SECRET_VARIABLES))
		code = import_variables(arriving);
	for (size_t i = 0; !code && i < saved->n_versions; i++)
		code = import_used(arriving, &saved->versions[i], manifest, own,
				   !own || plain.value);
	if (code || !plain.value || arriving->stored == last || (own && !arriving->stored))
		return code;
	return store_version(arriving, last, &plain);
}

/* Does not reuse a version number that running instances use, even if the store has lost that
 * version. */
int import_secrets(const struct importing *importing, const char *ns, struct manifest *manifest)
{
	const struct snapshot_head *last = snapshot_head(importing->snapshot, ns);
	const bool runs = last && last->head->n_services;
	_cleanup_(secrets_clear) struct secrets saved = { 0 }, current = { 0 };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(release_freep) struct release *running = NULL;
	int code = 0;

	if (strv_contains(importing->snapshot->undecodable, ns))
		return namespace_report_missing(importing->snapshot, ns);
	read_saved(importing->catalogue, ns, &saved);
	if (secrets_read(importing->ctl, ns, NULL, &current, &failure) < 0 ||
	    (runs && secrets_running_release(importing->ctl, last->head, &running, &failure) < 0))
		return await_report(importing->ctl, &failure);
	for (size_t i = 0; !code && i < saved.count; i++) {
		const struct secret *own = secrets_find(&current, ns, saved.items[i]->name);
		struct arriving arriving = {
			.importing = importing,
			.saved = saved.items[i],
			.current = own,
			.last = own ? own->last : 0,
			.running = running ? secret_pinned(running->manifest, saved.items[i]->name)
					   : 0,
		};

		arriving.last = MAX2(arriving.last, arriving.running);
		if (runs && !running)
			arriving.last += SECRET_VERSIONS_SKIPPED;
		code = import_secret(&arriving, manifest);
	}
	for (size_t i = 0; !code && manifest && i < manifest->n_services; i++)
		for (struct setting *at = NULL;
		     (at = service_any_secret(&manifest->services[i], at));) {
			if (at->version >= 0)
				terminal_line(
					stderr,
					"warning: the backup lacks secret %s/%s, so service %s "
					"gets the cluster's last version",
					ns, at->secret, manifest->services[i].name);
			at->version = MAX2(-at->version, 0);
		}
	return code;
}

void import_reseal(const struct importing *importing, const char *ns, struct secrets *list)
{
	read_saved(importing->catalogue, ns, list);
	for (size_t i = 0; i < list->count; i++)
		for (size_t j = 0; j < list->items[i]->n_versions; j++) {
			struct secret_version *version = &list->items[i]->versions[j];
			_cleanup_(plain_clear) struct plain plain = { .value = NULL };

			plain_open(&plain, list->items[i], version, importing->recovery->log_key);
			while (version->n_recipients)
				codec_clear(&recipient_schema,
					    &version->recipients[--version->n_recipients]);
			free(steal(version->recipients));
			if (plain.value)
				version->recipients = members_of(importing->snapshot, &plain,
								 &version->n_recipients);
		}
}

/* --- policies */

struct policy *import_saved_policy(const struct catalogue *catalogue, const char *ns)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_POLICY, ns, NULL);

	for (size_t i = 0; i < catalogue->records.count; i++)
		if (streq(catalogue->records.items[i].subject, subject))
			return record_decode(&catalogue->records.items[i], SUBJECT_POLICY);
	return NULL;
}

int import_policy(const struct importing *importing, const char *ns)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_POLICY, ns, NULL);
	const struct entry_query query = { .stream = STREAM_INTENT, .subject = subject };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(policy_freep) struct policy *policy =
		import_saved_policy(importing->catalogue, ns);
	_cleanup_free_ struct stream_entry *entry = NULL;

	if (!policy)
		return 0;
	if (await_raw_entry(importing->ctl, &query, &entry, &failure) < 0)
		return await_report(importing->ctl, &failure);
	if (entry)
		return 0;
	return ask(importing->ctl, SUBJECT_POLICY_SET,
		   &(struct policy_change){ .policy = policy, .privileges = true }, SEAL_USEC);
}

char **import_namespaces(const struct catalogue *catalogue)
{
	char **names = NULL;

	for (size_t i = 0; i < catalogue->records.count; i++) {
		const char *subject = catalogue->records.items[i].subject;
		_cleanup_free_ char *ns = NULL;

		if ((subject_match(SUBJECT_POLICY, subject, &ns, NULL) ||
		     subject_match(SUBJECT_SECRET, subject, &ns, NULL)) &&
		    name_valid(ns))
			strv_push_unique(&names, steal(ns));
	}
	return names;
}

/* --- certificates */

/* Replaces the entry's key by one that is sealed to certd. Returns false if that is not possible.
 */
static bool rewrap(const struct importing *importing, const struct secret *gateway,
		   struct tls_entry *entry)
{
	const struct machine_facts *facts =
		snapshot_machine_facts(importing->snapshot, importing->ctl->machine);

	for (size_t i = 0; facts && facts->certd_key && i < gateway->n_versions; i++) {
		_cleanup_(plain_clear) struct plain private_key = { .value = NULL };
		_cleanup_(secret_key_clear) struct secret_value_key key = { { 0 } };

		plain_open(&private_key, gateway, &gateway->versions[i],
			   importing->recovery->log_key);
		if (!private_key.value || secret_unwrap(entry->key, private_key.value, &key) < 0)
			continue;
		free(entry->key);
		entry->key = secret_wrap(&key, facts->certd_key);
		return entry->key;
	}
	return false;
}

static int import_entries(const struct importing *importing, const struct secret *gateway,
			  const struct manifest *manifest)
{
	const struct record_list *records = &importing->catalogue->records;
	int code = 0;

	for (size_t i = 0; !code && i < records->count; i++) {
		_cleanup_(tls_entry_freep) struct tls_entry *entry =
			record_decode(&records->items[i], SUBJECT_TLS_ENTRY);
		bool wanted = false;

		if (!entry || !entry->sealed || !entry->key)
			continue;
		if (!manifest)
			wanted = streq(entry->name, ENTRY_ACCOUNT) || streq(entry->name, ENTRY_CA);
		else if (str_starts(entry->name, ENTRY_HOST))
			wanted = lineage_has_host(manifest, entry->name + strlen(ENTRY_HOST));
		if (wanted && rewrap(importing, gateway, entry))
			code = ask(importing->ctl, SUBJECT_CERT_IMPORT, entry, CERTD_USEC);
		else if (wanted)
			terminal_line(stderr, "warning: cannot decrypt %s in the backup",
				      entry->name);
	}
	return code;
}

int import_certificates(const struct importing *importing, const struct manifest *manifest)
{
	_cleanup_(secrets_clear) struct secrets saved = { 0 };
	const struct secret none = { .ns = NULL };

	read_saved(importing->catalogue, TLS_NAMESPACE, &saved);
	return import_entries(importing, secrets_find(&saved, TLS_NAMESPACE, TLS_KEY) ?: &none,
			      manifest);
}

/* --- schedules */

/* Replaces the machine after --on with its successor. Changes only `volume` commands, because in
 * other schedules --on could be an argument of the user's own command. */
static void map_machine(const struct layout *layout, char **command)
{
	if (!streq(command[0], "volume"))
		return;
	for (char **word = command + 1; *word; word++) {
		const size_t skipped = str_starts(*word, "--on=") ? strlen("--on=") : 0;
		const char *successor = layout_successor(layout, *word + skipped);

		if (successor && (skipped || streq(word[-1], "--on"))) {
			free(*word);
			*word = xasprintf("%s%s", skipped ? "--on=" : "", successor);
		}
	}
}

int import_schedules(const struct importing *importing, const struct layout *layout)
{
	const struct record_list *records = &importing->catalogue->records;
	_cleanup_(timetable_clear) struct timetable current = { 0 };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int code = 0;

	if (schedules_read(importing->ctl, importing->snapshot, &current, &failure) < 0)
		return await_report(importing->ctl, &failure);
	for (size_t i = 0; i < records->count && !importing->ctl->ended; i++) {
		_cleanup_(schedule_record_freep) struct schedule_record *schedule =
			record_decode(&records->items[i], SUBJECT_SCHEDULE);
		int result = 0;

		if (!schedule || !schedule->command ||
		    timetable_schedule(map_get(&current.rows, schedule->name)))
			continue;
		schedule->paused = true;
		map_machine(layout, schedule->command);
		result = ask(importing->ctl, SUBJECT_SCHEDULE_ADD, schedule, CHANGE_USEC);
		code = code ?: result;
	}
	return code;
}

/* --- the settings; the schedule of the backups is already there, and paused */

static void note_backups(struct turn *turn, const struct restoration *restoration,
			 const struct listed_backup *backup)
{
	const struct catalogue *used = NULL;

	for (size_t i = 0; i < restoration->n_volumes; i++)
		if (restoration->volumes[i].part &&
		    streq(restoration->volumes[i].catalogue->id, backup->id))
			used = restoration->volumes[i].catalogue;
	if (streq(restoration->catalogue->id, backup->id))
		used = restoration->catalogue;
	if (used)
		saved_note(turn->state, used, catalogue_namespace(used, restoration->ns), false);
}

/* Returns the newest retention rules. Only warns if the rules cannot be read, because the operator
 * may use --at to avoid a damaged backup. */
static struct offsite_settings *read_rules(const struct backup_source *source)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct offsite_settings *rules = codec_new(&offsite_settings_schema);

	if (catalogue_read_rules(&source->repository, &source->list, rules, &failure) == 0)
		return rules;
	terminal_line(stderr,
		      "warning: %s; all backups stay until you run `ployzctl offsite set %s --keep "
		      "RULES`",
		      failure.message ?: "cannot read the rules of retention",
		      source->recovery->repository);
	free(rules->keep);
	rules->keep = xstrdup("all");
	return rules;
}

static int store_settings(const struct backup_source *source, const struct offsite_settings *rules)
{
	struct offsite_settings settings = *rules;
	int code = 0;

	settings.recovery = source->recovery;
	code = settings_store(source->repository.ctl, &settings);
	if (!code && source->changed)
		terminal_line(stderr,
			      "the cluster has the new settings of the repository, but the "
			      "recovery file does not; write a new one with `ployzctl offsite set "
			      "%s --recovery-file FILE`",
			      source->recovery->repository);
	return code;
}

int import_settings(const struct backup_source *source, const struct restoration *restorations,
		    size_t count)
{
	struct ployzctl *ctl = source->repository.ctl;
	_cleanup_(offsite_settings_freep) struct offsite_settings *own = NULL;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(turn_clear) struct turn turn = { 0 };

	if (settings_read(ctl, &own, &failure) < 0)
		return await_report(ctl, &failure);
	if (own && !(source->changed && streq(own->recovery->log_key, source->recovery->log_key)))
		return 0;
	if (own && streq(own->recovery->repository, source->recovery->repository))
		return store_settings(source, own);
	if (!own)
		own = read_rules(source);
	if (turn_take(ctl, &turn, &failure) < 0)
		return await_report(ctl, &failure);
	turn_use_repository(&turn, source->recovery->repository);
	/* Records the chosen chain only if the repository has a rival. Without a record the cluster
	 * follows the repository's only chain, as a drill must. */
	if (chain_rival(&source->list))
		chain_record(&source->list, NULL, turn.state);
	for (size_t i = source->list.count; i-- > 0;)
		for (size_t j = 0; j < count; j++)
			note_backups(&turn, &restorations[j], &source->list.backups[i]);
	if (turn_release(&turn, &failure) < 0)
		return await_report(ctl, &failure);
	return store_settings(source, own);
}
