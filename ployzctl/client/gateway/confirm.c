/* Polls the gateways until each has made a change that does not come with a commit. */
#include "ployzctl/client/gateway/gateway.h"
#include "ployzctl/client/gateway/hosts.h"

#define ANSWER_USEC (3 * 1000000ULL)
#define REPEAT_USEC 100000ULL
#define TIMEOUT_USEC (20 * 1000000ULL) /* without any progress */
#define GENERATION_USEC (10 * 1000000ULL)
#define LINES_MAX 10

struct confirming {
	struct ployzctl *ctl;
	const char *ns;
	enum confirm_extent extent;
	int64_t sequence; /* of the intent with new settings, or 0 to judge the routes */
	confirm_judge_fn judge;
	const void *wanted;
	int exit_code;	/* if the gateways that answer have made the change */
	char **waiting; /* the machines of the next round */
	char **lacks;	/* lines of this round */
	size_t n_lacks;
};

static void confirming_clear(struct confirming *c)
{
	strv_free(c->waiting);
	strv_free(c->lacks);
}

static void add_lack(struct confirming *c, const char *machine, const char *route, const char *lack)
{
	_cleanup_free_ char *line = str_line(lack);

	strv_push_unique(&c->waiting, xstrdup(machine));
	if (c->n_lacks++ < LINES_MAX)
		strv_push(&c->lacks, xasprintf("%s on machine %s: %s", route, machine, line));
}

static const char *settings_lack(const struct route_list *list, int64_t sequence)
{
	if (list->proxy_error)
		return list->proxy_error;
	return list->applied.intent < sequence ? "it has not applied the change yet"
					       : list->settings_error;
}

static void judge_gateway(struct confirming *c, const char *machine, const struct route_list *list)
{
	if (!list && c->extent == CONFIRM_ALL) {
		session_refuse(FAILURE_NOT_READY, NEXT_STATUS,
			       "cannot confirm the recorded change on machine %s: its routed does "
			       "not answer, and its gateway may serve as before",
			       machine);
		c->exit_code = EXIT_NO;
		return;
	}
	if (!list) {
		terminal_line(
			stderr,
			"the gateway of machine %s does not answer; it follows when it is back",
			machine);
		return;
	}
	if (!c->judge) {
		const char *lack = settings_lack(list, c->sequence);

		if (lack)
			add_lack(c, machine, "the gateway", lack);
		return;
	}
	for (size_t i = 0; i < list->n_routes; i++) {
		const struct route_view *route = &list->routes[i];
		const char *lack = NULL;

		if ((route->error && c->extent == CONFIRM_SERVED) ||
		    (c->ns && !streq(route->ns, c->ns)))
			continue;
		lack = list->proxy_error ? list->proxy_error : c->judge(route, c->wanted);
		if (lack)
			add_lack(c, machine, route->key, lack);
	}
}

static int ask_gateways(struct confirming *c)
{
	_cleanup_(strv_freep) char **asked = steal(c->waiting);
	_cleanup_(answers_clear) struct answers answers = { 0 };
	const int r =
		await_machines(c->ctl, SUBJECT_ROUTED_ROUTES, asked, NULL, ANSWER_USEC, &answers);

	strv_free(steal(c->lacks));
	c->n_lacks = 0;
	for (size_t i = 0; r == 0 && i < answers.count; i++)
		judge_gateway(c, answers.items[i].machine, answers.items[i].value);
	return r;
}

/* Ends when no gateway is left in `waiting`, or after `timeout_usec` without progress. */
static int poll_gateways(struct confirming *c, uint64_t timeout_usec)
{
	uint64_t deadline_usec = 0;
	size_t fewest = SIZE_MAX;
	int r = ask_gateways(c);

	while (r == 0 && c->waiting) {
		if (c->n_lacks < fewest) {
			fewest = c->n_lacks;
			deadline_usec = boot_now_usec() + timeout_usec;
		}
		if (boot_now_usec() >= deadline_usec)
			break;
		r = await_pause(c->ctl, REPEAT_USEC) ?: ask_gateways(c);
	}
	return r;
}

static int confirm(struct confirming *c)
{
	struct ployzctl *ctl = c->ctl;
	_cleanup_(keyring_clear) struct keyring keyring = { .members = MAP_INIT };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (await_keyring(ctl, KEYRING_MACHINES, &keyring, &failure) < 0) {
		const int code = await_report(ctl, &failure);

		return ctl->ended ? code : EXIT_NO;
	}
	for (struct map_item *i = NULL; (i = map_next(&keyring.members, i));)
		strv_push(&c->waiting, xstrdup(i->key));
	if (poll_gateways(c, TIMEOUT_USEC) < 0)
		return await_report(ctl, NULL);
	if (c->waiting)
		return session_refuse_details(FAILURE_NOT_READY, NEXT_STATUS, c->lacks,
					      "not every gateway has made the change");
	return c->exit_code;
}

int confirm_gateways(struct ployzctl *ctl, const char *ns, enum confirm_extent extent,
		     confirm_judge_fn judge, const void *wanted)
{
	_cleanup_(confirming_clear) struct confirming c = {
		.ctl = ctl, .ns = ns, .extent = extent, .judge = judge, .wanted = wanted
	};

	return confirm(&c);
}

int confirm_settings(struct ployzctl *ctl, int64_t sequence)
{
	_cleanup_(confirming_clear) struct confirming c = { .ctl = ctl,
							    .extent = CONFIRM_ALL,
							    .sequence = sequence };

	return confirm(&c);
}

static void take_last_state(const struct stream_entry *entry, void *target)
{
	int64_t *sequence = target;

	if (subject_match(SUBJECT_MEMBER, entry->subject, NULL, NULL) ||
	    subject_match(SUBJECT_REGION, entry->subject, NULL, NULL))
		*sequence = (int64_t)entry->sequence;
}

void confirm_leaving(struct ployzctl *ctl, char *const *machines)
{
	_cleanup_(confirming_clear) struct confirming c = { .ctl = ctl, .extent = CONFIRM_SERVED };
	const struct snapshot_tap tap = { .take = take_last_state,
					  .target = &c.sequence,
					  .quiet = true };
	_cleanup_(snapshot_freep) struct snapshot *snapshot = hosts_read(ctl, &tap);

	if (!snapshot)
		return;
	hosts_warn_in(snapshot, machines,
		      "before you remove the machine, change the DNS records, and wait for "
		      "their TTL");
	c.waiting = strv_copy(machines);
	if (c.waiting)
		poll_gateways(&c, ANSWER_USEC);
	for (char **lack = c.lacks; lack && *lack; lack++)
		terminal_line(stderr, "warning: a balancer may still use %s; " NEXT_STATUS, *lack);
}

static bool is_behind(struct ployzctl *ctl, const char *machine, int64_t generation)
{
	_cleanup_(route_list_freep) struct route_list *list = NULL;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const struct routes_request request = { .brief = true };

	/* Waiting does not help a machine that is down. */
	if (await_machine(ctl, SUBJECT_ROUTED_ROUTES, machine, &request, ANSWER_USEC, (void *)&list,
			  &failure) < 0)
		return false;
	return list->applied.generation < generation;
}

void confirm_generation(struct ployzctl *ctl, const char *machine, int64_t generation)
{
	const uint64_t deadline_usec = boot_now_usec() + GENERATION_USEC;

	while (is_behind(ctl, machine, generation)) {
		if (boot_now_usec() >= deadline_usec) {
			terminal_line(
				stderr,
				"warning: the gateway of machine %s does not follow the moved "
				"store, and may keep listening; after the removal, run `ployzctl "
				"uninit` there",
				machine);
			return;
		}
		if (await_pause(ctl, REPEAT_USEC) < 0)
			return;
	}
}
