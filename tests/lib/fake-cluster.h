/* Runs the verbs of ployzctl in this process, against a cluster in its memory.
 *
 * The cluster stores heads, releases and secrets, and seals them as the daemons do. It has no
 * containers, and every deploy commits unless `cluster.deploy_exit` is set. */
#ifndef PLOYZ_TESTS_FAKE_CLUSTER_H
#define PLOYZ_TESTS_FAKE_CLUSTER_H

#include <fcntl.h>
#include <fnmatch.h>
#include <ftw.h>
#include <sys/mman.h>

#include "ployzctl/client/deploy/deploy.h"
#include "ployzctl/ployzctl.h"
#include "tests/tap.h"

#define MEMBER_SUBJECT SUBJECT_PREFIX "intent.member."

struct logged {
	const char *stream;
	char *subject, *text;
};
static struct {
	struct logged *log; /* all streams share its sequences, which begin at 1 */
	size_t n_logged;
	char *key; /* the machines' private key */
	char directory[32];
	int deploy_exit;    /* of the next deploys */
	bool is_read_only;  /* the operator's key may neither read nor compare secrets */
	int countdown;	    /* if positive, the request or read that ends it fails */
	char *output;	    /* of the last command */
	char *last_request; /* for a deploy, as JSON */
} cluster;

static bool fails_now(struct failure *failure)
{
	if (cluster.countdown <= 0 || --cluster.countdown)
		return false;
	failure_set(failure, FAILURE_TIMEOUT, NULL, "no answer");
	return true;
}

/* --- the store */

static void store_append(const char *stream, const char *subject, char *text)
{
	*array_add(cluster.log, cluster.n_logged) =
		(struct logged){ stream, xstrdup(subject), text };
}

static void store_truncate(size_t count)
{
	for (; cluster.n_logged > count; cluster.n_logged--) {
		free(cluster.log[cluster.n_logged - 1].subject);
		free(cluster.log[cluster.n_logged - 1].text);
	}
}

/* Returns the sequence of the subject's last entry, or 0. */
static size_t store_last(const char *subject)
{
	size_t sequence = cluster.n_logged;

	while (sequence && !streq(cluster.log[sequence - 1].subject, subject))
		sequence--;
	return sequence;
}

/* Returns NULL for the sequence 0. The caller owns the result. */
static void *store_decode(const struct codec_schema *schema, size_t sequence)
{
	const char *text = sequence ? cluster.log[sequence - 1].text : NULL;
	void *object = NULL;

	if (text && codec_parse(schema, text, strlen(text), CODEC_LENIENT, &object, NULL) < 0)
		abort();
	return object;
}

/* Each entry is one millisecond later than the one before it. */
static char *store_time(void)
{
	return xasprintf("2026-01-01T00:00:%02zu.%03zuZ", cluster.n_logged / 1000,
			 cluster.n_logged % 1000);
}

static size_t sequence_of(const char *ns)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_NAMESPACE, ns, NULL);

	return store_last(subject);
}

static struct head *stored_head(const char *ns)
{
	return store_decode(&head_schema, sequence_of(ns));
}

static struct release *stored_release(const char *ns)
{
	_cleanup_(head_freep) struct head *head = stored_head(ns);

	return head ? store_decode(&release_schema, (size_t)head->release) : NULL;
}

static struct secret *stored_secret(const char *ns, const char *name)
{
	_cleanup_free_ char *subject = secret_subject(ns, name);

	return store_decode(&secret_schema, store_last(subject));
}

static void store_head(const struct head *head)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_NAMESPACE, head->ns, NULL);

	store_append(STREAM_INTENT, subject, codec_print(&head_schema, head));
}

/* Frees the secret, which may be NULL. */
static void store_secret(struct secret *secret)
{
	_cleanup_free_ char *subject = secret ? secret_subject(secret->ns, secret->name) : NULL;

	if (secret)
		store_append(STREAM_SECRETS, subject, codec_print(&secret_schema, secret));
	secret_free(secret);
}

static struct stream_entry entry_at(size_t sequence)
{
	const struct logged *logged = &cluster.log[sequence - 1];

	return (struct stream_entry){ .subject = logged->subject,
				      .sequence = sequence,
				      .data = logged->text,
				      .size = strlen(logged->text) };
}

static bool is_selected(const char *const *filters, const char *subject)
{
	for (const char *const *filter = filters; filter && *filter; filter++) {
		_cleanup_free_ char *pattern = xstrdup(*filter);

		if (strchr(pattern, '>'))
			*strchr(pattern, '>') = '*';
		if (fnmatch(pattern, subject, 0) == 0)
			return true;
	}
	return !filters;
}

int await_scan(_unused_ struct ployzctl *ctl, struct stream_scan *scan, struct failure *failure)
{
	if (fails_now(failure))
		return -EREMOTEIO;
	for (size_t i = 1; i <= cluster.n_logged; i++) {
		const struct stream_entry entry = entry_at(i);

		if (streq(cluster.log[i - 1].stream, scan->stream) &&
		    is_selected(scan->filters, entry.subject) &&
		    (scan->from != STREAM_FROM_LAST_PER_SUBJECT || store_last(entry.subject) == i))
			scan->take(&entry, scan->target);
	}
	scan->last = cluster.n_logged;
	return 0;
}

struct scanning *scanning_new(_unused_ struct ployzctl *ctl, struct stream_scan *scan)
{
	return (struct scanning *)scan;
}

int await_scanning(struct scanning *scanning, struct failure *failure)
{
	return await_scan(NULL, (struct stream_scan *)scanning, failure);
}

void scanning_free(_unused_ struct scanning *scanning)
{
}

int await_stream(_unused_ struct ployzctl *ctl, _unused_ const char *stream,
		 _unused_ uint64_t timeout_usec, _unused_ struct stream_seen *ret,
		 _unused_ struct failure *failure)
{
	return 0;
}

int await_keyring(_unused_ struct ployzctl *ctl, _unused_ enum keyring_part part,
		  struct keyring *ret, struct failure *failure)
{
	if (fails_now(failure))
		return -EREMOTEIO;
	for (size_t i = 1; i <= cluster.n_logged; i++) {
		const struct stream_entry entry = entry_at(i);

		if (str_starts(entry.subject, MEMBER_SUBJECT) ||
		    streq(cluster.log[i - 1].stream, STREAM_FACTS))
			keyring_take(ret, &entry);
	}
	return 0;
}

void answers_ask_entry(_unused_ struct ployzctl *ctl, struct answers *answers,
		       const struct entry_query *query)
{
	const size_t sequence = query->subject ? store_last(query->subject) : query->sequence;
	struct machine_answer *answer = array_add(answers->items, answers->count);

	if (fails_now(&answer->failure) || !sequence)
		return;
	answer->entry = xmalloc(sizeof(*answer->entry));
	*answer->entry = entry_at(sequence);
}

/* --- the daemons */

/* Returns the value, or NULL if the version is not sealed for this name. The caller frees it. */
static char *unseal(const struct secret_about *about, const struct secret_version *version)
{
	struct secret_value_key key;
	char *text = NULL;
	size_t size = 0;

	if (version && version_open(version, cluster.key, &key))
		secret_open(about, version->sealed, &key, &text, &size);
	return text;
}

static char *unseal_set(const struct secret_set *set)
{
	return unseal(&(struct secret_about){ set->ns, set->name, set->version },
		      &(struct secret_version){ .sealed = set->sealed,
						.recipients = set->recipients,
						.n_recipients = set->n_recipients });
}

static void answer_rebind(const struct secret_rebind *request, struct secret_set *set)
{
	_cleanup_free_ char *text = unseal_set(request->original);
	struct secret_value_key key;

	set->ns = xstrdup(request->ns);
	set->name = xstrdup(request->original->name);
	set->version = request->version;
	set->sealed = secret_seal(&(struct secret_about){ set->ns, set->name, set->version }, text,
				  strlen(text), &key);
	*array_add(set->recipients, set->n_recipients) = (struct recipient){
		.to = xstrdup("m1"),
		.public_key = xstrdup(request->reader) ?: secret_public_key(cluster.key),
	};
	recipients_seal(set->recipients, 1, &key);
}

static void answer_compare(const struct secret_compare *request, struct secret_compared *answer)
{
	_cleanup_free_ char *original = unseal_set(request->original),
			    *candidate = unseal_set(request->candidate);

	answer->equal = original && streq(original, candidate);
}

static void answer_set(const struct secret_set *set, struct secret_stored *answer,
		       struct failure *failure)
{
	_cleanup_(secret_freep) struct secret *before = stored_secret(set->ns, set->name);
	_cleanup_free_ char *now = store_time();
	struct secret_set change = *set;

	if (change.origin == SECRET_UNKNOWN)
		change.origin = SECRET_OWN;
	store_secret(secret_change(before, &change, now, "n", failure));
	*answer = (struct secret_stored){ xstrdup(set->ns), xstrdup(set->name), set->version, 1 };
}

static void remove_secret(const struct secret_ref *ref, struct failure *failure)
{
	_cleanup_(secret_freep) struct secret *before = stored_secret(ref->ns, ref->name);

	store_secret(secret_remove(before, ref, "n", failure));
}

static void answer_plan(const struct plan_request *request, struct plan *plan)
{
	_cleanup_(release_freep) struct release *before = stored_release(request->manifest->ns);
	const struct release after = { .manifest = request->manifest };

	plan->ns = xstrdup(request->manifest->ns);
	plan->hash = manifest_hash(request->manifest);
	plan->head = plan->sequence = (int64_t)sequence_of(plan->ns);
	plan->changes = plan->compared = true;
	if (before) {
		pairs_free(&before->digests);
		release_diff(before, &after, DIFF_VALUES, &plan->differences);
	}
}

/* Any other request gets an empty answer. */
void answers_ask(_unused_ struct ployzctl *ctl, struct answers *answers, enum subject_id subject,
		 const char *machine, const void *request, _unused_ uint64_t timeout_usec)
{
	struct machine_answer *answer = array_add(answers->items, answers->count);

	answer->machine = xstrdup(machine);
	answer->subject = subject;
	if (fails_now(&answer->failure))
		return;
	if (cluster.is_read_only && subject != SUBJECT_PLAN) {
		failure_set(&answer->failure, FAILURE_REFUSED, NULL, "this key may only read");
		answer->failure.cause = CAUSE_UNAUTHORISED;
		return;
	}
	answer->value = codec_new(subjects[subject].reply);
	if (subject == SUBJECT_AGENT_OPEN || subject == SUBJECT_AGENT_REBIND)
		answer_rebind(request, answer->value);
	else if (subject == SUBJECT_AGENT_COMPARE)
		answer_compare(request, answer->value);
	else if (subject == SUBJECT_SECRET_SET)
		answer_set(request, answer->value, &answer->failure);
	else if (subject == SUBJECT_SECRET_RM)
		remove_secret(request, &answer->failure);
	else if (subject == SUBJECT_PLAN)
		answer_plan(request, answer->value);
}

/* Stores the release and sets the head's services. An image that is not pinned has the digest
 * `id-of-IMAGE`. */
static void commit_manifest(struct head *head, const struct deploy_request *request)
{
	const struct manifest *manifest = request->manifest;
	_cleanup_(pairs_free) struct pairs digests = { NULL, 0 };
	struct release release = { .ns = head->ns,
				   .revision = head->revision,
				   .number = head->revision,
				   .deploy = head->deploy,
				   .hash = head->hash,
				   .manifest = request->manifest };

	for (size_t i = 0; i < manifest->n_services; i++) {
		const struct service *service = &manifest->services[i];
		_cleanup_free_ char *digest = xasprintf("id-of-%s", service->image);

		head_add_service(head, manifest, service);
		pairs_add(&digests, service->name,
			  pairs_get(&request->digests, service->name) ?: digest);
	}
	for (size_t i = 0; i < manifest->n_volumes; i++)
		*array_add(head->volumes, head->n_volumes) =
			(struct head_volume){ .name = xstrdup(manifest->volumes[i].name),
					      .machine = xstrdup("m1"),
					      .generation = 1 };
	release.digests = digests;
	store_append(STREAM_MANIFESTS, "release", codec_print(&release_schema, &release));
	head->release = (int64_t)cluster.n_logged;
}

static void commit(const struct deploy_request *request)
{
	_cleanup_(head_freep) struct head *before = stored_head(request->manifest->ns),
					  *head = codec_new(&head_schema);

	head->ns = xstrdup(request->manifest->ns);
	head->revision = before ? before->revision + 1 : 1;
	head->deploy = xstrdup(request->deploy);
	head->verb = xstrdup(request->verb);
	head->hash = manifest_hash(request->manifest);
	if (request->lineage) {
		head->lineage = codec_copy(&lineage_schema, request->lineage);
		head->lineage->at = store_time();
	} else if (before && !head_is_empty(before)) {
		head->lineage = steal(before->lineage);
	}
	commit_manifest(head, request);
	store_head(head);
}

static struct release *release_of_revision(const char *ns, int64_t revision)
{
	for (size_t i = 1; i <= cluster.n_logged; i++) {
		_cleanup_(release_freep) struct release *release =
			store_decode(&release_schema,
				     streq(cluster.log[i - 1].stream, STREAM_MANIFESTS) ? i : 0);

		if (release && streq(release->ns, ns) && release->revision == revision)
			return steal(release);
	}
	abort();
}

int follow_submit(_unused_ struct ployzctl *ctl, const struct follow_options *options,
		  struct deploy **ret_record)
{
	struct deploy_request request = *options->request;
	_cleanup_(release_freep) struct release *earlier =
		request.manifest ? NULL : release_of_revision(request.ns, request.to);

	free(cluster.last_request);
	cluster.last_request = codec_print(&deploy_request_schema, &request);
	if (request.plan_seq != (int64_t)sequence_of(options->ns))
		return EXIT_STALE;
	if (cluster.deploy_exit)
		return cluster.deploy_exit;
	if (earlier) {
		request.manifest = earlier->manifest;
		request.digests = earlier->digests;
		for (size_t i = 0; i < request.versions.count; i++)
			secret_pin(request.manifest, request.versions.items[i].key,
				   strtoll(request.versions.items[i].value, NULL, 10));
	}
	commit(&request);
	*ret_record = codec_new(&deploy_schema);
	(*ret_record)->deploy = xstrdup(request.deploy);
	(*ret_record)->phase = DEPLOY_DONE;
	return EXIT_DONE;
}

/* --- the session, in which every feature is available */

bool bus_uses_key(_unused_ const struct bus *bus)
{
	return false;
}

int session_open(struct ployzctl *ctl)
{
	struct member *second =
		ctl->machine ? NULL : store_decode(&member_schema, store_last(MEMBER_SUBJECT "m2"));

	if (second)
		*array_add(ctl->names.members, ctl->names.n_members) = second;
	ctl->machine = ctl->local = "m1";
	return 0;
}

/* --- the operator */

static void write_file(const char *path, const char *text)
{
	FILE *file = fopen(path, "we");

	if (!file || fputs(text, file) < 0 || fclose(file) != 0)
		abort();
}

/* Passes the words of `line` to `run`, without a terminal, and returns the exit code. */
static int run_with(int (*run)(struct ployzctl *ctl, int argc, char **argv), const char *line)
{
	_cleanup_(strv_freep) char **words = strv_split(line, " ");
	_cleanup_free_ char **argv = xcalloc(strv_count(words) + 1, sizeof(*argv));
	const int out = dup(STDOUT_FILENO), error = dup(STDERR_FILENO);
	const int file = memfd_create("output", MFD_CLOEXEC);
	struct ployzctl ctl = { 0 };
	size_t size = 0;
	int code = 0;

	memcpy(argv, words, strv_count(words) * sizeof(*argv));
	fflush(NULL);
	dup2(file, STDOUT_FILENO);
	dup2(file, STDERR_FILENO);
	config_init(global_rows, &ctl.options);
	code = run(&ctl, (int)strv_count(words), argv);
	session_close(&ctl);
	config_clear(global_rows, &ctl.options);
	free(ctl.options.why);
	fflush(NULL);
	dup2(out, STDOUT_FILENO);
	dup2(error, STDERR_FILENO);
	size = (size_t)lseek(file, 0, SEEK_END);
	free(cluster.output);
	cluster.output = xcalloc(size + 1, 1);
	if (pread(file, cluster.output, size, 0) < 0)
		abort();
	close(file);
	close(out);
	close(error);
	return code;
}

static int run_line(const char *line)
{
	return run_with(verbs_run, line);
}

static void store_member(const char *id, const char *life_cycle)
{
	_cleanup_free_ char *subject = xasprintf(MEMBER_SUBJECT "%s", id);

	store_append(STREAM_INTENT, subject,
		     xasprintf("{\"id\":\"%s\",\"name\":\"%s\",\"life_cycle\":\"%s\"}", id, id,
			       life_cycle));
}

/* All machines have the same key, and only m1 gets requests. */
static void add_machine(const char *id)
{
	_cleanup_free_ char *public_key = secret_public_key(cluster.key);
	_cleanup_free_ char *subject = xasprintf(SUBJECT_PREFIX "facts.%s", id);

	store_member(id, "active");
	store_append(STREAM_FACTS, subject,
		     xasprintf("{\"machine\":\"%s\",\"agentd_key\":\"%s\",\"version\":\"%s\"}", id,
			       public_key, PLOYZ_VERSION));
}

/* Starts an empty cluster, and enters an empty directory. */
static void cluster_begin(void)
{
	memset(&cluster, 0, sizeof(cluster));
	cluster.key = secret_private_key();
	add_machine("m1");
	strcpy(cluster.directory, "/tmp/plt-cluster.XXXXXX");
	if (clearenv() != 0 || !freopen("/dev/null", "r", stdin) || !mkdtemp(cluster.directory) ||
	    chdir(cluster.directory) < 0)
		abort();
	setenv("HOME", cluster.directory, true);
}

static int remove_path(const char *path, _unused_ const struct stat *info, _unused_ int type,
		       _unused_ struct FTW *walk)
{
	return remove(path);
}

static void cluster_end(void)
{
	store_truncate(0);
	free(cluster.log);
	free(cluster.output);
	free(cluster.last_request);
	secret_text_free(cluster.key);
	if (chdir("/") < 0 || nftw(cluster.directory, remove_path, 4, FTW_DEPTH | FTW_PHYS) < 0)
		abort();
}

#endif
