/* Bus: serves the requests of `acme set`, `cert` and a deploy, and reports certd's problems. */
#include "certd/certd.h"

static struct cert_list *list_of(const struct certd *certd, const struct cert_request *request)
{
	const struct schedule schedule = certd_schedule(certd);
	const uint64_t stale = projection_stale_since(certd->projection);
	struct cert_list *list = codec_new(&cert_list_schema);

	list->directory = certd->vault.acme ? xstrdup(certd->vault.acme->directory) : NULL;
	list->stale_since = stale ? time_format(stale) : NULL;
	for (struct map_item *i = NULL; (i = map_next(&certd->hosts, i));) {
		const struct secure_host *host = i->value;

		if (tls_has_certificate(host->options->tls.mode) &&
		    (!request->ns || streq(request->ns, host->ns)) &&
		    (!request->host || streq(request->host, host->host)))
			schedule_view(&schedule, host,
				      array_add(list->certificates, list->n_certificates));
	}
	return list;
}

static void answer_list(struct task *task)
{
	_cleanup_(cert_list_freep) struct cert_list *list = NULL;

	if (vault_locked(&task->certd->vault))
		return;
	list = list_of(task->certd, bus_call_request(task->call));
	task_ok(task, list);
}

/* Without the store, the last known state is better than none. */
static void on_list(struct bus_call *call, void *request, void *userdata)
{
	struct certd *certd = userdata;
	_cleanup_(cert_list_freep) struct cert_list *list = NULL;

	if (projection_is_live(certd->projection) || certd->hosts_outdated ||
	    vault_locked(&certd->vault)) {
		task_new(certd, call, answer_list);
		return;
	}
	list = list_of(certd, request);
	bus_call_ok(call, list);
}

/* --- renew */

/* A deploy ends the wait after a failure, unless the order was placed for that very commit, or the
 * CA has asked for the wait. */
static bool waits_for_deploy(const struct task *task, const struct secure_host *host,
			     const struct tls_entry *entry)
{
	const struct cert_attempt *attempt = &entry->attempt;
	const struct head *head = view_head(&task->certd->view, host->ns);
	uint64_t committed_usec = 0;

	if (attempt->at_s >= task->begun_s + 1 ||
	    (entry->certificate.serial && entry->certificate.not_after_s > now_s()))
		return false;
	time_parse(head->at, &committed_usec);
	return attempt->state == ATTEMPT_UNREACHED ||
	       (attempt->state == ATTEMPT_FAILED && !attempt->limited &&
		attempt->at_s < (int64_t)(committed_usec / SECOND_USEC));
}

static void request_attempt(struct task *task, const char *host, const bool *unchecked)
{
	_cleanup_(tls_entry_freep) struct tls_entry *entry =
		vault_edit(&task->certd->vault, ENTRY_HOST, host);

	entry->attempt.state = ATTEMPT_REQUESTED;
	entry->attempt.next_s = 0;
	free(steal(entry->attempt.error));
	free(steal(entry->attempt.step));
	if (unchecked)
		entry->unchecked = *unchecked;
	task_write(task, entry, unchecked != NULL);
}

static int check_renewal(const struct certd *certd, const struct cert_request *request,
			 struct failure *failure)
{
	const struct secure_host *host = map_get(&certd->hosts, request->host);
	_cleanup_free_ char *hint = NULL;

	if (!host || !tls_has_certificate(host->options->tls.mode) ||
	    (request->ns && !streq(request->ns, host->ns)))
		return failure_set(
			failure, FAILURE_NOT_FOUND, "run `ployzctl cert ls` to list the hosts",
			"cannot renew the certificate of %s: no route needs one", request->host);
	if (!host->options->tls.secret)
		return 0;
	hint = xasprintf("store a new one with `ployzctl secret set %s/%s`, and deploy again",
			 host->ns, host->options->tls.secret->secret);
	return failure_set(failure, FAILURE_REFUSED, hint,
			   "cannot renew the certificate of %s: it comes from a secret",
			   request->host);
}

/* An order that is under way counts as the renewal. */
static void renew(struct task *task)
{
	struct certd *certd = task->certd;
	const struct cert_request *request = bus_call_request(task->call);
	const struct stored *own =
		request->host ? vault_get(&certd->vault, ENTRY_HOST, request->host) : NULL;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (request->host && check_renewal(certd, request, &failure) < 0) {
		task_fail(task, &failure);
		return;
	}
	if (request->host && !task->written &&
	    !(own && own->entry->attempt.state == ATTEMPT_ORDERING &&
	      own->entry->attempt.next_s <= now_s())) {
		request_attempt(task, request->host, &request->unchecked);
		return;
	}
	for (struct map_item *i = NULL; !request->host && (i = map_next(&certd->hosts, i));) {
		const struct secure_host *host = i->value;

		own = host->options->tls.mode == TLS_AUTO ? schedule_entry(&certd->vault, host)
							  : NULL;
		if (own && streq(host->ns, request->ns) &&
		    waits_for_deploy(task, host, own->entry)) {
			request_attempt(task, host->host, NULL);
			return;
		}
	}
	work_urge(certd->work);
	answer_list(task);
}

/* --- the CA, the account and the rotation */

static void answer_ca(struct task *task)
{
	const struct vault *vault = &task->certd->vault;
	_cleanup_(value_clear) struct value value = { NULL, 0 };
	_cleanup_(bundle_clear) struct bundle ca = { .leaf = NULL };
	_cleanup_(strbuf_clear) struct strbuf pem = STRBUF_INIT;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (!keys_ensure_gateway(task) || !keys_ensure_ca(task))
		return;
	if (!vault_open(vault, vault_get(vault, "", ENTRY_CA), &value) ||
	    bundle_read(value.text, value.size, &ca, NULL) < 0) {
		failure_set(&failure, FAILURE_NOT_READY, "replace it with `ployzctl cert rotate`",
			    "cannot read the cluster's CA: its entry is damaged");
		task_fail(task, &failure);
		return;
	}
	bundle_add_certificate(&pem, ca.leaf);
	task_ok(task, &(struct cert_ca){ pem.text });
}

static void set_account(struct task *task)
{
	_cleanup_(next_step_clear) struct next_step restart = next_restart("certd");
	struct certd *certd = task->certd;
	const struct acme_change *change = bus_call_request(task->call);
	_cleanup_(value_clear) struct value value = { NULL, 0 };
	_cleanup_(acme_wipep) struct acme *acme = NULL;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (task->written) {
		log_notice("ACME settings changed by %s",
			   change->operator_ ?: "an unnamed operator");
		task_ok(task, NULL);
		return;
	}
	if (!value_open(&ACME_ABOUT, change->settings, certd->private_key, &value))
		failure_set(&failure, FAILURE_INVALID, restart.text,
			    "cannot set up ACME: the settings are not sealed to this certd");
	else if (codec_parse(&acme_schema, value.text, value.size, CODEC_LENIENT, (void **)&acme,
			     &failure) == 0)
		settings_check(acme, certd->config, &failure);
	if (failure_is_set(&failure))
		task_fail(task, &failure);
	else if (keys_ensure_gateway(task))
		keys_set_account(task, acme, true);
}

static void rotate(struct task *task)
{
	const struct cert_request *request = bus_call_request(task->call);

	if (!task->written) {
		keys_rotate(task);
	} else if (keys_ensure_all(task)) {
		log_notice("gateway key replaced by %s",
			   request->operator_ ?: "an unnamed operator");
		work_urge(task->certd->work);
		answer_list(task);
	}
}

static void on_task(struct bus_call *call, _unused_ void *request, void *userdata)
{
	static void (*const functions[SUBJECT_COUNT])(struct task *) = {
		[SUBJECT_CERT_CHECK] = check_routes,  [SUBJECT_CERT_KEEP] = check_keep,
		[SUBJECT_CERT_RENEW] = renew,	      [SUBJECT_CERT_CA] = answer_ca,
		[SUBJECT_CERT_ROTATE] = rotate,	      [SUBJECT_ACME_SET] = set_account,
		[SUBJECT_CERT_IMPORT] = import_entry,
	};

	task_new(userdata, call, functions[bus_call_subject(call)]);
}

/* --- status */

static json_t *status(void *userdata)
{
	const struct certd *certd = userdata;

	return json_pack("{s:o, s:I}", "log", projection_status(certd->projection), "supplied",
			 (json_int_t)certd->supplier.items.count);
}

/* Problems of hosts are the same on all machines, and come with certd.list. */
static void check(struct problem_list *list, void *userdata)
{
	const struct certd *certd = userdata;

	check_projection(list, certd->projection);
	if (projection_is_live(certd->projection))
		problem_add_failure(list, PROBLEM_GATEWAY_KEY_LOCKED, NULL, &certd->locked);
	if (failure_is_set(&certd->supplier.error))
		problem_add_failure(list, PROBLEM_CERTIFICATES_UNWRITABLE, NULL,
				    &certd->supplier.error)
			->log = true;
	work_check(certd->work, list);
}

/* Notices a jump of the clock, repairs the supply, and repeats a write that has failed. */
static void on_poll(void *userdata)
{
	struct certd *certd = userdata;

	work_poll(certd->work);
	if (!timer_is_armed(certd->supply_timer) && supply_write(&certd->supplier) > 0)
		timer_arm(certd->supply_timer, 0);
}

int certd_serve(struct certd *certd)
{
	static const struct health_ops health = { .check = check, .poll = on_poll };
	static const struct bus_endpoint endpoints[] = {
		{ SUBJECT_CERT_LIST, on_list }, { SUBJECT_CERT_CHECK, on_task },
		{ SUBJECT_CERT_KEEP, on_task }, { SUBJECT_CERT_RENEW, on_task },
		{ SUBJECT_CERT_CA, on_task },	{ SUBJECT_CERT_ROTATE, on_task },
		{ SUBJECT_ACME_SET, on_task },	{ SUBJECT_CERT_IMPORT, on_task },
	};
	static const enum subject_id writers[] = { SUBJECT_CERT_RENEW, SUBJECT_CERT_ROTATE,
						   SUBJECT_CERT_IMPORT, SUBJECT_ACME_SET,
						   SUBJECT_COUNT };

	certd->daemon->writers = writers;
	certd->daemon->health_ops = &health;
	return daemon_serve(certd->daemon, endpoints, ARRAY_SIZE(endpoints), status, certd);
}
