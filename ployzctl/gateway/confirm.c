/* Polls the gateways until each has made a change that does not come with a commit. */
#include "ployzctl/gateway/gateway.h"

#define ANSWER_USEC (3 * 1000000ULL)
#define REPEAT_USEC 100000ULL
#define TIMEOUT_USEC (20 * 1000000ULL) /* without any progress */
#define LINES_MAX 10

struct confirming {
	struct ployzctl *ctl;
	const char *ns;
	enum confirm_extent extent;
	int exit_code; /* if the gateways that answer have made the change */
	struct keyring keyring;
	struct store_reading *reading;
	char **asked, **waiting; /* machines of this round, and of the next */
	struct strbuf lacks;	 /* lines of this round */
	size_t n_lacks, fewest;
	struct bus_scatter *scatter;
	struct timer *timer;
	uint64_t deadline_usec;
	confirm_judge_fn judge;
	confirm_fn fn;
	void *userdata;
};

static void finish(struct confirming *c, int exit_code)
{
	store_reading_free(c->reading);
	keyring_clear(&c->keyring);
	strv_free(c->asked);
	strv_free(c->waiting);
	strbuf_clear(&c->lacks);
	timer_free(c->timer);
	c->fn(exit_code, c->userdata);
	free(c);
}

static void end_round(struct confirming *c)
{
	if (c->n_lacks < c->fewest) {
		c->fewest = c->n_lacks;
		c->deadline_usec = boot_now_usec() + TIMEOUT_USEC;
	}
	if (!c->waiting)
		finish(c, c->exit_code);
	else if (boot_now_usec() < c->deadline_usec)
		timer_arm(c->timer, REPEAT_USEC);
	else
		finish(c, session_refuse_lines(FAILURE_NOT_READY, NEXT_STATUS,
					       "not every gateway has made the change%s",
					       c->lacks.text));
}

static void add_lack(struct confirming *c, const char *machine, const char *route, const char *lack)
{
	_cleanup_free_ char *line = str_line(lack);

	strv_push_unique(&c->waiting, xstrdup(machine));
	if (c->n_lacks++ < LINES_MAX)
		strbuf_printf(&c->lacks, "\n%s on machine %s: %s", route, machine, line);
}

static void on_routes(const char *machine, const struct failure *failure, void *answer,
		      void *userdata)
{
	struct confirming *c = userdata;
	const struct route_list *list = answer;

	if (!machine) {
		end_round(c);
		return;
	}
	if (failure && c->extent == CONFIRM_ALL) {
		session_refuse(FAILURE_NOT_READY, NEXT_STATUS,
			       "cannot confirm the recorded change on machine %s: its routed does "
			       "not answer, and its gateway may serve as before",
			       machine);
		c->exit_code = EXIT_NO;
		return;
	}
	if (failure) {
		terminal_line(
			stderr,
			"the gateway of machine %s does not answer; it follows when it is back",
			machine);
		return;
	}
	for (size_t i = 0; i < list->n_routes; i++) {
		const struct route_view *route = &list->routes[i];
		const char *lack = NULL;

		if ((route->error && c->extent == CONFIRM_SERVED) ||
		    (c->ns && !streq(route->ns, c->ns)))
			continue;
		lack = list->proxy_error ? list->proxy_error : c->judge(route, c->userdata);
		if (lack)
			add_lack(c, machine, route->key, lack);
	}
}

static void begin_round(void *userdata)
{
	struct confirming *c = userdata;

	strv_free(c->asked);
	c->asked = steal(c->waiting);
	strbuf_clear(&c->lacks);
	c->n_lacks = 0;
	bus_scatter(c->ctl->bus, SUBJECT_ROUTED_ROUTES, c->asked, NULL, ANSWER_USEC, on_routes, c,
		    &c->scatter);
}

static void on_members(const struct failure *failure, void *userdata)
{
	struct confirming *c = userdata;

	if (failure) {
		session_report(failure);
		finish(c, EXIT_NO);
		return;
	}
	for (struct map_item *i = NULL; (i = map_next(&c->keyring.members, i));)
		strv_push(&c->waiting, xstrdup(i->key));
	begin_round(c);
}

void confirm_gateways(struct ployzctl *ctl, const char *ns, enum confirm_extent extent,
		      confirm_judge_fn judge, confirm_fn fn, void *userdata)
{
	struct confirming *c = xcalloc(1, sizeof(*c));

	*c = (struct confirming){ .ctl = ctl,
				  .ns = ns,
				  .extent = extent,
				  .fewest = SIZE_MAX,
				  .judge = judge,
				  .fn = fn,
				  .userdata = userdata };
	c->timer = timer_new(ctl->loop, begin_round, c);
	c->reading = keyring_read(ctl->bus, KEYRING_MACHINES, &c->keyring, on_members, c);
}
