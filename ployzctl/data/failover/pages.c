/* Finds out whether the sites work after a failover: it requests their pages, and
 * looks for the migrations that have not succeeded. */
#include "ployzctl/data/failover/failover.h"

#include "lib/model/rules/http-port.h"
#include "ployzctl/client/attach/attach.h"

/* Returns a slot (borrowed) that is not on a lost machine, or NULL. */
static const struct slot *surviving_slot(const struct head_service *service, char *const *lost)
{
	for (size_t i = 0; service && i < service->n_slots; i++)
		if (!strv_contains(lost, service->slots[i].machine))
			return &service->slots[i];
	return NULL;
}

static void add_pages(struct ployzctl *ctl, const struct head *head,
		      const struct manifest *manifest, char *const *lost, uint64_t until_usec,
		      struct failover_gaps *gaps)
{
	for (size_t i = 0; i < manifest->n_services; i++) {
		const struct service *service = &manifest->services[i];
		const struct head_service *committed = head_service(head, service->name);
		struct page_test test = { .ns = head->ns,
					  .service = service,
					  .slot = surviving_slot(committed, lost),
					  .until_usec = until_usec };
		_cleanup_free_ char *fault = NULL;
		int64_t status = 0;

		if (!test.slot || !service_page_port(service))
			continue;
		test.before = committed->page_status ?: PAGE_UNKNOWN;
		fault = page_test(ctl, &test, &status);
		if (fault)
			consent_add_gap(gaps, head->ns,
					xasprintf("service %s/%s: %s; see `ployzctl logs %s/%s`",
						  head->ns, service->name, fault, head->ns,
						  service->name));
		else if (status && !page_works(status))
			terminal_line(stderr,
				      "note: service %s/%s answers GET / with status %lld; that "
				      "page failed at its deploy too",
				      head->ns, service->name, (long long)status);
	}
}

int pages_check(struct ployzctl *ctl, char *const *lost, bool retries, struct failover_gaps *gaps,
		char ***down_branches)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(snapshot_freep) struct snapshot *snapshot = NULL;
	const uint64_t until_usec = boot_now_usec() + PAGES_USEC;

	if (snapshot_read(ctl, &snapshot, &failure) < 0)
		return await_report(ctl, &failure);
	for (size_t i = 0; i < snapshot->n_heads; i++) {
		const struct head *head = snapshot->heads[i].head;
		_cleanup_(release_freep) struct release *release = NULL;
		_cleanup_(consent_gaps_clear) struct failover_gaps of_branch = {};
		struct failover_gaps *own = head->lineage ? &of_branch : gaps;
		const bool migrated = !consent_add_unmigrated(head, lost, own);
		int code = 0;

		if (consent_follows_failover(head))
			code = filling_release(ctl, head, "request the pages", &release);
		if (code)
			return code;
		if (release)
			add_pages(ctl, head, release->manifest, lost,
				  retries && migrated ? until_usec : 0, own);
		if (of_branch.lines)
			strv_push_unique(down_branches, xstrdup(head->ns));
	}
	return 0;
}
