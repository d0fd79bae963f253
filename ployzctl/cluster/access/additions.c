/* Lists what a removed operator has added, because each of these may be a way back in. creators.c
 * deals with its schedules. */
#include "lib/model/cluster/alert.h"
#include "lib/model/recovery/offsite.h"
#include "ployzctl/cluster/access/access.h"

struct additions {
	const struct keyring *keyring;
	const char *name;
	char **operators;
	struct map alerts; /* name → anything */
};

static void additions_clear(struct additions *additions)
{
	strv_free(additions->operators);
	map_clear(&additions->alerts, NULL);
}

/* A key stays on the list if another operator has changed its scopes since. */
static void take_operator(struct additions *additions, const struct stream_entry *entry,
			  const char *name)
{
	const struct operator_record *present = keyring_operator(additions->keyring, name);
	_cleanup_(operator_record_freep) struct operator_record *record = NULL;

	codec_parse(&operator_record_schema, entry->data, entry->size, CODEC_LENIENT,
		    (void **)&record, NULL);
	if (record && present && streq(record->operator_, additions->name) &&
	    !streq(name, additions->name) && streq(operator_key(record), operator_key(present)))
		strv_push_unique(&additions->operators, xstrdup(name));
}

static void take_entry(const struct stream_entry *entry, void *target)
{
	struct additions *additions = target;
	_cleanup_(alert_freep) struct alert *alert = NULL;
	_cleanup_free_ char *name = NULL;

	if (subject_match(SUBJECT_OPERATOR, entry->subject, &name, NULL)) {
		take_operator(additions, entry, name);
		return;
	}
	if (codec_parse(&alert_schema, entry->data, entry->size, CODEC_LENIENT, (void **)&alert,
			NULL) < 0)
		return;
	if (!alert->removed && streq(alert->operator_, additions->name))
		map_put(&additions->alerts, alert->name, additions);
	else
		map_remove(&additions->alerts, alert->name);
}

/* The log may no longer have the entry that has added an operator. */
static void print_addition(const char *name, const char *kind, const char *added,
			   const char *options)
{
	terminal_line(stderr,
		      "%s has added%s %s %s; unless you trust it, run `ployzctl %s rm %s%s`", name,
		      streq(kind, "operator") ? " or changed" : "", kind, added, kind, added,
		      options);
}

static void print_invites(const struct keyring *keyring, const struct map *invites,
			  const char *name)
{
	for (struct map_item *i = NULL; (i = map_next(invites, i));) {
		const struct invite *invite = i->value;

		if (streq(invite->operator_, name) && invite->machine &&
		    !map_get(&keyring->removed, invite->machine))
			print_addition(name, "machine", invite->machine, " --force");
	}
}

static void warn_of_backups(struct ployzctl *ctl, const struct operator_record *record)
{
	_cleanup_(secrets_clear) struct secrets settings = { 0 };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const struct secret *secret = NULL;

	if (!record || !record->system)
		return;
	if (secrets_read(ctl, SYSTEM_NAMESPACE, OFFSITE_SECRET, &settings, &failure) < 0)
		await_report(ctl, &failure);
	secret = secrets_find(&settings, SYSTEM_NAMESPACE, OFFSITE_SECRET);
	if (secret && secret->n_versions)
		terminal_line(stderr,
			      "warning: %s may have the keys of the off-site backups, and can then "
			      "read later ones too; run `ployzctl offsite set REPOSITORY "
			      "--recovery-file NEW` with an empty location",
			      record->name);
}

static void warn_of_access(const struct keyring *keyring, const char *name)
{
	const struct operator_record *record = keyring_operator(keyring, name);

	if (record && !record->no_password)
		terminal_line(stderr,
			      "warning: %s may have the password of a bus, and can then still read "
			      "the log; run `ployzctl operator rotate`",
			      name);
}

void additions_report(struct ployzctl *ctl, const struct keyring *keyring, const char *name)
{
	_cleanup_(keyring_clear) struct keyring present = { .members = MAP_INIT };
	_cleanup_(additions_clear) struct additions additions = { .keyring = &present,
								  .name = name };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(tokens_clear) struct map invites = MAP_INIT;
	_cleanup_free_ char *operators = subject_filter(SUBJECT_OPERATOR);
	_cleanup_free_ char *alerts = subject_filter(SUBJECT_ALERT);
	struct stream_scan scan = { .stream = STREAM_INTENT,
				    .filters = (const char *const[]){ operators, alerts, NULL },
				    .from = STREAM_FROM_ALL,
				    .take = take_entry,
				    .target = &additions };

	if (await_keyring(ctl, KEYRING_MACHINES, &present, &failure) < 0 ||
	    await_scan(ctl, &scan, &failure) < 0 || tokens_read(ctl, &invites, &failure) < 0)
		terminal_line(stderr, "cannot list what %s has added: %s; run `ployzctl events`",
			      name, failure.message ?: "interrupted");
	for (char **added = additions.operators; added && *added; added++)
		print_addition(name, "operator", *added, "");
	print_invites(&present, &invites, name);
	for (struct map_item *i = NULL; (i = map_next(&additions.alerts, i));)
		print_addition(name, "alert", i->key, "");
	warn_of_backups(ctl, keyring_operator(keyring, name));
	warn_of_access(keyring, name);
}
