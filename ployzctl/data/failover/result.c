/* Ends a failover: what works, what is lost, what is down, and the next steps. */
#include "ployzctl/data/failover/failover.h"

#include "ployzctl/client/gateway/hosts.h"
#include "ployzctl/core/screen.h"

struct result {
	const struct failover_task *failover;
	FILE *to;
	const struct risk_loss *agreed, *left;
	char *const *down;  /* the namespaces that have a gap */
	char **serving;	    /* the other members */
	char **misdirected; /* the results of hosts_of_machine() */
};

static void result_clear(struct result *result)
{
	strv_free(result->serving);
	strv_free(result->misdirected);
}

static void look_up_hosts(struct result *result)
{
	_cleanup_(snapshot_freep) struct snapshot *snapshot =
		hosts_read(result->failover->ctl, &(struct snapshot_tap){ .quiet = true });
	_cleanup_(host_addresses_clear) struct host_addresses addresses = { 0 };

	if (!snapshot)
		return;
	for (size_t i = 0; i < snapshot->n_members; i++)
		if (member_takes_part(snapshot->members[i]) &&
		    !strv_contains(result->agreed->machines, snapshot->members[i]->id) &&
		    !strv_contains(result->failover->agreed->silent, snapshot->members[i]->id))
			strv_push(&result->serving, xstrdup(snapshot->members[i]->id));
	hosts_look_up(snapshot, &addresses);
	hosts_warn_of_unanswered(&addresses);
	for (char **machine = result->agreed->machines; *machine; machine++) {
		char *text = hosts_of_machine(&addresses, snapshot, *machine);

		if (text)
			strv_push(&result->misdirected, text);
	}
}

static bool is_back(const struct result *result, const char *ns)
{
	return consent_deploy(result->agreed, ns) && !strv_contains(result->down, ns) &&
	       !strv_contains(result->failover->down_branches, ns) &&
	       !pairs_get(&result->failover->doubts, ns);
}

static void print_back(const struct result *result, bool is_complete)
{
	const struct risk_loss *agreed = result->agreed;
	_cleanup_(strv_freep) char **names = NULL, **sites = NULL;
	_cleanup_free_ char *machines = machines_phrase(agreed->machines);
	_cleanup_free_ char *serving = screen_phrase("machine", "machines", result->serving);
	_cleanup_free_ char *phrase = NULL, *list = NULL;

	for (size_t i = 0; i < agreed->n_deploys; i++)
		if (is_back(result, agreed->deploys[i].ns))
			strv_push(&names, xstrdup(agreed->deploys[i].ns));
	for (size_t i = 0; i < agreed->n_services; i++)
		if (is_back(result, agreed->services[i].ns))
			risk_add_sites(&agreed->services[i], &sites);
	phrase = screen_phrase("namespace", "namespaces", names);
	list = screen_names(sites);
	if (is_complete)
		terminal_line(result->to, "%s %s",
			      names ? "all services are back from" : "no service is left on",
			      machines);
	else if (names)
		terminal_line(result->to, "%s %s back", phrase, names[1] ? "are" : "is");
	if (sites)
		terminal_line(result->to, "  %s: served by %s", list,
			      result->serving ? serving : "the other machines");
	if (sites && result->misdirected)
		terminal_line(result->to,
			      "  visitors reach them only after you change the DNS records");
	else if (sites)
		terminal_line(result->to, "  visitors who use the address of %s need another one",
			      machines);
}

static bool is_left(const struct risk_loss *left, const struct risk_volume *volume)
{
	for (size_t i = 0; i < left->n_volumes; i++)
		if (streq(left->volumes[i].ns, volume->ns) &&
		    streq(left->volumes[i].volume, volume->volume))
			return true;
	return false;
}

static void print_lost(const struct result *result)
{
	_cleanup_(strv_freep) char **empty = NULL;
	_cleanup_free_ char *phrase = NULL, *time = NULL;
	uint64_t oldest_usec = UINT64_MAX;
	size_t count = 0;

	for (size_t i = 0; i < result->agreed->n_volumes; i++) {
		const struct risk_volume *volume = &result->agreed->volumes[i];

		if (is_left(result->left, volume))
			continue;
		if (volume->copy == RISK_NO_COPY) {
			strv_push(&empty, xasprintf("%s/%s", volume->ns, volume->volume));
			continue;
		}
		count++;
		oldest_usec = MIN2(oldest_usec, time_or_zero(volume->taken));
	}
	phrase = screen_phrase("volume", "volumes", empty);
	time = oldest_usec ? status_due_text((int64_t)(oldest_usec / 1000000))
			   : xstrdup("an unknown time");
	if (count == 1)
		terminal_line(result->to, "1 volume has lost the writes since %s", time);
	else if (count)
		terminal_line(result->to,
			      "%zu volumes have lost their last writes, at most those since %s",
			      count, time);
	if (empty)
		terminal_line(result->to, "%s had no copy, and began empty", phrase);
}

static void print_down(const struct result *result, char *const *missing, const char *hint)
{
	struct ployzctl *ctl = result->failover->ctl;
	const struct pairs *doubts = &result->failover->doubts;
	char *const *branches = result->failover->down_branches;
	_cleanup_free_ char *machines = machines_phrase(result->agreed->machines);
	_cleanup_free_ char *phrase = screen_phrase("branch", "branches", branches);

	for (size_t i = 0; i < doubts->count; i++)
		if (!strv_contains(result->down, doubts->items[i].key) &&
		    !strv_contains(branches, doubts->items[i].key))
			terminal_line(result->to, "namespace %s may still be down: %s",
				      doubts->items[i].key, doubts->items[i].value);
	if (result->down) {
		session_refuse_details(FAILURE_FAILED, NULL, missing,
				       "cannot bring everything back from %s", machines);
		screen_next(ctl, stderr, "%s", hint);
	}
	if (branches)
		terminal_line(result->to, "%s %s down with %s", phrase,
			      branches[1] ? "stay" : "stays", machines);
}

void result_print(const struct failover_task *failover, const struct risk_loss *left,
		  const struct failover_gaps *missing, const char *hint, bool has_failed)
{
	_cleanup_(result_clear) struct result result = { .failover = failover,
							 .agreed = failover->agreed->losses,
							 .left = left,
							 .down = missing->namespaces };
	struct ployzctl *ctl = failover->ctl;

	result.to = ctl->options.json ? stderr : stdout;
	if (result.agreed->n_deploys)
		look_up_hosts(&result);
	print_back(&result, !result.down && !failover->down_branches && !failover->doubts.count &&
				    !has_failed);
	print_lost(&result);
	for (char **hosts = result.misdirected; hosts && *hosts; hosts++)
		screen_next(ctl, stderr, "change the DNS records, because %s", *hosts);
	print_down(&result, missing->lines, hint);
	if (has_failed && !result.down)
		terminal_line(result.to, "the failover has committed, but with the errors above");
	if (result.agreed->n_deploys || result.down)
		screen_next(ctl, stderr, "run `ployzctl doctor` for what remains");
}
