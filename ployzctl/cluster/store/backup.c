/* `ployzctl backup`, `backup key` and `backup show`: create and inspect encrypted backups. */
#include "ployzctl/client/secrets/secrets.h"
#include "ployzctl/cluster/store/store.h"
#include "ployzctl/core/key-files.h"

#include <unistd.h>

#define SAVE_USEC (120 * 1000000ull) /* timeout for the snapshot of a whole stream */
#define KEY_FILE_MAX 256
/* Prefix that distinguishes a private key from a public key; the two otherwise look the same. */

struct backup_options {
	char *to, *key;
};

void backup_clear(struct backup *backup)
{
	backup_file_free(backup->file);
	secret_text_free(backup->private_key);
	backup_origin_free(backup->origin);
	for (size_t i = 0; i < STREAMS_COUNT; i++)
		saved_stream_free(backup->streams[i]);
	record_list_clear(&backup->records);
}

void backup_print(const struct ployzctl *ctl, const struct backup *backup)
{
	static const char *const heading[] = { "STREAM", "SEQUENCE", "ENTRIES", "SIZE", NULL };
	const struct backup_origin *origin = backup->origin;
	_cleanup_(table_clear) struct table table;

	table_init(&table, heading);
	if (ctl->options.json) {
		session_json(&backup_origin_schema, origin);
		return;
	}
	for (size_t i = 0; i < STREAMS_COUNT; i++) {
		const struct saved_stream *saved = backup->streams[i];
		_cleanup_free_ char *sequence =
			xasprintf("%lld", (long long)saved_number(saved, "last_seq"));
		_cleanup_free_ char *entries =
			xasprintf("%lld", (long long)saved_number(saved, "messages"));
		_cleanup_free_ char *size = size_human((uint64_t)saved->size);

		table_row(&table, streams_rows[i].name, sequence, entries, size);
	}
	terminal_line(stdout, "backup of cluster %s, generation %lld, made on %s at %s",
		      origin->cluster, (long long)origin->generation, origin->machine,
		      origin->since);
	table_print(&table);
}

/* --- backup key */

static int read_key(const char *path, char **ret, struct failure *failure)
{
	_cleanup_(secret_text_freep) char *text = NULL;
	_cleanup_free_ char *public_key = NULL;
	int r = file_read(path, KEY_FILE_MAX, &text, NULL);

	if (r >= 0 && str_starts(text, KEY_FILES_BACKUP_PREFIX)) {
		text[strcspn(text, "\r\n")] = '\0';
		public_key = secret_public_key(text + strlen(KEY_FILES_BACKUP_PREFIX));
	}
	if (!public_key)
		return failure_set(failure, FAILURE_INVALID,
				   "use a file created by `ployzctl backup key FILE`",
				   "cannot read key %s: %s", path,
				   r < 0 ? strerror(-r) : "it is not a private key for backups");
	*ret = xstrdup(text + strlen(KEY_FILES_BACKUP_PREFIX));
	return 0;
}

static int write_key(const char *path, struct failure *failure)
{
	_cleanup_(secret_text_freep) char *key = secret_private_key();
	_cleanup_(secret_text_freep) char *text = xasprintf(KEY_FILES_BACKUP_PREFIX "%s\n", key);
	int r = file_write_atomic(path, text, strlen(text), 0600);

	if (r < 0)
		return failure_set(failure, FAILURE_FAILED, "choose another path",
				   "cannot write key %s: %s", path, strerror(-r));
	terminal_line(stderr, "private key written to %s; keep it outside the cluster", path);
	return 0;
}

int verb_backup_key(struct ployzctl *ctl, const struct command *command)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(secret_text_freep) char *private_key = NULL;
	_cleanup_free_ char *public_key = NULL;

	if ((access(command->words[0], F_OK) < 0 && write_key(command->words[0], &failure) < 0) ||
	    read_key(command->words[0], &private_key, &failure) < 0)
		return session_report(&failure);
	public_key = secret_public_key(private_key);
	if (ctl->options.json)
		session_json_value(json_pack("{s:s}", "public_key", public_key));
	else
		terminal_verbatim(stdout, "%s", public_key);
	return EXIT_DONE;
}

/* --- backup show */

static void *parse_frame(const struct frame *frame, const struct codec_schema *schema)
{
	void *object = NULL;

	codec_parse(schema, frame->data, frame->size, CODEC_LENIENT, &object, NULL);
	return object;
}

/* Adds the frame's content to `backup`. Returns false if the frame is invalid or out of order. */
static bool take_frame(struct backup *backup, const struct frame *frame)
{
	_cleanup_(backup_record_freep) struct backup_record *record = NULL;

	switch (frame->kind) {
	case FRAME_ORIGIN:
		backup_origin_free(backup->origin);
		backup->origin = parse_frame(frame, &backup_origin_schema);
		return backup->origin;
	case FRAME_DATA:
		return backup->n_streams < STREAMS_COUNT;
	case FRAME_STREAM:
		if (backup->n_streams == STREAMS_COUNT)
			return false;
		backup->streams[backup->n_streams] = parse_frame(frame, &saved_stream_schema);
		return backup->streams[backup->n_streams++];
	case FRAME_RECORD:
		record = parse_frame(frame, &backup_record_schema);
		if (record)
			record_list_add(&backup->records, record->subject, steal(record->value));
		return record;
	case FRAME_END:
		return backup->origin && backup->n_streams == STREAMS_COUNT;
	default:
		return false;
	}
}

int backup_read(struct backup *backup, const char *path, const char *key_path,
		struct failure *failure)
{
	struct frame frame = { .kind = FRAME_ORIGIN };
	int r;

	if (!key_path)
		return failure_set(failure, FAILURE_INVALID, "pass the private key file with --key",
				   "cannot read backup %s: no key was given", path);
	r = read_key(key_path, &backup->private_key, failure);
	if (r >= 0)
		r = backup_file_open(path, backup->private_key, &backup->file, failure);
	while (r >= 0 && frame.kind != FRAME_END) {
		r = backup_file_read(backup->file, &frame, failure);
		if (r >= 0 && !take_frame(backup, &frame))
			r = failure_set(failure, FAILURE_INVALID,
					"use the version of ployzctl that wrote it",
					"cannot read backup %s: its content is not valid", path);
	}
	return r;
}

static void print_configuration(const struct backup_origin *origin)
{
	terminal_newline(stdout);
	terminal_verbatim(stdout, "configuration of %s (Ployz %s):", origin->machine,
			  origin->version);
	for (const char *line = origin->configuration; *line;) {
		const size_t length = strcspn(line, "\n");

		terminal_verbatim(stdout, "%.*s", (int)length, line);
		line += length + (line[length] == '\n');
	}
}

static int show(const struct ployzctl *ctl, const char *path, const char *key_path)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(backup_clear) struct backup backup = { .file = NULL };

	if (backup_read(&backup, path, key_path, &failure) < 0)
		return session_report(&failure);
	backup_print(ctl, &backup);
	if (!ctl->options.json && backup.origin->configuration)
		print_configuration(backup.origin);
	return EXIT_DONE;
}

static const struct config_row backup_show_rows[] = {
	{ "key", CONFIG_STRING, offsetof(struct backup_options, key), NULL, "FILE",
	  "file with the private key that decrypts the backup", 0, 0 },
	CONFIG_END,
};
const struct verb_options options_backup_show = { backup_show_rows, sizeof(struct backup_options),
						  NULL };

int verb_backup_show(struct ployzctl *ctl, const struct command *command)
{
	const struct backup_options *options = command->options;

	return show(ctl, command->words[0], options->key);
}

/* --- backup */

static int write_object(struct backup *backup, enum frame_kind kind,
			const struct codec_schema *schema, const void *object,
			struct failure *failure)
{
	_cleanup_free_ char *text = codec_print(schema, object);

	return backup_file_write(backup->file, kind, text, strlen(text), failure);
}

/* Copies one chunk of a snapshot into the backup file and advances request->offset. */
static int write_chunk(struct ployzctl *ctl, struct backup *backup, struct read_request *request,
		       struct failure *failure)
{
	_cleanup_(saved_chunk_freep) struct saved_chunk *chunk = NULL;
	_cleanup_free_ void *bytes = NULL;
	size_t size;
	int r = await_answer(ctl, SUBJECT_BACKUP_READ, request, CHANGE_USEC, &chunk, failure);

	if (r < 0)
		return r;
	bytes = saved_decode(chunk->data, &size);
	if (!bytes)
		return failure_set(failure, FAILURE_BUG, NULL,
				   "cannot decode the snapshot of machine %s: it is not base64",
				   ctl->machine);
	request->offset += (int64_t)size;
	return backup_file_write(backup->file, FRAME_DATA, bytes, size, failure);
}

static int write_stream(struct ployzctl *ctl, struct backup *backup,
			const struct saved_stream *saved, struct failure *failure)
{
	struct read_request request = { .id = saved->id };
	int r = 0;

	while (r >= 0 && request.offset < saved->size)
		r = write_chunk(ctl, backup, &request, failure);
	return r < 0 ? r : write_object(backup, FRAME_STREAM, &saved_stream_schema, saved, failure);
}

/* The store stays writable during the backup. PLOYZ_INTENT is saved first, so the later snapshots
 * contain every manifest and secret that its heads refer to. */
static int save_store(struct ployzctl *ctl, struct backup *backup, struct failure *failure)
{
	static const enum subject_id members[] = { SUBJECT_MEMBER, SUBJECT_OPERATOR,
						   SUBJECT_COUNT },
				     secrets[] = { SUBJECT_SECRET, SUBJECT_COUNT };
	static const struct record_query queries[] = {
		{ STORE_DOMAIN, STREAM_INTENT, members, 0 },
		{ STORE_DOMAIN, STREAM_SECRETS, secrets, 0 },
	};
	_cleanup_(backup_origin_freep) struct backup_origin *after = NULL;
	int r = await_answer(ctl, SUBJECT_BACKUP_ORIGIN, NULL, REQUEST_USEC, &backup->origin,
			     failure);

	for (size_t i = 0; r >= 0 && i < STREAMS_COUNT; i++)
		r = await_answer(ctl, SUBJECT_BACKUP_SAVE,
				 &(struct save_request){ .stream = (char *)streams_rows[i].name },
				 SAVE_USEC, &backup->streams[i], failure);
	for (size_t i = 0; r >= 0 && i < ARRAY_SIZE(queries); i++)
		r = await_records(ctl, &queries[i], &backup->records, failure);
	if (r >= 0)
		r = await_answer(ctl, SUBJECT_BACKUP_ORIGIN, NULL, REQUEST_USEC, &after, failure);
	if (r >= 0 && after->generation != backup->origin->generation)
		r = failure_set(
			failure, FAILURE_STALE, "repeat the command",
			"cannot back up the store: its generation changed during the backup");
	return r;
}

static int write_backup(struct ployzctl *ctl, struct backup *backup, struct failure *failure)
{
	int r = write_object(backup, FRAME_ORIGIN, &backup_origin_schema, backup->origin, failure);

	for (size_t i = 0; r >= 0 && i < STREAMS_COUNT; i++)
		r = write_stream(ctl, backup, backup->streams[i], failure);
	for (size_t i = 0; r >= 0 && i < backup->records.count; i++)
		r = write_object(backup, FRAME_RECORD, &backup_record_schema,
				 &backup->records.items[i], failure);
	return r < 0 ? r : backup_file_commit(backup->file, failure);
}

static int back_up(struct ployzctl *ctl, const char *path, const char *public_key)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(backup_clear) struct backup backup = { .file = NULL };
	_cleanup_(strv_freep) char **unopened = NULL;
	int code;

	if (backup_file_create(path, public_key, &backup.file, &failure) < 0)
		return session_report(&failure);
	code = session_open(ctl);
	if (code)
		return code;
	if (save_store(ctl, &backup, &failure) < 0)
		return await_report(ctl, &failure);
	record_list_seal(&backup.records, ctl->context.key, public_key, &unopened);
	if (write_backup(ctl, &backup, &failure) < 0)
		return await_report(ctl, &failure);
	backup_print(ctl, &backup);
	terminal_line(stderr, "note: this backup has no data of volumes; to save them too, run "
			      "`ployzctl offsite set REPOSITORY`");
	for (char **name = unopened; name && *name; name++)
		session_refuse(
			FAILURE_REFUSED,
			"make the backup on a machine that was a member when the secret was stored",
			"cannot back up secret %s for use on a new machine: this operator's key "
			"cannot decrypt every version of the secret",
			*name);
	return EXIT_DONE;
}

static const struct config_row backup_rows[] = {
	{ "to", CONFIG_STRING, offsetof(struct backup_options, to), NULL, "KEY",
	  "public key with which to encrypt the backup", 0, 0 },
	CONFIG_END,
};
const struct verb_options options_backup = { backup_rows, sizeof(struct backup_options), NULL };

int verb_backup(struct ployzctl *ctl, const struct command *command)
{
	const struct backup_options *options = command->options;

	return back_up(ctl, command->words[0], options->to);
}
