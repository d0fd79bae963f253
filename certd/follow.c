/* Follows the routes and certd's entries, has agentd open the gateway key, and keeps the supply up
 * to date. */
#include "certd/certd.h"

/* The whole supply is written for each change, so a larger one waits for more changes. */
#define SUPPLY_DELAY_USEC 5000ULL
#define SUPPLY_ITEM_USEC 500ULL

/* A view from a mirror may be older than the saved items, which therefore stay. */
static void on_supply(void *userdata)
{
	struct certd *certd = userdata;
	const struct schedule schedule = certd_schedule(certd);
	bool unfinished = false;

	if (projection_is_live(certd->projection) && !certd->hosts_outdated &&
	    !vault_locked(&certd->vault))
		unfinished = items_update(&certd->supplier, &schedule, &certd->view, &certd->hosts);
	if (supply_write(&certd->supplier) > 0 || unfinished)
		timer_arm(certd->supply_timer, SUPPLY_DELAY_USEC);
}

static void changed(struct certd *certd)
{
	timer_arm_within(certd->supply_timer,
			 SUPPLY_DELAY_USEC + SUPPLY_ITEM_USEC * certd->supplier.items.count);
	deferred_schedule(certd->advance);
}

/* --- the gateway key */

static void on_lent(const struct failure *failure, void *answer, void *userdata)
{
	_cleanup_(next_step_clear) struct next_step restart = next_restart("certd");
	struct certd *certd = userdata;
	const struct sealed *sealed = answer;
	const struct secret_version *version = vault_locked(&certd->vault);
	_cleanup_(value_clear) struct value value = { NULL, 0 };

	certd->lending = NULL;
	failure_clear(&certd->locked);
	if (failure)
		failure_set(&certd->locked, FAILURE_NOT_READY, failure->hint,
			    "cannot open the gateway key: %s", failure->message);
	else if (version && streq(version->sealed, sealed->value) &&
		 value_open(&(struct secret_about){ TLS_NAMESPACE, TLS_KEY, version->version },
			    sealed, certd->private_key, &value))
		vault_add_key(&certd->vault, version, value.text);
	if (!failure && version && version == vault_locked(&certd->vault)) {
		failure_set(&certd->locked, FAILURE_NOT_READY, restart.text,
			    "cannot open the gateway key: agentd has sealed it to another key than "
			    "this certd's");
		certd->locked.local = restart.local;
	}
	timer_arm(certd->lend_timer, failure_is_set(&certd->locked) ? RETRY_USEC : 0);
	changed(certd);
}

static void unlock(void *userdata)
{
	struct certd *certd = userdata;
	const struct secret_version *version = vault_locked(&certd->vault);
	struct secret_set original = { .ns = (char *)TLS_NAMESPACE, .name = (char *)TLS_KEY };

	if (!version)
		failure_clear(&certd->locked);
	if (!version || certd->lending)
		return;
	original.version = version->version;
	original.sealed = version->sealed;
	original.recipients = (struct recipient *)secret_recipient(version, certd->machine);
	original.n_recipients = original.recipients != NULL;
	bus_ask(certd->daemon->bus, SUBJECT_AGENT_LEND_KEY, certd->machine,
		&(struct secret_lend){ &original }, REQUEST_USEC, on_lent, certd, &certd->lending);
}

/* --- the projection */

static void on_entry(const char *subject, uint64_t sequence, const char *data, size_t size,
		     void *userdata)
{
	struct certd *certd = userdata;
	const uint64_t before = certd->vault.gateway_sequence;

	if (!vault_take(&certd->vault, subject, sequence, data, size)) {
		certd->hosts_outdated = true;
		view_take(&certd->view, subject, sequence, data, size);
	}
	if (certd->vault.gateway_sequence != before)
		timer_arm(certd->lend_timer, 0);
}

static void on_settled(_unused_ const struct watermark *applied, void *userdata)
{
	struct certd *certd = userdata;

	if (certd->hosts_outdated) {
		map_clear(&certd->hosts, free);
		view_apply(&certd->view, NULL);
		claims_secure_hosts(&certd->view, &certd->hosts);
	}
	certd->hosts_outdated = false;
	changed(certd);
}

static void on_stale(_unused_ bool stale, void *userdata)
{
	changed(userdata);
}

/* A follower may attach again without becoming stale. on_supply() has then left out its update, and
 * only this call reports that the view is live again. */
static void on_checked(void *userdata)
{
	changed(userdata);
}

void follow_start(struct certd *certd)
{
	static const struct projection_ops ops = {
		.entry = on_entry, .settled = on_settled, .stale = on_stale, .checked = on_checked
	};
	_cleanup_free_ char *heads = subject_filter(SUBJECT_NAMESPACE);
	_cleanup_free_ char *claims = subject_filter(SUBJECT_ROUTE);
	_cleanup_free_ char *key = subject_filter(SUBJECT_TLS_KEY);
	_cleanup_free_ char *entries = subject_filter(SUBJECT_TLS_ENTRY);
	const struct projection_options options = {
		.machine = certd->machine,
		.intent = (const char *const[]){ heads, claims, NULL },
		.secrets = (const char *const[]){ key, entries, NULL },
	};

	certd->hosts_outdated = true;
	certd->supply_timer = timer_new(certd->loop, on_supply, certd);
	certd->lend_timer = timer_new(certd->loop, unlock, certd);
	certd->projection = projection_new(certd->daemon->bus, &options, &ops, certd);
}
