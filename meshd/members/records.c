/* Writes this machine's facts, member record, name, subnet and region.
 *
 * Each record is read from the stream's leader and written by compare-and-set, but only if it has
 * changed. */
#include "meshd/members/members.h"
#include "meshd/meshd.h"

#define NOTE_PENDING_MAX 16 /* maximum number of unconfirmed writes to remember */
#define NOTE_FILE "facts.json"

static const struct {
	const char *writing;
} steps[] = {
	[RECORD_FACTS] = { "write this machine's facts" },
	[RECORD_MEMBER] = { "read this machine's member record" },
	[RECORD_NAME] = { "claim a name" },
	[RECORD_SUBNET] = { "claim a subnet" },
	[RECORD_ADMISSION] = { "write this machine's member record" },
	[RECORD_REGION] = { "write the record of this machine's region" },
};

static void step(struct meshd *meshd, enum record_step to);

/* --- <state>/facts.json */

static const struct codec_field facts_note_fields[] = {
	FIELD(struct facts_note, written, CODEC_STRING),
	FIELD(struct facts_note, pending, CODEC_STRV),
	FIELD_END,
};
const struct codec_schema facts_note_schema = {
	.name = "facts_note",
	.size = sizeof(struct facts_note),
	.fields = facts_note_fields,
};

int facts_note_read(const char *state, struct facts_note **ret, struct failure *failure)
{
	return read_object(state, NOTE_FILE, &facts_note_schema,
			   "remove the file (this machine will then assume that it wrote its last "
			   "facts entry)",
			   (void **)ret, failure);
}

int facts_note_write(const char *state, const struct facts_note *note)
{
	return write_object(state, NOTE_FILE, &facts_note_schema, note);
}

/* --- shared by the steps */

static void retry(struct meshd *meshd, const struct failure *failure)
{
	meshd->records_ops->retry(meshd, steps[meshd->record_step].writing, failure);
}

static void read_last(struct meshd *meshd, const char *stream, const char *subject,
		      stream_entry_fn fn)
{
	stream_last(meshd->bus, STORE_DOMAIN, stream, subject, STORE_ASK_USEC, fn, meshd,
		    &meshd->request);
}

/* Returns NULL if `entry` is NULL or cannot be decoded; in the latter case `failure` is set, so
 * that the entry is not overwritten. */
static void *decode(const struct codec_schema *schema, const struct stream_entry *entry,
		    struct failure *failure)
{
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;
	void *object = NULL;

	if (!entry)
		return NULL;
	if (codec_parse(schema, entry->data, entry->size, CODEC_LENIENT, &object, &why) < 0)
		failure_set(failure, FAILURE_BUG, "check that all machines run the same version",
			    "cannot decode entry %llu on %s: %s",
			    (unsigned long long)entry->sequence, entry->subject, why.message);
	return object;
}

static void append(struct meshd *meshd, const char *stream, const char *subject,
		   const struct codec_schema *schema, const void *object, uint64_t expected,
		   cas_fn fn)
{
	_cleanup_free_ char *text = codec_print(schema, object);
	const struct cas_options options = {
		.stream = stream,
		.key = subject,
		.text = text,
		.nonce = meshd->nonce,
		.expected = expected,
		.deadline_usec = boot_now_usec() + RECORD_USEC,
	};

	meshd->cas = cas_append(meshd->bus, &options, fn, NULL, meshd);
}

static void new_nonce(struct meshd *meshd)
{
	free(meshd->nonce);
	meshd->nonce = id_new();
}

static void written(struct meshd *meshd)
{
	cas_free(steal(meshd->cas));
}

static struct plan_machine describe(const struct meshd *meshd, const char *subnet, const char *now)
{
	return (struct plan_machine){
		.machine = meshd->machine,
		.name = meshd->name,
		.region = meshd->config->region,
		.zone = meshd->config->zone,
		.subnet = subnet,
		.arch = meshd->arch,
		.version = version_current,
		.agentd_key = meshd->keys.agentd,
		.certd_key = meshd->keys.certd,
		.operator_key = meshd->keys.operator_,
		.public_key = meshd->mesh ? meshd->mesh->public_key : NULL,
		.overlay = meshd->mesh ? meshd->mesh->overlay : NULL,
		.bus_key = meshd->keys.bus,
		.seat = meshd->has_store,
		.stopping = meshd->stopping,
		.endpoints = meshd->mesh ? meshd->mesh->published : NULL,
		.cpus = meshd->cpus,
		.memory = meshd->memory,
		.generation = meshd->marker->generation,
		.now = now,
		.nonce = meshd->nonce,
	};
}

/* --- facts.<machine> */

/* This meshd is the only writer, so an unknown nonce reveals another machine with the same id. */

static bool is_own(const struct meshd *meshd, const struct machine_facts *facts)
{
	const struct facts_note *note = meshd->note;

	/* Without facts.json, the state directory is new, and the last entry is assumed to be this
	 * machine's own. */
	return !note || (!note->written && !note->pending) ||
	       (facts->nonce &&
		(streq(note->written, facts->nonce) || strv_contains(note->pending, facts->nonce)));
}

static void report_clone(struct meshd *meshd, const struct machine_facts *facts, uint64_t sequence)
{
	_cleanup_free_ char *hint = NULL;

	if (failure_is_set(&meshd->excluded))
		return;
	hint = xasprintf("give the other machine a new id (remove %s/machine and the state "
			 "directory there) or, if this machine was restored from a backup, remove "
			 "%s/facts.json here; then restart meshd",
			 meshd->config->daemon.credentials, meshd->config->daemon.state);
	failure_set(&meshd->excluded, FAILURE_REFUSED, hint,
		    "cannot write the records of machine %s: another machine with the same id has "
		    "written entry %llu of its facts%s%s",
		    meshd->machine, (unsigned long long)sequence, facts->since ? " at " : "",
		    facts->since ? facts->since : "");
	log_failure(&meshd->excluded);
	records_stop(meshd);
	poll_within(meshd, WATCH_ERROR_USEC);
}

static int note_write(struct meshd *meshd)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int r = facts_note_write(meshd->config->daemon.state, meshd->note);

	if (r < 0) {
		failure_set(&failure, FAILURE_FAILED, NULL, "cannot write %s/facts.json: %s",
			    meshd->config->daemon.state, strerror(-r));
		retry(meshd, &failure);
	}
	return r;
}

/* Records that the last entry is this machine's, and clears the pending nonces. */
static int note_confirm(struct meshd *meshd, const char *nonce)
{
	struct facts_note *note = meshd->note;

	if (streq(note->written, nonce) && !note->pending)
		return 0;
	free(note->written);
	note->written = xstrdup(nonce);
	strv_free(steal(note->pending));
	return note_write(meshd);
}

/* Saves the nonce before the write, because the write may succeed even if this process exits. If
 * the write fails, `actual` (may be NULL) remains the last entry and must still count as this
 * machine's. */
static int note_pending(struct meshd *meshd, const struct machine_facts *actual)
{
	struct facts_note *note = meshd->note;

	free(note->written);
	note->written = actual ? xstrdup(actual->nonce) : NULL;

	if (strv_count(note->pending) >= NOTE_PENDING_MAX) {
		free(note->pending[0]);
		memmove(note->pending, note->pending + 1,
			strv_count(note->pending + 1) * sizeof(*note->pending) +
				sizeof(*note->pending));
	}
	strv_push(&note->pending, xstrdup(meshd->nonce));
	return note_write(meshd);
}

static void on_facts_written(enum cas_outcome outcome, uint64_t sequence,
			     const struct failure *failure, void *userdata)
{
	struct meshd *meshd = userdata;

	written(meshd);
	switch (outcome) {
	case CAS_DONE:
		log_info("wrote this machine's facts as entry %llu: %s",
			 (unsigned long long)sequence, meshd->wanted_why);
		meshd->facts_sequence = sequence;
		if (note_confirm(meshd, meshd->nonce) == 0)
			step(meshd, RECORD_MEMBER);
		return;
	case CAS_SUPERSEDED:
	case CAS_CONFLICT:
		/* Read the entry again to find out whether another machine wrote it. */
		step(meshd, RECORD_FACTS);
		return;
	case CAS_REFUSED:
	case CAS_UNKNOWN:
		retry(meshd, failure);
		return;
	}
}

static void write_facts(struct meshd *meshd, const struct machine_facts *actual, uint64_t sequence)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_MACHINE_FACTS, meshd->machine, NULL);
	_cleanup_free_ char *now = time_format(time_now_usec());
	struct plan_machine machine;

	meshd->facts_sequence = sequence;
	new_nonce(meshd);
	machine = describe(meshd, NULL, now);
	operators_describe(meshd, &machine);
	machine_facts_free(steal(meshd->facts_wanted));
	free(steal(meshd->wanted_why));
	meshd->facts_wanted = plan_facts(actual, &machine, &meshd->wanted_why);
	if (!meshd->facts_wanted) {
		/* The facts are unchanged, so an entry must exist. */
		if (note_confirm(meshd, actual ? actual->nonce : NULL) == 0)
			step(meshd, RECORD_MEMBER);
	} else if (note_pending(meshd, actual) == 0) {
		append(meshd, STREAM_FACTS, subject, &machine_facts_schema, meshd->facts_wanted,
		       sequence, on_facts_written);
	}
}

static void on_facts(const struct failure *failure, const struct stream_entry *entry,
		     void *userdata)
{
	struct meshd *meshd = userdata;
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;
	_cleanup_(machine_facts_freep) struct machine_facts *facts = NULL;

	meshd->request = NULL;
	if (!failure)
		facts = decode(&machine_facts_schema, entry, &why);
	if (failure || failure_is_set(&why)) {
		retry(meshd, failure ? failure : &why);
		return;
	}
	if (facts && !is_own(meshd, facts)) {
		report_clone(meshd, facts, entry->sequence);
		return;
	}
	write_facts(meshd, facts, entry ? entry->sequence : 0);
}

static void read_facts(struct meshd *meshd, stream_entry_fn fn, struct bus_request **request)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_MACHINE_FACTS, meshd->machine, NULL);

	stream_last(meshd->bus, STORE_DOMAIN, STREAM_FACTS, subject, STORE_ASK_USEC, fn, meshd,
		    request);
}

static void on_check(_unused_ const struct failure *failure, const struct stream_entry *entry,
		     void *userdata)
{
	struct meshd *meshd = userdata;
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;
	_cleanup_(machine_facts_freep) struct machine_facts *facts = NULL;

	meshd->facts_check = NULL;
	facts = decode(&machine_facts_schema, entry, &why);
	/* A former leader that has just been replaced may answer with an earlier entry. */
	if (facts && entry->sequence > meshd->facts_sequence && !is_own(meshd, facts))
		report_clone(meshd, facts, entry->sequence);
}

/* --- reading the member record */

void records_removed(struct meshd *meshd, const struct member *member)
{
	if (failure_is_set(&meshd->excluded))
		return;
	failure_set(&meshd->excluded, FAILURE_REFUSED, NULL,
		    "cannot write this machine's records: operator %s has removed machine %s from "
		    "the cluster%s%s",
		    member->operator_ ? member->operator_ : "(unknown)", member_name(member),
		    member->why ? ": " : "", member->why ? member->why : "");
	log_failure(&meshd->excluded);
	records_stop(meshd);
	poll_within(meshd, WATCH_ERROR_USEC);
}

/* Adopts the record from the log. Returns false with `failure` set if the record cannot be
 * decoded. */
static bool take_member(struct meshd *meshd, const struct stream_entry *entry,
			struct failure *failure)
{
	struct member *member = decode(&member_schema, entry, failure);

	if (failure_is_set(failure))
		return false;
	member_free(meshd->member);
	meshd->member = member;
	meshd->member_sequence = entry ? entry->sequence : 0;
	if (member && member->name) {
		free(meshd->name);
		meshd->name = xstrdup(member->name);
	}
	return true;
}

static void on_member(const struct failure *failure, const struct stream_entry *entry,
		      void *userdata)
{
	struct meshd *meshd = userdata;
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;

	meshd->request = NULL;
	if (failure || !take_member(meshd, entry, &why)) {
		retry(meshd, failure ? failure : &why);
		return;
	}
	if (meshd->member && meshd->member->life_cycle == MACHINE_REMOVED) {
		records_removed(meshd, meshd->member);
		return;
	}
	if (meshd->member)
		meshd->subnet = plan_subnet_parse(&meshd->pool, meshd->member->subnet);
	meshd->name_attempt = 0;
	step(meshd, RECORD_NAME);
}

/* Operators can rename or remove a machine while its meshd is running. */
static void on_member_check(_unused_ const struct failure *failure,
			    const struct stream_entry *entry, void *userdata)
{
	struct meshd *meshd = userdata;
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;

	meshd->member_check = NULL;
	/* While records are being written, the steps read the member record themselves. */
	if (meshd->record_step != RECORD_DONE)
		return;
	if (entry && take_member(meshd, entry, &why) &&
	    meshd->member->life_cycle == MACHINE_REMOVED)
		records_removed(meshd, meshd->member);
}

void records_check(struct meshd *meshd)
{
	if (failure_is_set(&meshd->excluded))
		return;
	if (!meshd->facts_check)
		read_facts(meshd, on_check, &meshd->facts_check);
	if (!meshd->member_check)
		intent_read(meshd, SUBJECT_MEMBER, meshd->machine, on_member_check, meshd,
			    &meshd->member_check);
}

/* --- claiming a name and a subnet; if one is taken, the next is tried */

static void on_name(enum claim_outcome outcome, const struct failure *failure, void *userdata)
{
	struct meshd *meshd = userdata;

	claim_free(steal(meshd->claim));
	switch (outcome) {
	case CLAIM_OWN:
	case CLAIM_TAKEN:
		free(meshd->name);
		meshd->name = steal(meshd->name_tried);
		step(meshd, meshd->subnet < 0 || !meshd->member ? RECORD_SUBNET : RECORD_ADMISSION);
		return;
	case CLAIM_OTHER:
		log_info("another machine has the name %s", meshd->name_tried);
		meshd->name_attempt++;
		step(meshd, RECORD_NAME);
		return;
	case CLAIM_FAILED:
		retry(meshd, failure);
		return;
	}
}

static void claim_name(struct meshd *meshd)
{
	free(meshd->name_tried);
	meshd->name_tried = plan_name_attempt(meshd->name, meshd->name_attempt);
	meshd->claim = claim_take(meshd, SUBJECT_MACHINE_NAME, meshd->name_tried, meshd->machine,
				  on_name, meshd);
}

static void on_subnet(enum claim_outcome outcome, const struct failure *failure, void *userdata)
{
	struct meshd *meshd = userdata;
	int third = plan_subnet(&meshd->pool, meshd->machine, meshd->subnet_attempt);
	_cleanup_free_ char *text = plan_subnet_text(&meshd->pool, third);

	claim_free(steal(meshd->claim));
	if (outcome == CLAIM_TAKEN)
		log_info("claimed subnet %s", text);
	switch (outcome) {
	case CLAIM_OWN:
	case CLAIM_TAKEN:
		meshd->subnet = third;
		step(meshd, RECORD_ADMISSION);
		return;
	case CLAIM_OTHER:
		log_debug("another machine has subnet %s", text);
		meshd->subnet_attempt++;
		step(meshd, RECORD_SUBNET);
		return;
	case CLAIM_FAILED:
		retry(meshd, failure);
		return;
	}
}

static void claim_subnet(struct meshd *meshd)
{
	int third = plan_subnet(&meshd->pool, meshd->machine, meshd->subnet_attempt);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *token = NULL;

	if (third < 0) {
		failure_set(&failure, FAILURE_REFUSED,
			    "remove machines that no longer exist, or change --subnet",
			    "other machines have claimed every subnet of %s",
			    meshd->config->subnet);
		meshd->subnet_attempt = 0;
		retry(meshd, &failure);
		return;
	}
	token = plan_subnet_claim(&meshd->pool, third);
	meshd->claim = claim_take(meshd, SUBJECT_SUBNET, token, meshd->machine, on_subnet, meshd);
}

/* --- the member record */

static void on_admitted(enum cas_outcome outcome, uint64_t sequence, const struct failure *failure,
			void *userdata)
{
	struct meshd *meshd = userdata;

	written(meshd);
	switch (outcome) {
	case CAS_DONE:
		log_info("wrote this machine's member record as entry %llu: %s",
			 (unsigned long long)sequence, meshd->wanted_why);
		member_free(meshd->member);
		meshd->member = steal(meshd->member_wanted);
		meshd->member_sequence = sequence;
		step(meshd, RECORD_REGION);
		return;
	case CAS_SUPERSEDED:
	case CAS_CONFLICT:
		step(meshd, RECORD_MEMBER);
		return;
	case CAS_REFUSED:
	case CAS_UNKNOWN:
		retry(meshd, failure);
		return;
	}
}

static void write_member(struct meshd *meshd)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_MEMBER, meshd->machine, NULL);
	_cleanup_free_ char *now = time_format(time_now_usec());
	_cleanup_free_ char *subnet = plan_subnet_text(&meshd->pool, meshd->subnet);
	struct plan_machine machine;

	new_nonce(meshd);
	machine = describe(meshd, subnet, now);
	member_free(steal(meshd->member_wanted));
	free(steal(meshd->wanted_why));
	meshd->member_wanted = plan_member(meshd->member, &machine, &meshd->wanted_why);
	if (meshd->member_wanted)
		append(meshd, STREAM_INTENT, subject, &member_schema, meshd->member_wanted,
		       meshd->member_sequence, on_admitted);
	else
		step(meshd, RECORD_REGION);
}

/* --- the region, whose record is created if it is missing */

static void on_region_written(enum cas_outcome outcome, _unused_ uint64_t sequence,
			      const struct failure *failure, void *userdata)
{
	struct meshd *meshd = userdata;

	written(meshd);
	switch (outcome) {
	case CAS_DONE:
		log_info("region %s: role %s", meshd->member->region,
			 region_role_names[REGION_COMPUTE]);
		step(meshd, RECORD_OPERATOR);
		return;
	case CAS_SUPERSEDED:
	case CAS_CONFLICT:
		step(meshd, RECORD_OPERATOR);
		return;
	case CAS_REFUSED:
	case CAS_UNKNOWN:
		retry(meshd, failure);
		return;
	}
}

static void on_region(const struct failure *failure, const struct stream_entry *entry,
		      void *userdata)
{
	struct meshd *meshd = userdata;
	const char *name = meshd->member->region;
	_cleanup_free_ char *subject = subject_make(SUBJECT_REGION, name, NULL);
	_cleanup_free_ char *now = time_format(time_now_usec());
	struct region region = {
		.name = (char *)name,
		.role = REGION_COMPUTE,
		.since = now,
		.who = meshd->name,
	};
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;
	_cleanup_(region_freep) struct region *actual = NULL;

	meshd->request = NULL;
	if (failure) {
		retry(meshd, failure);
		return;
	}
	actual = decode(&region_schema, entry, &why);
	if (entry && !(actual && actual->removed)) {
		step(meshd, RECORD_OPERATOR);
		return;
	}
	new_nonce(meshd);
	region.nonce = meshd->nonce;
	append(meshd, STREAM_INTENT, subject, &region_schema, &region, entry ? entry->sequence : 0,
	       on_region_written);
}

static void read_region(struct meshd *meshd)
{
	_cleanup_free_ char *subject = NULL;

	if (!meshd->member->region) {
		step(meshd, RECORD_OPERATOR);
		return;
	}
	subject = subject_make(SUBJECT_REGION, meshd->member->region, NULL);
	read_last(meshd, STREAM_INTENT, subject, on_region);
}

/* --- the steps */

static void step(struct meshd *meshd, enum record_step to)
{
	meshd->record_step = to;
	switch (to) {
	case RECORD_FACTS:
		read_facts(meshd, on_facts, &meshd->request);
		break;
	case RECORD_MEMBER:
		intent_read(meshd, SUBJECT_MEMBER, meshd->machine, on_member, meshd,
			    &meshd->request);
		break;
	case RECORD_NAME:
		claim_name(meshd);
		break;
	case RECORD_SUBNET:
		claim_subnet(meshd);
		break;
	case RECORD_ADMISSION:
		write_member(meshd);
		break;
	case RECORD_REGION:
		read_region(meshd);
		break;
	case RECORD_OPERATOR:
		operators_first(meshd);
		break;
	case RECORD_DONE:
		break;
	}
}

void records_changed(struct meshd *meshd)
{
	meshd->facts_changed = true;
	poll_within(meshd, 0);
}

void records_run(struct meshd *meshd, const struct records_ops *ops)
{
	if (meshd->request || meshd->cas || meshd->claim || failure_is_set(&meshd->excluded))
		return;
	if (!meshd->note)
		meshd->note = codec_new(&facts_note_schema);
	meshd->records_ops = ops;
	meshd->facts_changed = false;
	operators_load(meshd);
	step(meshd, RECORD_FACTS);
}

void records_stop(struct meshd *meshd)
{
	bus_request_cancelp(&meshd->request);
	meshd->request = NULL;
	claim_free(steal(meshd->claim));
	cas_free(steal(meshd->cas));
}

void records_free(struct meshd *meshd)
{
	records_stop(meshd);
	bus_request_cancelp(&meshd->facts_check);
	bus_request_cancelp(&meshd->member_check);
	member_free(steal(meshd->member));
	member_free(steal(meshd->member_wanted));
	machine_facts_free(steal(meshd->facts_wanted));
	facts_note_free(steal(meshd->note));
	failure_clear(&meshd->excluded);
	free(steal(meshd->wanted_why));
	free(steal(meshd->nonce));
	free(steal(meshd->name_tried));
}
