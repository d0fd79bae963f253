/* `ployzctl restore`: uploads a backup to meshd and has meshd create a store from it. */
#include "ployzctl/client/quorum/quorum.h"
#include "ployzctl/client/secrets/secrets.h"
#include "ployzctl/cluster/access/access.h"
#include "ployzctl/cluster/store/store.h"

struct restore_options {
	char *key;
};
struct restore {
	struct ployzctl *ctl;
	struct backup backup;
	char *upload; /* id of the upload */
	struct quorum_plan *plan;
	bool new_machine;	    /* this machine never belonged to the backed-up cluster */
	struct record_list records; /* records to append to the restored streams */
	char **unopened;	    /* secrets that stay unusable on this machine */
	struct failure failure;
};

static void restore_clear(struct restore *restore)
{
	backup_clear(&restore->backup);
	free(restore->upload);
	quorum_plan_free(restore->plan);
	record_list_clear(&restore->records);
	strv_free(restore->unopened);
	failure_clear(&restore->failure);
}

/* --- records to append */

static const struct mirror_view *own_mirror(const struct restore *restore, const char *stream)
{
	return probed_machine_mirror(quorum_plan_machine(restore->plan, restore->ctl->machine),
				     stream);
}

/* Returns a sequence number; the PLOYZ_INTENT mirror's entries after that number are missing from
 * the backup. Returns -1 if `mirror` is NULL or is not newer than the backup. */
static int64_t newer_after(const struct backup *backup, const struct mirror_view *mirror)
{
	int64_t last = saved_number(backup->streams[STREAMS_INTENT], "last_seq");

	if (!mirror || mirror->generation < backup->origin->generation)
		return -1;
	if (mirror->generation > backup->origin->generation)
		return 0;
	return mirror->sequence > last ? last : -1;
}

/* Preserves this machine's current records of machines and operators. Otherwise a restore would
 * lock out members added since the backup and readmit removed members. */
static int keep_members(struct restore *restore)
{
	static const enum subject_id kept[] = { SUBJECTS_OF_ACCESS, SUBJECT_COUNT };
	struct record_query query = { STORE_DOMAIN, STREAM_INTENT, kept, 0 };

	if (restore->new_machine) {
		record_list_remove_members(&restore->records, &restore->backup.records,
					   restore->ctl->context.operator_);
	} else {
		query.domain = restore->ctl->machine;
		query.after = newer_after(&restore->backup, own_mirror(restore, STREAM_INTENT));
	}
	if (query.after < 0)
		return 0;
	return await_records(restore->ctl, &query, &restore->records, &restore->failure);
}

static int share_secrets(struct restore *restore)
{
	static const enum subject_id wanted[] = { SUBJECT_MACHINE_FACTS, SUBJECT_COUNT };
	const char *machine = restore->ctl->machine;
	const struct record_query query = { restore->new_machine ? STORE_DOMAIN : machine,
					    STREAM_FACTS, wanted, 0 };
	_cleanup_free_ char *subject = subject_make(SUBJECT_MACHINE_FACTS, machine, NULL);
	_cleanup_(record_list_clear) struct record_list all = { NULL, 0 };
	_cleanup_(machine_facts_freep) struct machine_facts *facts = NULL;
	int r = 0;

	if (restore->new_machine || own_mirror(restore, STREAM_FACTS))
		r = await_records(restore->ctl, &query, &all, &restore->failure);
	for (size_t i = 0; r >= 0 && !facts && i < all.count; i++)
		if (streq(all.items[i].subject, subject))
			r = codec_decode_new(&machine_facts_schema, all.items[i].value,
					     CODEC_LENIENT, (void **)&facts, &restore->failure);
	if (facts)
		record_list_share_secrets(&restore->records, &restore->backup.records,
					  restore->backup.private_key, facts, &restore->unopened);
	return r;
}

/* --- the upload */

static int send_request(struct restore *restore, const struct upload_request *request)
{
	return await_answer(restore->ctl, SUBJECT_BACKUP_UPLOAD, request, CHANGE_USEC, NULL,
			    &restore->failure);
}

/* Uploads `bytes` in chunks and advances part->offset. */
static int upload_bytes(struct restore *restore, struct upload_request *part, const char *bytes,
			size_t size)
{
	int r = 0;

	for (size_t sent = 0; r >= 0 && sent < size; sent += SAVED_CHUNK_BYTES) {
		size_t chunk = MIN2(size - sent, SAVED_CHUNK_BYTES);

		part->data = saved_encode(bytes + sent, chunk);
		r = send_request(restore, part);
		free(steal(part->data));
		part->offset += (int64_t)chunk;
	}
	return r;
}

static int upload_stream(struct restore *restore, size_t id)
{
	struct upload_request part = { .upload = restore->upload,
				       .part = (char *)streams_rows[id].name };
	struct frame frame = { .kind = FRAME_DATA };
	int r = 0;

	while (r >= 0 && frame.kind != FRAME_STREAM) {
		r = backup_file_read(restore->backup.file, &frame, &restore->failure);
		if (r >= 0 && frame.kind == FRAME_DATA)
			r = upload_bytes(restore, &part, frame.data, frame.size);
	}
	part.state = restore->backup.streams[id]->state;
	return r < 0 ? r : send_request(restore, &part);
}

static int upload_records(struct restore *restore)
{
	struct upload_request part = { .upload = restore->upload, .part = (char *)UPLOAD_RECORDS };
	_cleanup_(strbuf_clear) struct strbuf lines = STRBUF_INIT;
	_cleanup_json_ json_t *state = json_object();
	int r;

	for (size_t i = 0; i < restore->records.count; i++) {
		_cleanup_free_ char *line =
			codec_print(&backup_record_schema, &restore->records.items[i]);

		strbuf_printf(&lines, "%s\n", line);
	}
	r = upload_bytes(restore, &part, lines.text, lines.size);
	part.state = state;
	return r < 0 ? r : send_request(restore, &part);
}

static int upload(struct restore *restore)
{
	int r = backup_file_rewind(restore->backup.file, &restore->failure);

	terminal_line(stderr, "uploading the backup to %s", restore->ctl->machine);
	for (size_t i = 0; r >= 0 && i < STREAMS_COUNT; i++)
		r = upload_stream(restore, i);
	return r < 0 ? r : upload_records(restore);
}

/* --- the verb */

static int prepare(struct restore *restore, const struct quorum_request *request)
{
	int r = await_answer(restore->ctl, SUBJECT_QUORUM_PLAN, request, PLAN_USEC, &restore->plan,
			     &restore->failure);

	if (r < 0)
		return r;
	restore->new_machine = !streq(restore->plan->store, restore->backup.origin->store);
	r = keep_members(restore);
	return r < 0 ? r : share_secrets(restore);
}

/* `secret` is NS/NAME. */
static void warn_unopened(const char *secret)
{
	_cleanup_free_ char *ns = xstrndup(secret, strcspn(secret, "/"));
	_cleanup_free_ char *set = secret_set_command(ns, secret + strlen(ns) + 1);
	_cleanup_free_ char *hint = xasprintf("run `%s` after the restore", set);

	session_refuse(FAILURE_REFUSED, hint,
		       "cannot seal secret %s to this machine: the backup's key cannot decrypt "
		       "every version of the secret",
		       secret);
}

static bool confirm(const struct restore *restore, bool yes, int *ret_code)
{
	static const char *const on_new[] = {
		"The machines in the backup will be marked as removed, and no instances will be "
		"started.",
		"Their volumes are lost to the cluster until you adopt them; `ployzctl doctor` "
		"names each one after the restore.",
		NULL,
	};
	static const char *const on_member[] = {
		"Deploys and changes to secrets made since the backup will be lost permanently.",
		"Make sure that the old stores are down, not just cut off from this machine.",
		NULL,
	};
	const char *question = restore->new_machine
				       ? "Replace the store of this machine with the backup?"
				       : "Create a new store on this machine?";
	const struct probed_machine *freshest =
		quorum_plan_freshest(restore->plan, STREAM_INTENT, NULL);

	backup_print(restore->ctl, &restore->backup);
	fflush(stdout);
	if (!restore->new_machine &&
	    newer_after(&restore->backup, probed_machine_mirror(freshest, STREAM_INTENT)) >= 0)
		terminal_line(stderr,
			      "the mirror of %s is newer than the backup: `ployzctl recover` would "
			      "lose fewer entries",
			      freshest->name);
	for (char **name = restore->unopened; name && *name; name++)
		warn_unopened(*name);
	return session_confirm_warned(yes, restore->new_machine ? on_new : on_member, question,
				      "restore the backup", ret_code);
}

static int run(struct restore *restore, bool yes)
{
	const struct backup_origin *origin = restore->backup.origin;
	struct backup_ref ref = { origin->cluster, origin->store, origin->generation,
				  restore->upload };
	const struct quorum_task task = {
		.ctl = restore->ctl,
		.request = { .verb = QUORUM_RECOVER, .backup = &ref },
	};
	int code = session_open(restore->ctl);

	if (code)
		return code;
	if (prepare(restore, &task.request) < 0)
		return await_report(restore->ctl, &restore->failure);
	if (!confirm(restore, yes, &code))
		return code;
	if (upload(restore) < 0)
		return await_report(restore->ctl, &restore->failure);
	/* The task requests a new plan, because the old store may have come back during the
	 * upload. */
	code = quorum_task_run(&task);
	if (code != EXIT_DONE)
		return code;
	logins_await_own_bus(restore->ctl, "the restored operators");
	terminal_line(stderr, "backup restored; deploy %s, then make a new backup",
		      restore->new_machine ? "each namespace again"
					   : "each namespace that has changed since the backup");
	return EXIT_DONE;
}

static const struct config_row restore_rows[] = {
	{ "key", CONFIG_STRING, offsetof(struct restore_options, key), NULL, "FILE",
	  "file with the private key that decrypts the backup", 0, 0 },
	OPTION_YES(""),
	CONFIG_END,
};
const struct verb_options options_restore = { restore_rows, sizeof(struct restore_options), NULL };

int verb_restore(struct ployzctl *ctl, const struct command *command)
{
	const struct restore_options *options = command->options;
	_cleanup_(restore_clear) struct restore restore = { .ctl = ctl, .upload = id_new() };

	if (backup_read(&restore.backup, command->words[0], options->key, &restore.failure) < 0)
		return session_report(&restore.failure);
	return run(&restore, ctl->options.yes);
}
