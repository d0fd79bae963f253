/* Schedule (pure): decides who issues a host's certificate, when it is due, and what to report. */
#include "certd/certd.h"

#define MINUTE_S 60LL
/* After a failed order. Let's Encrypt allows five failed validations of a host in an hour. */
#define BACKOFF_FIRST_S (15 * MINUTE_S)
#define BACKOFF_DOUBLINGS 7
/* A name that leads elsewhere is tested each minute at first, and then every ten. */
#define QUICK_TESTS 15
#define WARNING_MAX_S (14 * DAY_S)
/* Certificates that were issued together are renewed within this fraction of their life. */
#define SPREAD_PARTS 50
#define SPREAD_STEPS 256
/* Two machines that make attempts may each be an hour from the store's clock. */
#define SKEW_MAX_S (2 * HOUR_S)
#define RATE_LIMIT_MAX_S (31 * DAY_S)
/* Allows for the difference between two clocks. */
#define MARGIN_S (5 * MINUTE_S)

static bool has_suffix(const char *host, const char *label)
{
	const char *dot = strrchr(host, '.');

	return streq(dot ? dot + 1 : host, label);
}

enum issuer schedule_issuer(const struct schedule *schedule, const char *host, enum tls_mode mode)
{
	if (mode == TLS_SECRET)
		return ISSUER_OPERATOR;
	if (mode == TLS_LOCAL || has_suffix(host, "localhost") || has_suffix(host, "internal") ||
	    (schedule->local_ca && !vault_get(schedule->vault, "", ENTRY_ACCOUNT)))
		return ISSUER_LOCAL;
	return ISSUER_ACME;
}

const struct stored *schedule_entry(const struct vault *vault, const struct secure_host *host)
{
	const struct setting *secret = host->options->tls.secret;
	_cleanup_free_ char *name = secret ? tls_secret_name(host->ns, secret) : NULL;

	return name ? vault_get(vault, ENTRY_SECRET, name)
		    : vault_get(vault, ENTRY_HOST, host->host);
}

int schedule_may_order(const struct vault *vault, const char *host, struct failure *failure)
{
	if (!vault->acme)
		return failure_set(
			failure, FAILURE_REFUSED,
			"run `ployzctl acme set --email ADDRESS` once, or use `tls: local`",
			"the cluster has no ACME account");
	if (*host == '*' && !vault->acme->dns)
		return failure_set(failure, FAILURE_REFUSED,
				   "list the hosts, or repeat your `ployzctl acme set --email "
				   "ADDRESS` with all its options, and add --dns and --dns-env",
				   "a wildcard needs a DNS provider");
	return 0;
}

static int64_t life_s(const struct certificate *certificate)
{
	return certificate->not_after_s - certificate->not_before_s;
}

/* All machines compute the same time, because the spread comes from the serial. */
static int64_t renewal_s(const struct certificate *certificate)
{
	int64_t step = 0;

	for (const char *digit = certificate->serial; *digit; digit++)
		step = (step * 31 + (unsigned char)*digit) % SPREAD_STEPS;
	return certificate->not_before_s + life_s(certificate) * 2 / 3 +
	       life_s(certificate) / SPREAD_PARTS * step / SPREAD_STEPS;
}

static const struct stored *issuer_entry(const struct vault *vault, enum issuer issuer)
{
	return vault_get(vault, "", issuer == ISSUER_LOCAL ? ENTRY_CA : ENTRY_ACCOUNT);
}

/* A local certificate already begins an hour before it is signed. Any other gets the tolerance with
 * which bundle_check() has accepted it. */
static bool is_early(const struct certificate *certificate, enum issuer issuer, int64_t now)
{
	return certificate->serial &&
	       now + (issuer == ISSUER_LOCAL ? 0 : HOUR_S) < certificate->not_before_s;
}

/* Returns the certificate of the cluster's CA (borrowed) if that is the issuer, is not valid now,
 * and is not being replaced. Only an operator may replace it, because clients trust it. */
static const struct certificate *invalid_ca(const struct schedule *schedule, enum issuer issuer)
{
	const struct stored *stored = vault_get(schedule->vault, "", ENTRY_CA);
	const struct certificate *ca = NULL;

	if (issuer != ISSUER_LOCAL || !vault_is_current(schedule->vault, stored))
		return NULL;
	ca = &stored->entry->certificate;
	return is_early(ca, issuer, schedule->now_s) || ca->not_after_s <= schedule->now_s ? ca
											   : NULL;
}

/* A wait that begins in the future was set by a wrong clock, and does not count. */
static int64_t wait_end_s(const struct cert_attempt *attempt, int64_t now)
{
	return attempt->at_s > now + SKEW_MAX_S ? 0 : attempt->next_s;
}

int64_t schedule_due(const struct schedule *schedule, const struct secure_host *host)
{
	const struct vault *vault = schedule->vault;
	const enum issuer issuer = schedule_issuer(schedule, host->host, host->options->tls.mode);
	const struct stored *own = schedule_entry(vault, host);
	const struct stored *from = issuer_entry(vault, issuer);
	const struct tls_entry *entry = own ? own->entry : NULL;
	const struct certificate *ca = invalid_ca(schedule, issuer);

	if (!tls_has_certificate(host->options->tls.mode) || issuer == ISSUER_OPERATOR ||
	    (issuer == ISSUER_ACME && schedule_may_order(vault, host->host, NULL) < 0))
		return SCHEDULE_NEVER;
	if (ca)
		return schedule->now_s < ca->not_before_s ? ca->not_before_s : SCHEDULE_NEVER;
	if (!entry || !from)
		return 0;
	/* New settings end the wait after a failure. */
	if (entry->attempt.state != ATTEMPT_NONE)
		return issuer == ISSUER_LOCAL || from->sequence > own->sequence
			       ? 0
			       : wait_end_s(&entry->attempt, schedule->now_s);
	if (!entry->certificate.serial || !vault_is_current(vault, own) ||
	    !streq(entry->source, from->entry->source))
		return 0;
	/* The dates of an ACME certificate do not come from a machine's clock. */
	if (issuer == ISSUER_LOCAL && is_early(&entry->certificate, issuer, schedule->now_s))
		return 0;
	return MAX2(renewal_s(&entry->certificate), wait_end_s(&entry->attempt, schedule->now_s));
}

static int64_t backoff_s(int64_t failures)
{
	const uint64_t doublings = (uint64_t)MIN2(failures - 1, BACKOFF_DOUBLINGS);

	return MIN2(BACKOFF_FIRST_S * (int64_t)(1ULL << doublings), DAY_S);
}

/* An order counts as failed from its start, because its machine may not report the end. The first
 * one that was interrupted is repeated at once. */
void schedule_note(struct cert_attempt *attempt, enum attempt_state state, const char *machine,
		   const char *error, int64_t now)
{
	const bool was_test = attempt->state == ATTEMPT_UNREACHED;

	if (state != ATTEMPT_FAILED || attempt->state != ATTEMPT_ORDERING)
		attempt->failures =
			was_test == (state == ATTEMPT_UNREACHED) ? attempt->failures + 1 : 1;
	if (state == ATTEMPT_UNREACHED)
		attempt->next_s =
			now + (attempt->failures <= QUICK_TESTS ? MINUTE_S : 10 * MINUTE_S);
	else if (state == ATTEMPT_ORDERING && attempt->state != ATTEMPT_ORDERING)
		attempt->next_s = now;
	else
		attempt->next_s = now + backoff_s(attempt->failures);
	free(attempt->machine);
	free(attempt->error);
	free(steal(attempt->step));
	attempt->state = state;
	attempt->machine = xstrdup(machine);
	attempt->error = xstrdup(error);
	attempt->at_s = now;
}

void schedule_postpone(struct cert_attempt *attempt, int64_t retry_s, int64_t now)
{
	attempt->limited = retry_s > now;
	if (attempt->limited)
		attempt->next_s = MIN2(retry_s, now + RATE_LIMIT_MAX_S) + MINUTE_S;
}

/* The gateways compare the time themselves, so a machine answers even if its certd is down. If its
 * clock is too far behind, the test of the name fails once, and the state then has it answer. */
int64_t schedule_challenges_from(const struct schedule *schedule, const struct secure_host *host)
{
	const struct stored *own = schedule_entry(schedule->vault, host);
	const int state = own ? own->entry->attempt.state : ATTEMPT_NONE;

	if (state != ATTEMPT_NONE && state != ATTEMPT_FAILED)
		return 0;
	return MAX2(schedule_due(schedule, host) - MARGIN_S, 0);
}

/* --- reports */

static char *replacement_step(const struct secure_host *host)
{
	const struct setting *secret = host->options->tls.secret;

	if (!secret)
		return xasprintf("run `ployzctl cert renew %s`", host->host);
	return xasprintf("store a new one with `ployzctl secret set %s/%s`, and deploy again",
			 host->ns, secret->secret);
}

static void check_expiry(const struct cert_view *view, const struct secure_host *host, int64_t now,
			 struct problem_list *list)
{
	const struct certificate *certificate = &view->certificate;
	const struct setting *secret = host->options->tls.secret;
	const int64_t left = certificate->not_after_s - now;
	_cleanup_free_ char *date = time_format((uint64_t)certificate->not_after_s * SECOND_USEC);
	_cleanup_free_ char *next = NULL;

	if (!certificate->serial || left > (secret ? MIN2(life_s(certificate) / 4, WARNING_MAX_S)
						   : life_s(certificate) / 4))
		return;
	next = replacement_step(host);
	problem_add(list, PROBLEM_CERTIFICATE_EXPIRING, OBJECT_OF(host->host), next_of_hint(next),
		    "certificate of %s %s on %.10s", host->host, left > 0 ? "expires" : "expired",
		    date)
		->severity = left <= 0;
}

static void add_early(const struct cert_view *view, const struct secure_host *host,
		      struct problem_list *list)
{
	_cleanup_free_ char *date =
		time_format((uint64_t)view->certificate.not_before_s * SECOND_USEC);
	_cleanup_free_ char *next = replacement_step(host);

	problem_add(list, PROBLEM_CERTIFICATE_EARLY, OBJECT_OF(host->host),
		    next_step_new("if the clocks are right, %s", next),
		    "certificate of %s is not valid before %.10s", host->host, date);
}

static void add_invalid_ca(const struct certificate *ca, const struct secure_host *host,
			   int64_t now, struct problem_list *list)
{
	const bool early = now < ca->not_before_s;
	_cleanup_free_ char *date =
		time_format((uint64_t)(early ? ca->not_before_s : ca->not_after_s) * SECOND_USEC);

	problem_add(list, PROBLEM_CERTIFICATE_CA_INVALID, OBJECT_OF(host->host),
		    next_step_new("if the clocks are right, run `ployzctl cert rotate`"),
		    "host %s has no valid certificate: the cluster's CA %s %.10s", host->host,
		    early ? "is not valid before" : "expired on", date);
}

/* Adds why the host has no new certificate. */
static void check_attempt(const struct schedule *schedule, const struct secure_host *host,
			  enum issuer issuer, const struct stored *own, struct problem_list *list)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const char *verb = own && own->entry->certificate.serial ? "renew" : "obtain";

	if (issuer == ISSUER_OPERATOR && (!own || !own->entry->certificate.serial))
		problem_add(
			list, PROBLEM_CERTIFICATE_FAILED, OBJECT_OF(host->host),
			next_step_new("deploy namespace %s again", host->ns),
			"cannot use secret %s/%s for %s: the gateways have no certificate from it",
			host->ns, host->options->tls.secret->secret, host->host);
	if (issuer != ISSUER_ACME)
		return;
	if (schedule_may_order(schedule->vault, host->host, &failure) < 0) {
		problem_add(list, PROBLEM_CERTIFICATE_FAILED, OBJECT_OF(host->host),
			    next_of_failure(&failure), "cannot %s the certificate of %s: %s", verb,
			    host->host, failure.message);
	} else if (own && own->entry->attempt.error) {
		const struct cert_attempt *attempt = &own->entry->attempt;
		_cleanup_free_ char *reason = next_strip(attempt->error, attempt->step);

		problem_add(list, PROBLEM_CERTIFICATE_FAILED, OBJECT_OF(host->host),
			    next_of_hint(attempt->step), "cannot %s the certificate of %s: %s",
			    verb, host->host, reason);
	}
}

void schedule_view(const struct schedule *schedule, const struct secure_host *host,
		   struct cert_view *ret)
{
	_cleanup_(problem_list_clear) struct problem_list found = { NULL, 0 };
	const enum issuer issuer = schedule_issuer(schedule, host->host, host->options->tls.mode);
	const struct stored *own = schedule_entry(schedule->vault, host);
	const struct stored *from = issuer_entry(schedule->vault, issuer);
	const int64_t due = schedule_due(schedule, host);
	const struct certificate *ca = invalid_ca(schedule, issuer);
	const bool early = own && is_early(&own->entry->certificate, issuer, schedule->now_s);

	ret->host = xstrdup(host->host);
	ret->ns = xstrdup(host->ns);
	ret->kind = issuer == ISSUER_OPERATOR
			    ? xasprintf("secret %s", host->options->tls.secret->secret)
			    : xstrdup(issuer == ISSUER_ACME ? "acme" : "local");
	ret->renew_s = due == SCHEDULE_NEVER ? 0 : MAX2(due, schedule->now_s);
	if (own) {
		codec_copy_into(&certificate_schema, &ret->certificate, &own->entry->certificate);
		ret->machine = xstrdup(own->entry->attempt.machine);
		ret->usable = !ca && !early && ret->certificate.not_after_s > schedule->now_s &&
			      (issuer == ISSUER_OPERATOR ||
			       (from && streq(own->entry->source, from->entry->source)));
	}
	if (ca)
		add_invalid_ca(ca, host, schedule->now_s, &found);
	else
		check_attempt(schedule, host, issuer, own, &found);
	if (issuer == ISSUER_ACME && own && own->entry->attempt.state == ATTEMPT_ORDERING)
		ret->state = CERT_ORDERING;
	else if (due <= schedule->now_s)
		ret->state = CERT_PENDING;
	else if (found.n_problems || !ret->usable)
		ret->state = CERT_FAILED;
	if (!found.n_problems && early)
		add_early(ret, host, &found);
	else if (!found.n_problems)
		check_expiry(ret, host, schedule->now_s, &found);
	if (found.n_problems) {
		ret->problem = problem_text(&found.problems[0]);
		ret->problem_detail = codec_copy(&problem_schema, &found.problems[0]);
	}
}
