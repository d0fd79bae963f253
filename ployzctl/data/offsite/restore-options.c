/* Checks the command line of `ployzctl offsite restore`, and words the one that continues it. */
#include <ctype.h>
#include <fnmatch.h>

#include "ployzctl/data/offsite/restore.h"

static const struct config_row rows[] = {
	OPTIONS_SOURCE(struct restore_options),
	OPTION_AT(struct restore_options),
	{ "map", CONFIG_STRV, offsetof(struct restore_options, maps), NULL, "OLD=NEW",
	  "let a machine take the place of one in the backup; may be repeated\n"
	  "By default, that is the member with the same name, or else an active member that "
	  "has the fewest so far. Placements and schedules follow the map. A volume stays "
	  "on its machine if that answers.",
	  0, 0 },
	{ "as", CONFIG_STRING, offsetof(struct restore_options, as), NULL, "NEW",
	  "restore the namespace as a branch with this name", 0, 0 },
	{ "host", CONFIG_STRV, offsetof(struct restore_options, hosts), NULL, "OLD=NEW",
	  "with --as, keep the routes of a host under a new name; may be repeated", 0, 0 },
	{ "copy-secrets", CONFIG_BOOL, offsetof(struct restore_options, copy_secrets), NULL, NULL,
	  "with --as, copy a secret also if an earlier branch had its own", 0, 0 },
	{ "allow-outside", CONFIG_BOOL, offsetof(struct restore_options, allow_outside), NULL, NULL,
	  "with --as, let its containers reach the outside, with the secrets of the source", 0, 0 },
	{ "internal", CONFIG_BOOL, offsetof(struct restore_options, internal), NULL, NULL,
	  "let the containers of each namespace reach only each other; the default with --as\n"
	  "The command refuses a volume, a namespace that has services and is not internal, "
	  "and a service that an internal branch cannot have. Later deploys and restores "
	  "keep the isolation. To end it and keep the data, run `ns rm`, and then `deploy "
	  "--not-a-copy`.",
	  0, 0 },
	{ "abandon", CONFIG_BOOL, offsetof(struct restore_options, abandon), NULL, NULL,
	  "give up an unfinished restore, and delete what it has downloaded\n"
	  "The images and records that the restore has imported stay.",
	  0, 0 },
	OPTION_YES(""),
	OPTION_DEPLOY_DRY_RUN,
	OPTION_DEPLOY_WHY,
	OPTION_WAIT,
	OPTION_DEPLOY_VERBOSE,
	CONFIG_END,
};
const struct verb_options options_offsite_restore = { rows, sizeof(struct restore_options), NULL };

int restore_argument(const char *word)
{
	_cleanup_free_ char *ns = NULL, *volume = NULL;

	if (fnmatch("*.recovery", word, 0) == 0)
		return session_refuse(FAILURE_INVALID, "name a recovery file with --from",
				      "cannot restore '%s': not a namespace or a volume", word);
	return lookup_target(word, &ns, &volume);
}

int restore_check_options(const struct restore_options *options, const char *ns, const char *volume,
			  struct pairs *chosen)
{
	if (options->abandon && (!ns || options->as))
		return session_refuse(FAILURE_INVALID,
				      "use the command that `ployzctl status` prints",
				      "cannot use --abandon: it takes the namespace or volume that "
				      "was being restored, without --as");
	if (volume && options->as)
		return session_refuse(
			FAILURE_INVALID, "name only the namespace",
			"cannot restore volume %s/%s with --as: a branch has all volumes", ns,
			volume);
	if (!ns && (!options->source.from || options->as))
		return session_refuse(FAILURE_INVALID,
				      options->as
					      ? "name the namespace"
					      : "name its recovery file with --from, or name one "
						"namespace",
				      "cannot restore a whole cluster%s",
				      options->as ? " with --as" : " without --from");
	if (!options->as && (options->hosts || options->copy_secrets))
		return session_refuse(FAILURE_INVALID, "add --as NEW",
				      "cannot use --host or --copy-secrets: they are for a branch");
	if (!options->as && options->allow_outside)
		return session_refuse(FAILURE_INVALID, "add --as NEW, or leave it out",
				      "cannot use --allow-outside: it is for a branch");
	if (volume && options->internal)
		return session_refuse(FAILURE_INVALID, "restore the namespace with --as NEW",
				      "cannot use --internal: volume %s/%s returns to its services",
				      ns, volume);
	if (options->as && streq(options->as, ns))
		return session_refuse(FAILURE_INVALID, "choose another name, or leave out --as",
				      "cannot restore namespace %s as a branch of itself",
				      options->as);
	for (char **word = options->maps; word && *word; word++) {
		_cleanup_free_ char *old = xstrndup(*word, strcspn(*word, "="));
		const char *rest = *word + strlen(old);

		if (!*rest)
			return session_refuse(FAILURE_INVALID, "write OLD=NEW",
					      "cannot use --map '%s': not two machines", *word);
		pairs_add(chosen, old, rest + 1);
	}
	return (options->as ? namespace_argument(options->as) : 0)
		       ?: (options->maps ? assignment_arguments(options->maps) : 0);
}

static void add_quoted(struct strbuf *text, const char *option, const char *value)
{
	_cleanup_free_ char *word = value ? str_quote(value) : NULL;

	if (word)
		strbuf_printf(text, " --%s %s", option, word);
}

static void add_path(struct strbuf *text, const char *option, const char *path)
{
	_cleanup_free_ char *absolute = path && !streq(path, "-") ? realpath(path, NULL) : NULL;

	add_quoted(text, option, absolute ?: path);
}

char *restore_arguments(const struct restore_options *options, const char *target, const char *at)
{
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;

	if (target)
		strbuf_printf(&text, " %s", target);
	add_path(&text, "from", options->source.from);
	add_quoted(&text, "at", at);
	add_quoted(&text, "side", options->source.side);
	add_quoted(&text, "repository", options->source.repository);
	add_path(&text, "env-file", options->source.env_file);
	add_path(&text, "ssh-key", options->source.ssh_key);
	if (options->source.accept_host_key)
		strbuf_puts(&text, " --accept-host-key");
	for (char **map = options->maps; map && *map; map++)
		add_quoted(&text, "map", *map);
	add_quoted(&text, "as", options->as);
	for (char **host = options->hosts; host && *host; host++)
		add_quoted(&text, "host", *host);
	if (options->copy_secrets)
		strbuf_puts(&text, " --copy-secrets");
	if (options->allow_outside)
		strbuf_puts(&text, " --allow-outside");
	if (options->internal)
		strbuf_puts(&text, " --internal");
	assert(text.text);
	return str_valid(text.text + 1, text.size - 1);
}
