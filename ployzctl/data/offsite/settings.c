/* Reads and writes the recovery file, and the secret with the cluster's copy of it. */
#include <fcntl.h>

#include "ployzctl/core/key-files.h"
#include "ployzctl/data/offsite/offsite.h"

static const struct codec_field recovery_fields[] = {
	FIELD_KEY(struct recovery, format, "ployz_recovery", CODEC_INT, .flags = CODEC_REQUIRED),
	FIELD(struct recovery, repository, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct recovery, password, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct recovery, variables, CODEC_PAIRS),
	FIELD(struct recovery, ssh_key, CODEC_STRING),
	FIELD(struct recovery, known_hosts, CODEC_STRING),
	FIELD(struct recovery, log_key, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD_END,
};
const struct codec_schema recovery_schema = SCHEMA(recovery);

static const struct codec_field offsite_settings_fields[] = {
	FIELD(struct offsite_settings, recovery, CODEC_POINTER, .flags = CODEC_REQUIRED,
	      .schema = &recovery_schema),
	FIELD(struct offsite_settings, keep, CODEC_STRING, .text = KEEP_DEFAULT),
	FIELD(struct offsite_settings, own_images, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD_END,
};
const struct codec_schema offsite_settings_schema = SCHEMA(offsite_settings);

/* --- the file; no message quotes it */

int settings_read_file(const char *path, const char *next, struct recovery **ret)
{
	_cleanup_(secret_text_freep) char *text = NULL;
	_cleanup_(recovery_freep) struct recovery *recovery = NULL;
	_cleanup_json_ json_t *json = NULL;
	_cleanup_free_ char *public_key = NULL;
	const int code = input_text(path, SECRET_VALUE_MAX, &text);

	if (code)
		return code;
	json = json_bounded(text, strlen(text), 0, NULL);
	/* Parses again from the first brace, with plain spaces and quotes, because a note in a
	 * password manager may have a title, and other spaces and quotes. */
	if (!json && strchr(text, '{')) {
		char *start = strchr(text, '{');

		key_files_make_plain(start);
		json = json_bounded(start, strlen(start), JSON_DISABLE_EOF_CHECK, NULL);
	}
	if (json_integer_value(json_object_get(json, "ployz_recovery")) > OFFSITE_FORMAT)
		return session_refuse(FAILURE_INVALID, NEXT_NEWER,
				      "cannot read %s: it is from a newer version", path);
	codec_decode_new(&recovery_schema, json, CODEC_LENIENT, (void **)&recovery, NULL);
	public_key = recovery ? secret_public_key(recovery->log_key) : NULL;
	if (!public_key)
		return session_refuse(FAILURE_INVALID, next,
				      "cannot read %s: it is not a recovery file, or it is damaged",
				      path);
	*ret = steal(recovery);
	return 0;
}

int settings_write_file(const char *path, const struct recovery *recovery)
{
	_cleanup_json_ json_t *json = codec_encode(&recovery_schema, recovery);
	_cleanup_(secret_text_freep) char *text = json_dumps(json, JSON_INDENT(2));
	_cleanup_close_ int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	int r = fd < 0 ? -errno : 0;

	if (!text)
		mem_exhausted();
	if (r == 0)
		r = fd_write(fd, text, strlen(text)) ?: fd_write(fd, "\n", 1);
	if (r == 0 && fsync(fd) < 0)
		r = -errno;
	if (r == 0)
		return 0;
	if (fd >= 0)
		unlink(path);
	return session_refuse(FAILURE_INVALID, "name another file with --recovery-file",
			      "cannot write the recovery file %s: %s", path, strerror(-r));
}

/* --- the secret */

static bool open_version(const struct ployzctl *ctl, const struct secret_version *version,
			 struct offsite_settings **ret)
{
	const struct secret_about about = { SYSTEM_NAMESPACE, OFFSITE_SECRET, version->version };
	_cleanup_(secret_key_clear) struct secret_value_key key = { { 0 } };
	_cleanup_(secret_text_freep) char *text = NULL;
	size_t size = 0;

	if (!version_open(version, ctl->context.key, &key) ||
	    secret_open(&about, version->sealed, &key, &text, &size) < 0)
		return false;
	codec_parse(&offsite_settings_schema, text, size, CODEC_LENIENT, (void **)ret, NULL);
	return true;
}

int settings_read(struct ployzctl *ctl, struct offsite_settings **ret, struct failure *failure)
{
	_cleanup_(secrets_clear) struct secrets list = { 0 };
	const int r = secrets_read(ctl, SYSTEM_NAMESPACE, OFFSITE_SECRET, &list, failure);

	if (r < 0 || !list.count || !list.items[0]->n_versions)
		return r;
	if (!open_version(ctl, secret_version(list.items[0], 0), ret))
		return failure_set(
			failure, FAILURE_REFUSED,
			ctl->context.key ? "run `ployzctl secret seal`, then " NEXT_REPEAT
					 : "run the command as root on a machine",
			"cannot read the off-site settings: this context has no key that "
			"decrypts them");
	if (*ret && (*ret)->recovery->format <= OFFSITE_FORMAT)
		return 0;
	return failure_set(failure, FAILURE_REFUSED, NEXT_NEWER,
			   "cannot read the off-site settings: secret " SYSTEM_NAMESPACE
			   "/" OFFSITE_SECRET " has an unknown format");
}

int settings_require(struct ployzctl *ctl, struct offsite_settings **ret, struct failure *failure)
{
	const int r = settings_read(ctl, ret, failure);

	if (r < 0 || *ret)
		return r;
	return failure_set(failure, FAILURE_NOT_FOUND,
			   arguments_has(ctl->verb, "from")
				   ? "name a recovery file with --from, or run `ployzctl offsite "
				     "set REPOSITORY`"
				   : "run `ployzctl offsite set REPOSITORY`",
			   "cannot run `%s`: the cluster has no off-site repository",
			   ctl->verb->name);
}

/* Collects the removed machines that know an earlier version with the same repository password,
 * because that password still opens the repository. */
static int find_knowing(struct ployzctl *ctl, const struct recovery *recovery, char ***ret,
			struct failure *failure)
{
	_cleanup_(secrets_clear) struct secrets list = { 0 };
	const int r = secrets_read(ctl, SYSTEM_NAMESPACE, OFFSITE_SECRET, &list, failure);

	for (size_t i = 0; list.count && i < list.items[0]->n_versions; i++) {
		const struct secret_version *version = &list.items[0]->versions[i];
		_cleanup_(offsite_settings_freep) struct offsite_settings *earlier = NULL;

		if (open_version(ctl, version, &earlier) && earlier &&
		    streq(earlier->recovery->password, recovery->password))
			disclosure_inherit(ctl, version, ret);
	}
	return r;
}

int settings_store(struct ployzctl *ctl, const struct offsite_settings *settings)
{
	_cleanup_(secret_stored_freep) struct secret_stored *stored = NULL;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(strv_freep) char **known_to = NULL;
	_cleanup_(secret_input_clear) struct secret_input input = {
		.ctl = ctl,
		.ns = SYSTEM_NAMESPACE,
		.name = OFFSITE_SECRET,
		.value = codec_print(&offsite_settings_schema, settings),
	};

	if (find_knowing(ctl, settings->recovery, &known_to, &failure) < 0)
		return await_report(ctl, &failure);
	input.known_to = known_to;
	input.size = strlen(input.value);
	return secret_input_send(&input, &stored);
}
