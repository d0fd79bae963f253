/* `ployzctl lease ls`, `show` and `break`: inspect and break the leases of namespaces. */
#include <inttypes.h>

#include "ployzctl/cluster/store/store.h"
#include "ployzctl/core/older.h"

/* Long enough for an election in the store, during which leased retries its write. */
#define BREAK_USEC (40 * 1000000ull)

static char *free_in(const struct lease_view *view)
{
	if (view->lease.state == LEASE_FREE)
		return xstrdup("none");
	if (view->error)
		return xstrdup("unlimited");
	return view->free_in_ms ? duration_human((uint64_t)view->free_in_ms * 1000)
				: xstrdup("none (expired)");
}

/* --- ls */

static void print_leases(const struct lease_list *list)
{
	static const char *const heading[] = { "NAMESPACE", "STATE", "BY",    "VERB",	  "DEPLOY",
					       "MACHINE",   "EPOCH", "SINCE", "MAX WAIT", NULL };
	_cleanup_(table_clear) struct table table = { 0 };

	table_init(&table, heading);
	table.optional = "EPOCH,MACHINE,VERB,SINCE,DEPLOY";
	for (size_t i = 0; i < list->n_leases; i++) {
		const struct lease_view *view = &list->leases[i];
		const struct lease *lease = &view->lease;
		_cleanup_free_ char *age = age_of(lease->since, time_now_usec()),
				    *left = free_in(view);
		_cleanup_free_ char *epoch = xasprintf("%" PRId64, lease->epoch);

		table_row(&table, lease->ns,
			  view->error ? "undecodable" : lease_state_names[lease->state],
			  lease->operator_, lease->verb, lease->deploy, lease->machine, epoch, age,
			  left);
	}
	table_print(&table);
}

int verb_lease_ls(struct ployzctl *ctl, _unused_ const struct command *command)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(lease_list_freep) struct lease_list *list = NULL;
	int code = session_open(ctl);

	if (code)
		return code;
	if (await_answer(ctl, SUBJECT_LEASE_LIST, NULL, REQUEST_USEC, &list, &failure) < 0)
		return await_report(ctl, &failure);
	if (!ctl->options.json)
		print_leases(list);
	for (size_t i = 0; ctl->options.json && i < list->n_leases; i++)
		session_json_value(
			older_fields(codec_encode(&lease_view_schema, &list->leases[i])));
	return EXIT_DONE;
}

/* --- show */

static void print_field(FILE *to, const char *what, const char *value)
{
	if (value)
		terminal_line(to, "%-10s %s", what, value);
}

void lease_print(FILE *to, const struct lease_view *view, uint64_t now_usec)
{
	const struct lease *lease = &view->lease;
	_cleanup_free_ char *age = age_of(lease->since, now_usec), *left = free_in(view);
	_cleanup_free_ char *since = age ? xasprintf("%s (%s ago)", lease->since, age) : NULL;
	_cleanup_free_ char *epoch = xasprintf("%" PRId64, lease->epoch);

	print_field(to, "namespace", lease->ns);
	if (view->error) {
		print_field(to, "state", "undecodable");
		print_field(to, "reason", view->error);
		return;
	}
	print_field(to, "state", lease_state_names[lease->state]);
	print_field(to, lease->state == LEASE_HELD ? "held by" : "last held", lease->operator_);
	print_field(to, "verb", lease->verb);
	print_field(to, "deploy", lease->deploy);
	print_field(to, "machine", lease->machine);
	print_field(to, "epoch", epoch);
	print_field(to, "since", since);
	if (lease->state == LEASE_HELD) {
		if (view->quiet_ms >= 0) {
			_cleanup_free_ char *quiet =
				duration_human((uint64_t)view->quiet_ms * 1000);
			_cleanup_free_ char *renewed = xasprintf("%s ago", quiet);

			print_field(to, "renewed", renewed);
		}
		print_field(to, "max wait", left);
	}
}

static void print_lease(const struct ployzctl *ctl, const struct lease_view *view)
{
	if (ctl->options.json)
		session_json_value(older_fields(codec_encode(&lease_view_schema, view)));
	else
		lease_print(stdout, view, time_now_usec());
}

int verb_lease_show(struct ployzctl *ctl, const struct command *command)
{
	const struct lease_ref ref = { .ns = command->words[0] };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(lease_view_freep) struct lease_view *view = NULL;
	_cleanup_free_ char *hint = NULL;
	int code = session_open(ctl);

	if (code)
		return code;
	if (await_answer(ctl, SUBJECT_LEASE_SHOW, &ref, REQUEST_USEC, &view, &failure) < 0)
		return await_report(ctl, &failure);
	print_lease(ctl, view);
	if (!view->error)
		return EXIT_DONE;
	hint = xasprintf("run `ployzctl lease break %s` to replace it", view->lease.ns);
	return session_refuse(FAILURE_NOT_READY, hint,
			      "cannot decode the lease of namespace %s: %s", view->lease.ns,
			      view->error);
}

/* --- break */

static const struct config_row break_rows[] = {
	OPTION_YES(""),
	OPTION_WHY("recorded in leased's log"),
	CONFIG_END,
};
const struct verb_options options_lease_break = { break_rows, 0, NULL };

/* Breaking a lease makes the holder's deploy fail, so the operator must confirm it. */
static bool confirm(const struct ployzctl *ctl, const char *ns, const struct lease_view *view,
		    int *ret_code)
{
	_cleanup_free_ char *what = xasprintf("break the lease of namespace %s", ns);

	if (!ctl->options.yes)
		lease_print(stderr, view, time_now_usec());
	return session_confirm(ctl->options.yes,
			       "The deploy that holds the lease will fail. Break the lease?", what,
			       ret_code);
}

int verb_lease_break(struct ployzctl *ctl, const struct command *command)
{
	struct lease_ref ref = { .ns = command->words[0] };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(lease_view_freep) struct lease_view *view = NULL, *broken = NULL;
	int code = session_open(ctl);

	if (code)
		return code;
	if (await_answer(ctl, SUBJECT_LEASE_SHOW, &ref, REQUEST_USEC, &view, &failure) < 0)
		return await_report(ctl, &failure);
	if (view->lease.state == LEASE_FREE) {
		terminal_line(stderr, "lease of namespace %s is free: nothing to break", ref.ns);
		print_lease(ctl, view);
		return EXIT_DONE;
	}
	if (!confirm(ctl, ref.ns, view, &code))
		return code;
	ref.why = ctl->options.why;
	if (await_answer(ctl, SUBJECT_LEASE_BREAK, &ref, BREAK_USEC, &broken, &failure) < 0)
		return await_report(ctl, &failure);
	print_lease(ctl, broken);
	return EXIT_DONE;
}
