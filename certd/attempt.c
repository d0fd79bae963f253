/* Makes one attempt to obtain the certificate of one host, and records its result. */
#include "certd/certd.h"

#define PROBE_USEC (30 * SECOND_USEC)
/* Time for the other gateways to get the route and the account. */
#define TIMEOUT_S "8"
#define UNCHECKED_USEC (3 * SECOND_USEC) /* the same if no test can show that they have */
/* The least time between two certificates, in case one is already due when it arrives. */
#define PAUSE_PARTS 4

enum stage { STAGE_TESTING, STAGE_ANNOUNCING, STAGE_ORDERING, STAGE_RECORDING };

struct attempt_run {
	struct task *task;
	char *host;
	char *source; /* see struct tls_entry */
	enum stage stage;
	struct subprocess *probe;
	struct timer *unchecked; /* runs in place of the probe */
	struct lego *lego;
	/* The result: a bundle with `pem`, or a state and an error. */
	struct bundle bundle;
	enum attempt_state state;
	char *error;
	char *step;	 /* the next step with which `error` ends */
	int64_t retry_s; /* end of the CA's rate limit, or 0 */
};

void attempt_free(struct attempt_run *run)
{
	if (!run)
		return;
	subprocess_free(run->probe);
	timer_free(run->unchecked);
	lego_free(run->lego);
	bundle_clear(&run->bundle);
	free(run->host);
	free(run->source);
	free(run->error);
	free(run->step);
	free(run);
}

bool attempt_has_certificate(const struct attempt_run *run)
{
	return run->bundle.pem;
}

static void enter(struct attempt_run *run, enum stage stage)
{
	run->stage = stage;
	run->task->written = false;
	deferred_schedule(run->task->certd->advance);
}

static void fail(struct attempt_run *run, enum attempt_state state, const char *reason)
{
	run->state = state;
	if (state == ATTEMPT_UNREACHED) {
		run->step = xasprintf("point it at the cluster's machines, or if it does, run "
				      "`ployzctl cert renew %s --no-check`",
				      run->host);
		run->error = xasprintf("%s, so no order was placed; %s", reason, run->step);
	} else if (run->retry_s > now_s()) {
		run->step = xstrdup("Ployz orders again when the CA's limit has ended");
		run->error = xasprintf("the order failed: %s; %s", reason, run->step);
	} else {
		run->step = xasprintf("correct that, and run `ployzctl cert renew '%s'%s`",
				      run->host, run->unchecked ? " --no-check" : "");
		run->error = xasprintf("the order failed: %s; %s", reason, run->step);
	}
	bundle_clear(&run->bundle);
	enter(run, STAGE_RECORDING);
}

static void take(struct attempt_run *run, const char *pem)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *reason = NULL;

	if (bundle_read(pem, strlen(pem), &run->bundle, &failure) == 0 &&
	    bundle_check(&run->bundle, run->host, now_s(), &failure) == 0) {
		enter(run, STAGE_RECORDING);
		return;
	}
	reason = xasprintf("the result is unusable at this machine's time: %s", failure.message);
	fail(run, ATTEMPT_FAILED, reason);
}

static void on_ordered(const char *pem, const char *error, int64_t retry_s, void *userdata)
{
	struct attempt_run *run = userdata;

	run->retry_s = retry_s;
	if (pem)
		take(run, pem);
	else
		fail(run, ATTEMPT_FAILED, error);
	lego_free(steal(run->lego));
}

/* A machine that is down must not stop a renewal; the CA may well use another address. */
static void on_tested(int status, const char *output, void *userdata)
{
	struct attempt_run *run = userdata;
	const struct stored *own = vault_get(&run->task->certd->vault, ENTRY_HOST, run->host);
	_cleanup_free_ char *reason = str_line(*output ? output : "its name cannot be tested");

	subprocess_free(steal(run->probe));
	if (status == PROBE_REACHED ||
	    (status == PROBE_PARTLY && own && streq(own->entry->source, run->source)))
		enter(run, STAGE_ANNOUNCING);
	else
		fail(run, ATTEMPT_UNREACHED, reason);
}

static void begin_test(struct attempt_run *run, const struct stored *own)
{
	const struct certd *certd = run->task->certd;
	const bool again = own && own->entry->attempt.state == ATTEMPT_UNREACHED;
	_cleanup_free_ char *port = xasprintf("%lld", (long long)certd->config->challenge_port);
	const char *const argv[] = {
		"/proc/self/exe",	 "probe", run->host, port, certd->vault.acme->thumbprint,
		again ? "0" : TIMEOUT_S, NULL
	};

	run->probe = subprocess_start(certd->loop, (char *const *)argv, (char *const[]){ NULL },
				      PROBE_USEC, on_tested, run);
}

static void on_waited(void *userdata)
{
	enter(userdata, STAGE_ANNOUNCING);
}

static void sign_locally(struct attempt_run *run)
{
	const struct vault *vault = &run->task->certd->vault;
	_cleanup_(value_clear) struct value value = { NULL, 0 };
	_cleanup_(bundle_clear) struct bundle ca = { .leaf = NULL };
	_cleanup_(secret_text_freep) char *pem = NULL;

	if (vault_open(vault, vault_get(vault, "", ENTRY_CA), &value) &&
	    bundle_read(value.text, value.size, &ca, NULL) == 0)
		pem = x509_issue(&ca, run->host, now_s());
	run->source = xstrdup(ca.certificate.serial);
	if (pem)
		take(run, pem);
	else
		fail(run, ATTEMPT_FAILED,
		     "the cluster's CA is damaged, and needs `ployzctl cert rotate`");
}

struct attempt_run *attempt_start(struct task *task, const char *host, enum issuer issuer)
{
	const struct vault *vault = &task->certd->vault;
	const struct stored *own = vault_get(vault, ENTRY_HOST, host);
	struct attempt_run *run = xcalloc(1, sizeof(*run));

	run->task = task;
	run->host = xstrdup(host);
	if (issuer == ISSUER_LOCAL) {
		sign_locally(run);
		return run;
	}
	run->source = xstrdup(vault->acme->directory);
	if (*host == '*') {
		enter(run, STAGE_ANNOUNCING);
	} else if (own && own->entry->unchecked) {
		run->unchecked = timer_new(task->certd->loop, on_waited, run);
		timer_arm(run->unchecked, UNCHECKED_USEC);
	} else {
		begin_test(run, own);
	}
	return run;
}

/* The entry is written before the order, so that every machine shows it, and so that orders that
 * never end are counted. */
static void announce(struct attempt_run *run)
{
	struct certd *certd = run->task->certd;
	_cleanup_(tls_entry_freep) struct tls_entry *entry = NULL;

	if (!certd->vault.acme) {
		fail(run, ATTEMPT_FAILED, "the cluster has no ACME account");
	} else if (!run->task->written) {
		entry = vault_edit(&certd->vault, ENTRY_HOST, run->host);
		schedule_note(&entry->attempt, ATTEMPT_ORDERING, certd->machine, NULL, now_s());
		task_write(run->task, entry, true);
	} else {
		free(run->source);
		run->source = xstrdup(certd->vault.acme->directory);
		log_info("ordering a certificate for %s from %s", run->host, run->source);
		run->stage = STAGE_ORDERING;
		run->lego = lego_order(certd->loop, certd->config, certd->vault.acme, run->host,
				       on_ordered, run);
	}
}

static void record(struct attempt_run *run)
{
	const struct certd *certd = run->task->certd;
	const struct certificate *certificate = &run->bundle.certificate;
	_cleanup_(tls_entry_freep) struct tls_entry *entry =
		vault_edit(&certd->vault, ENTRY_HOST, run->host);

	if (!run->bundle.pem) {
		schedule_note(&entry->attempt, run->state, certd->machine, run->error, now_s());
		schedule_postpone(&entry->attempt, run->retry_s, now_s());
		entry->attempt.step = xstrdup(run->step);
	} else if (keys_fill(&certd->vault, entry, &run->bundle, run->source)) {
		free(entry->attempt.machine);
		free(entry->attempt.error);
		free(entry->attempt.step);
		entry->attempt = (struct cert_attempt){
			.machine = xstrdup(certd->machine),
			.at_s = now_s(),
			.next_s = now_s() + (certificate->not_after_s - now_s()) / PAUSE_PARTS,
		};
	} else {
		return; /* a new gateway key is not open yet */
	}
	task_write(run->task, entry, true);
}

bool attempt_advance(struct attempt_run *run)
{
	if (run->stage == STAGE_ANNOUNCING)
		announce(run);
	if (run->stage != STAGE_RECORDING)
		return false;
	if (!run->task->written) {
		record(run);
		return false;
	}
	if (run->error)
		log_warning("cannot obtain the certificate of %s: %s", run->host, run->error);
	else
		log_info("obtained certificate %s for %s", run->bundle.certificate.serial,
			 run->host);
	return true;
}
