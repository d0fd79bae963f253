/* Keeps `ployzctl machine rm` from giving up a volume without naming it. */
#include "ployzctl/cluster/cluster.h"

/* A machine is often removed just after its loss, while the store elects a leader. The local mirror
 * answers then. */
static int read_heads(struct ployzctl *ctl, struct record_list *heads, struct failure *failure)
{
	static const enum subject_id wanted[] = { SUBJECT_NAMESPACE, SUBJECT_COUNT };
	struct record_query query = { STORE_DOMAIN, STREAM_INTENT, wanted, 0 };
	int r = await_records(ctl, &query, heads, failure);

	if (r != -EREMOTEIO)
		return r;
	terminal_line(stderr, "ployzctl: %s; reading the volumes from this machine's local mirror",
		      failure->message);
	record_list_clear(heads);
	failure_clear(failure);
	query.domain = ctl->local;
	return await_records(ctl, &query, heads, failure);
}

static void add_record(struct stakes *stakes, const struct backup_record *record,
		       const char *machine)
{
	_cleanup_(head_freep) struct head *head = NULL;

	if (codec_decode_new(&head_schema, record->value, CODEC_LENIENT, (void **)&head, NULL) < 0)
		session_refuse(FAILURE_INVALID, "the machine may hold some of them",
			       "cannot list the volumes in %s: the entry cannot be decoded",
			       record->subject);
	else
		stakes_add(stakes, head, machine);
}

int machine_stakes_warn(struct ployzctl *ctl, const char *machine, bool force, struct stakes *ret)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(record_list_clear) struct record_list heads = { NULL, 0 };
	_cleanup_free_ char *volumes = NULL;
	const char *id = names_id(machine);
	int r = read_heads(ctl, &heads, &failure);

	if (r == -EINTR || (r < 0 && !force))
		return await_report(ctl, &failure);
	/* A hostile machine must not prevent its removal by making the store slow. */
	if (r < 0)
		session_refuse(FAILURE_FAILED, "run `ployzctl doctor` after the removal",
			       "cannot list the volumes of machine %s: %s", machine,
			       failure.message);
	for (size_t i = 0; i < heads.count; i++)
		add_record(ret, &heads.items[i], id ? id : machine);
	volumes = stakes_text(ret);
	if (volumes)
		terminal_line(stderr, "the cluster loses %s with machine %s", volumes, machine);
	if (ret->binding)
		terminal_line(stderr,
			      "  to keep the data, run `ployzctl machine drain %s "
			      "--all` first, while the machine is up",
			      machine);
	return 0;
}
