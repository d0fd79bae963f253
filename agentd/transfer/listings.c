/* Listings: keeps the helper's listing and sums of each standby, on its machine and on that of its
 * volume, for the refresh that takes over its files. That refresh then reads only what has changed.
 *
 * agentd keeps the names of the listings only in its memory, because after a power failure neither
 * the helper's files nor the ctimes of a volume are reliable. The next refreshes then compare every
 * file.
 *
 * Every file is read on both sides once a day, to find silent damage. For a tracked volume that is
 * an audit, which runs beside the refreshes. The next refresh of each listing takes its result. */
#include <systemd/sd-id128.h>

#include "agentd/agentd.h"
#include "agentd/transfer/transfer.h"

#define KEPT_MAX 2 /* for the standby, and for the one that it has superseded */

struct kept_listing {
	char *listing;
	char *pair; /* names the volume and the standby's machine */
	char *path; /* of the files that it describes */
	bool is_source;
	struct trust trust;
};

static void kept_free(void *p)
{
	struct kept_listing *kept = p;

	free(kept->listing);
	free(kept->pair);
	free(kept->path);
	free(kept);
}

void listings_forget(struct agentd *agentd, const char *listing)
{
	const struct volume_job forget = { .kind = JOB_FORGET, .listing = (char *)listing };

	job_start(agentd, &forget, -1, NULL, NULL);
}

static void drop(struct agentd *agentd, const char *key)
{
	struct kept_listing *kept = map_remove(&agentd->transfers.listings, key);

	listings_forget(agentd, kept->listing);
	kept_free(kept);
}

static void drop_old(struct agentd *agentd)
{
	const uint64_t now_usec = time_now_usec();

	for (struct map_item *i = NULL; (i = map_next(&agentd->transfers.listings, i));) {
		const struct kept_listing *kept = i->value;

		if (!trust_lasts(&kept->trust, now_usec, false) ||
		    (kept->is_source && kept->trust.read_usec <= agentd->transfers.missed_usec))
			drop(agentd, i->key);
	}
}

static void drop_surplus(struct agentd *agentd, const char *pair)
{
	const struct kept_listing *oldest = NULL;
	const char *key = NULL;
	size_t count = 0;

	for (struct map_item *i = NULL; (i = map_next(&agentd->transfers.listings, i));) {
		const struct kept_listing *kept = i->value;

		if (!streq(kept->pair, pair))
			continue;
		count++;
		if (!oldest || kept->trust.ended_usec < oldest->trust.ended_usec) {
			oldest = kept;
			key = i->key;
		}
	}
	if (count > KEPT_MAX)
		drop(agentd, key);
}

static char *key_of(const struct transfer *transfer, const char *deploy, const char *name)
{
	return xasprintf("%s %s %d", deploy, name, !!transfer->order->origin);
}

/* A deploy may continue after a restart of agentd, with the same listing. After a boot it gets
 * another, because the tracker's clock begins again. */
void listings_begin(struct transfer *transfer)
{
	_cleanup_free_ char *key =
		key_of(transfer, transfer->order->command.deploy, transfer->name);
	_cleanup_free_ char *name = NULL;
	sd_id128_t boot;

	if (sd_id128_get_boot(&boot) < 0)
		arc4random_buf(&boot, sizeof(boot));
	name = xasprintf("%s " SD_ID128_FORMAT_STR, key, SD_ID128_FORMAT_VAL(boot));
	free(transfer->listing);
	transfer->listing = hash_hex(name, strlen(name));
	transfer->listing_usec = time_now_usec();
	free(steal(transfer->continues));
}

uint64_t listings_take(struct transfer *transfer, const char *deploy, const char *name)
{
	_cleanup_free_ char *key = deploy ? key_of(transfer, deploy, name) : NULL;
	struct kept_listing *kept = NULL;
	const bool is_exported =
		transfer->send ? transfer->send->ticket.exported : transfer->order->exported;
	uint64_t ended_usec = 0;

	drop_old(transfer->agentd);
	kept = key ? map_get(&transfer->agentd->transfers.listings, key) : NULL;
	if (kept && !trust_lasts(&kept->trust, time_now_usec(), is_exported))
		drop(transfer->agentd, key);
	kept = key ? map_remove(&transfer->agentd->transfers.listings, key) : NULL;
	if (!kept)
		return 0;
	free(transfer->listing);
	transfer->listing = steal(kept->listing);
	transfer->listing_usec = kept->trust.read_usec;
	transfer->continues = xstrdup(deploy);
	ended_usec = kept->trust.ended_usec;
	kept_free(kept);
	return ended_usec;
}

/* --- audits */

struct audit_job {
	char *path;
	struct job *job;
};

static void audit_free(void *p)
{
	struct audit_job *audit = p;

	job_cancel(audit->job);
	free(audit->path);
	free(audit);
}

static void on_audited(const struct volume_step *step, void *userdata)
{
	struct audit_job *audit = userdata;

	if (step->state == VOLUME_STEP_RUNNING)
		return;
	if (step->state == VOLUME_STEP_FAILED)
		log_warning("cannot audit %s: %s; continuing after the next refresh", audit->path,
			    step->reason);
	audit->job = NULL;
}

static bool is_audited(struct transfers *transfers, const char *listing)
{
	for (struct map_item *i = NULL; (i = map_next(&transfers->audits, i));)
		if (!((const struct audit_job *)i->value)->job)
			audit_free(map_remove(&transfers->audits, i->key));
	return listing && map_get(&transfers->audits, listing);
}

/* Returns the other listing (borrowed) that describes the same files for the same standby, or NULL.
 */
static char *twin_of(const struct agentd *agentd, const struct kept_listing *kept)
{
	for (struct map_item *i = NULL; (i = map_next(&agentd->transfers.listings, i));) {
		const struct kept_listing *other = i->value;

		if (other != kept && streq(other->pair, kept->pair) &&
		    streq(other->path, kept->path))
			return other->listing;
	}
	return NULL;
}

static void begin_audit(struct agentd *agentd, const struct kept_listing *kept)
{
	const struct volume_job job = { .kind = JOB_AUDIT,
					.path = kept->path,
					.listing = kept->listing,
					.name = twin_of(agentd, kept),
					.standby = kept->is_source
							   ? NULL
							   : agentd->config->daemon.machine };
	struct audit_job *audit = NULL;

	if (!kept->trust.is_tracked ||
	    time_now_usec() - kept->trust.read_usec < agentd->config->audit_interval ||
	    is_audited(&agentd->transfers, job.listing) || is_audited(&agentd->transfers, job.name))
		return;
	audit = xmalloc(sizeof(*audit));
	*audit = (struct audit_job){ xstrdup(kept->path),
				     job_start(agentd, &job, -1, on_audited, audit) };
	map_put(&agentd->transfers.audits, kept->listing, audit);
}

/* --- the end of a refresh */

void listings_keep(struct transfer *transfer, const char *standby)
{
	struct agentd *agentd = transfer->agentd;
	_cleanup_free_ char *key =
		key_of(transfer, transfer->order->command.deploy, transfer->name);
	_cleanup_free_ char *pair = NULL;
	struct kept_listing *kept = NULL;

	if (map_get(&agentd->transfers.listings, key))
		return;
	pair = xasprintf("%s %s %s", transfer->ns, transfer->order->volume, standby);
	kept = xmalloc(sizeof(*kept));
	*kept = (struct kept_listing){ transfer->listing,
				       xstrdup(pair),
				       xstrdup(transfer->path),
				       transfer->send != NULL,
				       { transfer->listing_usec, time_now_usec(),
					 transfer->is_tracked } };
	transfer->listing = NULL;
	map_put(&agentd->transfers.listings, key, kept);
	drop_old(agentd);
	drop_surplus(agentd, pair);
	for (struct map_item *i = NULL; (i = map_next(&agentd->transfers.listings, i));)
		if (streq(((const struct kept_listing *)i->value)->pair, pair))
			begin_audit(agentd, i->value);
}

void listings_distrust(struct agentd *agentd)
{
	agentd->transfers.missed_usec = time_now_usec();
	drop_old(agentd);
}

void listings_clear(struct transfers *transfers)
{
	map_clear(&transfers->listings, kept_free);
	map_clear(&transfers->audits, audit_free);
}
