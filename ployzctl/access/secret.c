/* `ployzctl secret set`, `ls`, `seal` and `rm`: manage values that only agentd and operators can
 * decrypt. */
#include <errno.h>
#include <unistd.h>

#include "lib/codec/text.h"
#include "ployzctl/access/access.h"

/* Long enough for an election in the store, during which leased retries its write. */
#define STORE_USEC (15 * 1000000ull)

/* Splits `NS/NAME` in place; the results point into `word`. Returns 0, or an exit code after
 * printing an error. */
static int secret_argument(char *word, const char **ret_ns, const char **ret_name)
{
	char *slash = strchr(word, '/');

	if (slash)
		*slash = '\0';
	if (slash && name_valid(word) && (name_valid(slash + 1) || registry_host(slash + 1))) {
		*ret_ns = word;
		*ret_name = slash + 1;
		return 0;
	}
	return session_refuse(FAILURE_INVALID, "use the form NAMESPACE/NAME, such as shop/db",
			      "cannot use secret '%s%s%s': not a valid name", word,
			      slash ? "/" : "", slash ? slash + 1 : "");
}

/* --- set */

struct set_options {
	char *file;
	bool raw;
};
static const struct config_row set_rows[] = {
	{ "file", CONFIG_STRING, offsetof(struct set_options, file), NULL, "FILE",
	  "file with the value (-f); by default, standard input", 0, 0 },
	{ "raw", CONFIG_BOOL, offsetof(struct set_options, raw), NULL, NULL,
	  "keep every byte, also of a single line of text", 0, 0 },
	CONFIG_END,
};
static const struct short_option set_shorts[] = { { 'f', "file" }, { 0, NULL } };

void secret_input_clear(struct secret_input *set)
{
	secret_value_free(set->value, set->size);
}

/* Removes what an editor has added to one line of text. */
static void take_line(struct secret_input *set, const char *from)
{
	char *line = text_line(set->value, set->size);
	size_t length = strcspn(set->value, "\r\n");

	if (line) {
		if (!str_starts(set->value, line))
			terminal_line(
				stderr,
				"note: %s is converted to plain UTF-8; --raw keeps every byte",
				from);
		secret_value_free(set->value, set->size);
		set->value = line;
		set->size = strlen(line);
		return;
	}
	/* This may be a line in an encoding of one byte, such as Windows-1252. */
	if (strlen(set->value) == set->size &&
	    (streq(set->value + length, "\n") || streq(set->value + length, "\r\n"))) {
		set->size = length;
		terminal_line(stderr,
			      "warning: %s is not text in UTF-8, and only its line end is removed; "
			      "save it as UTF-8, or use --raw",
			      from);
	} else if (str_starts(set->value, "\xff\xfe") || str_starts(set->value, "\xfe\xff")) {
		terminal_line(stderr,
			      "warning: %s looks like UTF-16, and is stored unchanged; if it is "
			      "text, save it as UTF-8",
			      from);
	}
}

int secret_input_read(struct secret_input *set, const char *file, const char *prompt)
{
	bool standard = !file || streq(file, "-");
	const char *from = standard ? "standard input" : file;
	char *typed;
	int r;

	if (standard && isatty(STDIN_FILENO)) {
		/* getpass reads one line without echoing it. */
		typed = getpass(prompt);
		if (!typed)
			return session_refuse(FAILURE_INVALID, "use --file FILE",
					      "cannot read the value from the terminal: %s",
					      strerror(errno));
		set->size = strlen(typed);
		set->value = xmemdup(typed, set->size);
		explicit_bzero(typed, set->size);
		return 0;
	}
	r = standard ? fd_read(STDIN_FILENO, SECRET_VALUE_MAX, &set->value, &set->size)
		     : file_read(file, SECRET_VALUE_MAX, &set->value, &set->size);
	if (r == -EFBIG)
		return session_refuse(FAILURE_TOO_LARGE, NULL,
				      "cannot store secret %s/%s: %s has more than %d bytes",
				      set->ns, set->name, from, SECRET_VALUE_MAX);
	if (r < 0)
		return session_refuse(FAILURE_INVALID,
				      "use --file FILE, or pipe the value to standard input",
				      "cannot read the value from %s: %s", from, strerror(-r));
	if (!set->raw)
		take_line(set, from);
	if (!set->size)
		return session_refuse(FAILURE_INVALID, NULL,
				      "cannot store secret %s/%s: %s is empty", set->ns, set->name,
				      from);
	return 0;
}

static void on_set(const struct failure *failure, void *answer, void *userdata)
{
	struct ployzctl *ctl = userdata;
	const struct secret_stored *stored = answer;

	if (failure) {
		session_fail(ctl, failure);
		return;
	}
	if (ctl->options.json)
		session_json(&secret_stored_schema, stored);
	else if (stored->version)
		printf("secret %s/%s: version %lld stored; it takes effect with the next deploy\n",
		       stored->ns, stored->name, (long long)stored->version);
	else
		printf("secret %s/%s removed\n", stored->ns, stored->name);
	session_end(ctl, EXIT_DONE);
}

static void send_version(const struct secret_input *set, int64_t running)
{
	const struct snapshot *snapshot = set->snapshot;
	const struct secret_about about = { set->ns, set->name, set->version };
	_cleanup_(secret_key_clear) struct secret_value_key key = { { 0 } };
	_cleanup_free_ char *sealed = secret_seal(&about, set->value, set->size, &key);
	_cleanup_free_ char *operator_ = session_operator();
	struct secret_set request = { .ns = (char *)set->ns,
				      .name = (char *)set->name,
				      .version = set->version,
				      .sealed = sealed,
				      .keep = running,
				      .operator_ = operator_ };

	request.recipients = recipients_missing(snapshot, NULL, &request.n_recipients);
	request.n_recipients = recipients_seal(request.recipients, request.n_recipients, &key);
	if (request.n_recipients)
		bus_ask(set->ctl->bus, SUBJECT_SECRET_SET, set->ctl->machine, &request, STORE_USEC,
			on_set, set->ctl, NULL);
	else
		session_end(set->ctl,
			    session_refuse(FAILURE_NOT_READY,
					   "run `ployzctl status` to check the machines",
					   "cannot seal secret %s/%s: no machine has published a "
					   "key",
					   set->ns, set->name));
	for (size_t i = 0; i < request.n_recipients; i++)
		codec_clear(&recipient_schema, &request.recipients[i]);
	free(request.recipients);
}

/* Returns the head's release, which the caller frees, or NULL if `entry` is not that release. A
 * store that has lost manifests reuses their sequences. */
static struct release *committed_release(const struct head *head, const struct stream_entry *entry)
{
	_cleanup_(release_freep) struct release *release = NULL;
	_cleanup_free_ char *hash = NULL;

	if (!entry || codec_parse(&release_schema, entry->data, entry->size, CODEC_LENIENT,
				  (void **)&release, NULL) < 0)
		return NULL;
	hash = manifest_hash(release->manifest);
	return streq(hash, head->hash) ? steal(release) : NULL;
}

/* A recovery can lose a version that the running instances use. If its number were assigned again,
 * the next deploy would consider them unchanged, and they would keep the old value. */
static void on_release(const struct failure *failure, const struct stream_entry *entry,
		       void *userdata)
{
	struct secret_input *set = userdata;
	_cleanup_(release_freep) struct release *release = NULL;
	int64_t running;

	if (failure) {
		session_fail(set->ctl, failure);
		return;
	}
	release = committed_release(snapshot_head(set->snapshot, set->ns)->head, entry);
	running = release ? secret_pinned(release->manifest, set->name) : 0;
	if (release)
		set->version = MAX2(set->version, running + 1);
	else
		set->version += SECRET_VERSIONS_SKIPPED;
	send_version(set, running);
}

static void on_snapshot(const struct snapshot *snapshot, void *userdata)
{
	struct secret_input *set = userdata;
	const struct snapshot_head *found = snapshot_head(snapshot, set->ns);

	set->snapshot = snapshot;
	if (found && found->head->release)
		stream_at(set->ctl->bus, STORE_DOMAIN, STREAM_MANIFESTS,
			  (uint64_t)found->head->release, REQUEST_USEC, on_release, set, NULL);
	else
		send_version(set, 0);
}

static void on_before(struct secret **secrets, size_t count, void *userdata)
{
	struct secret_input *set = userdata;

	set->version = count ? secrets[0]->last + 1 : 1;
	snapshot_read(set->ctl, on_snapshot, set);
}

int secret_input_store(struct secret_input *set)
{
	int code = session_open(set->ctl);

	if (code)
		return code;
	secrets_read(set->ctl, set->ns, set->name, on_before, set);
	return session_run(set->ctl);
}

int verb_secret_set(struct ployzctl *ctl, int argc, char **argv)
{
	_cleanup_(strv_freep) char **words = NULL;
	_cleanup_(secret_input_clear) struct secret_input set = { .ctl = ctl };
	struct set_options options = { 0 };
	CLEANUP_OPTIONS(set_rows, &options);
	int code = arguments_take(ctl, "secret set", set_rows, set_shorts, &options, argc, argv, 1,
				  1, &words);

	if (!code)
		code = secret_argument(words[0], &set.ns, &set.name);
	set.raw = options.raw;
	if (!code)
		code = secret_input_read(&set, options.file, "Value: ");
	if (!code)
		code = secret_input_store(&set);
	return MAX2(code, 0);
}

/* --- ls */

static size_t count_machines(const struct secret_version *version)
{
	size_t count = 0;

	for (size_t i = 0; i < version->n_recipients; i++)
		count += name_valid(version->recipients[i].to);
	return count;
}

static void add_row(struct table *table, const struct secret *secret, const char *label)
{
	const struct secret_version *last = secret_version(secret, 0);
	_cleanup_free_ char *name = xasprintf("%s/%s", secret->ns, label);
	_cleanup_free_ char *version = xasprintf("%lld", (long long)last->version);
	_cleanup_free_ char *oldest = xasprintf("%lld", (long long)secret->versions[0].version);
	_cleanup_free_ char *machines = xasprintf("%zu", count_machines(last));
	_cleanup_free_ char *age = age_of(last->since, time_now_usec());

	table_row(table, name, version, oldest, machines, age, last->operator_);
}

/* Prints the wire object without the sealed value and keys. */
static void print_json(struct secret *secret)
{
	for (size_t i = 0; i < secret->n_versions; i++) {
		struct secret_version *version = &secret->versions[i];

		free(steal(version->sealed));
		for (size_t j = 0; j < version->n_recipients; j++)
			free(steal(version->recipients[j].key));
	}
	session_json(&secret_schema, secret);
}

struct listing {
	struct ployzctl *ctl;
	const char *ns;	 /* NULL: all namespaces */
	bool registries; /* only registry credentials */
};

static void print_list(const struct listing *listing, struct secret **secrets, size_t count)
{
	struct ployzctl *ctl = listing->ctl;
	const char *const heading[] = { listing->registries ? "REGISTRY" : "SECRET",
					"VERSION",
					"KEPT FROM",
					"MACHINES",
					"AGE",
					"BY",
					NULL };
	_cleanup_(table_clear) struct table table = { 0 };

	table_init(&table, heading);
	table.optional = "KEPT FROM,BY,MACHINES";
	for (size_t i = 0; i < count; i++) {
		const char *label =
			listing->registries ? registry_host(secrets[i]->name) : secrets[i]->name;

		/* Skip secrets without versions; they have been removed. */
		if (!label || !secrets[i]->n_versions)
			continue;
		if (ctl->options.json)
			print_json(secrets[i]);
		else
			add_row(&table, secrets[i], label);
	}
	if (!ctl->options.json)
		table_print(&table);
	session_end(ctl, EXIT_DONE);
}

static void on_none(void *userdata)
{
	print_list(userdata, NULL, 0);
}

/* The namespace's existence is checked only if no secrets were found, because a namespace may have
 * secrets before its first deploy. */
static void on_list(struct secret **secrets, size_t count, void *userdata)
{
	const struct listing *listing = userdata;

	if (listing->ns && !count)
		namespace_require(listing->ctl, listing->ns, on_none, userdata);
	else
		print_list(listing, secrets, count);
}

int secret_list(struct ployzctl *ctl, bool registries, int argc, char **argv)
{
	struct listing listing = { .ctl = ctl, .registries = registries };
	_cleanup_(strv_freep) char **words = NULL;
	int code = session_begin(ctl, registries ? "registry ls" : "secret ls", argc, argv, 0, 1,
				 namespace_argument, &words);

	if (code)
		return MAX2(code, 0);
	listing.ns = words ? words[0] : NULL;
	secrets_read(ctl, listing.ns, NULL, on_list, &listing);
	return session_run(ctl);
}

int verb_secret_ls(struct ployzctl *ctl, int argc, char **argv)
{
	return secret_list(ctl, false, argc, argv);
}

/* --- seal */

/* Returns 0 if a member can decrypt the latest version, or an exit code after printing an error. */
static int require_readable(const struct keyring *keyring, const char *ns, const char *name)
{
	_cleanup_free_ char *subject = secret_subject(ns, name);
	_cleanup_free_ char *set = secret_set_command(ns, name);
	_cleanup_free_ char *hint = xasprintf("store the value with `%s`", set);
	const struct secret *secret = map_get(&keyring->secrets, subject);
	const struct secret_version *last = secret ? secret_version(secret, 0) : NULL;
	_cleanup_(strv_freep) char **holders = last ? keyring_holders(keyring, last) : NULL;

	return holders ? 0
		       : session_refuse(FAILURE_NOT_FOUND, hint, "cannot seal secret %s/%s: %s", ns,
					name,
					last ? "no member can decrypt it" : "it does not exist");
}

int verb_secret_seal(struct ployzctl *ctl, int argc, char **argv)
{
	_cleanup_(strv_freep) char **words = NULL;
	_cleanup_(keyring_clear) struct keyring keyring = { .members = MAP_INIT };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const char *ns = NULL, *name = NULL;
	int code = arguments_take(ctl, "secret seal", NULL, NULL, NULL, argc, argv, 0, 1, &words);

	if (!code && words)
		code = secret_argument(words[0], &ns, &name);
	if (!code)
		code = session_open(ctl);
	if (code)
		return MAX2(code, 0);
	if (custody_read(ctl, KEYRING_ALL, &keyring, &failure) < 0)
		return await_report(ctl, &failure);
	code = name ? require_readable(&keyring, ns, name) : 0;
	return code ? code : custody_seal_all(ctl, &keyring, ns, name);
}

/* --- rm */

struct rm_options {
	bool yes;
};
static const struct config_row rm_rows[] = {
	{ "yes", CONFIG_BOOL, offsetof(struct rm_options, yes), NULL, NULL,
	  "do not ask for confirmation", 0, 0 },
	CONFIG_END,
};

int secret_delete(struct ployzctl *ctl, const char *ns, const char *name)
{
	_cleanup_free_ char *operator_ = session_operator();
	const struct secret_ref ref = { (char *)ns, (char *)name, operator_ };
	int code = session_open(ctl);

	if (code)
		return code;
	bus_ask(ctl->bus, SUBJECT_SECRET_RM, ctl->machine, &ref, STORE_USEC, on_set, ctl, NULL);
	return session_run(ctl);
}

int verb_secret_rm(struct ployzctl *ctl, int argc, char **argv)
{
	_cleanup_(strv_freep) char **words = NULL;
	_cleanup_free_ char *question = NULL, *what = NULL;
	const char *ns = NULL, *name = NULL;
	struct rm_options options = { false };
	int code =
		arguments_take(ctl, "secret rm", rm_rows, NULL, &options, argc, argv, 1, 1, &words);

	if (!code)
		code = secret_argument(words[0], &ns, &name);
	if (code)
		return MAX2(code, 0);
	question = xasprintf("Remove every version of secret %s/%s? Rollbacks to revisions that "
			     "use it will fail.",
			     ns, name);
	what = xasprintf("remove secret %s/%s", ns, name);
	return session_confirm(options.yes, question, what, &code) ? secret_delete(ctl, ns, name)
								   : code;
}
