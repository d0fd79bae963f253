/* `ployzctl risk`: shows what the loss of machines would cost, and how to recover from it. */
#include "ployzctl/client/gateway/hosts.h"
#include "ployzctl/client/workload/pacing.h"
#include "ployzctl/cluster/machines/risk.h"

struct risk_options {
	char *zone, *region;
	bool all;
};
static const struct config_row rows[] = {
	{ "zone", CONFIG_STRING, offsetof(struct risk_options, zone), NULL, "ZONE",
	  "lose all machines of this zone\n"
	  "The zone counts in every region, unless `--region` is given too.",
	  0, 0 },
	{ "region", CONFIG_STRING, offsetof(struct risk_options, region), NULL, "REGION",
	  "lose all machines of this region", 0, 0 },
	{ "all", CONFIG_BOOL, offsetof(struct risk_options, all), NULL, NULL,
	  "lose all machines\n"
	  "The restore on new machines is not planned.",
	  0, 0 },
	OPTION_VERBOSE("list each service and volume by itself"),
	CONFIG_END,
};
const struct verb_options options_risk = { rows, sizeof(struct risk_options), NULL };

static bool is_chosen(const struct risk_options *options, const struct member *member)
{
	return member_takes_part(member) &&
	       (!options->zone || streq(member->zone, options->zone)) &&
	       (!options->region || streq(member->region, options->region));
}

/* Sets *ret to the ids of the lost machines. Returns 0, or an exit code after printing an error. */
static int choose(struct ployzctl *ctl, const struct command *command, char ***ret)
{
	const struct risk_options *options = command->options;
	const char *word = command->words[0];
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(snapshot_freep) struct snapshot *snapshot = NULL;

	if (snapshot_read(ctl, &snapshot, &failure) < 0)
		return await_report(ctl, &failure);
	if (word) {
		const struct member *member = snapshot_member(snapshot, word);

		if (!member)
			return machine_unknown(word);
		strv_push(ret, xstrdup(member->id));
		return 0;
	}
	for (size_t i = 0; i < snapshot->n_members; i++)
		if (is_chosen(options, snapshot->members[i]))
			strv_push(ret, xstrdup(snapshot->members[i]->id));
	if (*ret)
		return 0;
	return session_refuse(FAILURE_NOT_FOUND,
			      "run `ployzctl machine ls` for the zones and regions",
			      "cannot plan the loss: no machine is in that %s",
			      options->zone ? "zone" : "region");
}

static void print_caveats(const struct risk *risk, char *const *lost)
{
	for (char **machine = risk->silent; machine && *machine; machine++)
		if (!strv_contains(lost, *machine))
			terminal_line(stderr,
				      "warning: machine %s does not answer now, so no plan uses it "
				      "or its copies",
				      *machine);
	if (risk->measuring)
		terminal_line(stderr,
			      "warning: some volumes are still being measured, so a disk may have "
			      "less room than planned; run the command again later");
	for (size_t i = 0; i < risk->found.n_problems; i++) {
		_cleanup_free_ char *text = problem_text(&risk->found.problems[i]);

		terminal_line(stderr, "warning: %s", text);
	}
}

static void print_loss(struct ployzctl *ctl, FILE *to, const struct risk_loss *loss)
{
	_cleanup_(risk_view_clear) struct risk_view view = risk_view_of(ctl, to);

	risk_print_loss(&view, loss);
}

static void print_risk(struct ployzctl *ctl, const struct risk *risk, char *const *lost)
{
	_cleanup_free_ char *names = lost ? machines_phrase(lost) : NULL;

	if (lost && risk->n_losses) {
		terminal_line(stdout, "if %s %s lost now:", names, lost[1] ? "are" : "is");
		print_loss(ctl, stdout, risk->losses);
	} else {
		risk_print_table(risk);
	}
	print_caveats(risk, lost);
}

/* Checks that the store answers. Suggests `failover` if there is no quorum, because the
 * loss may have happened already. */
static int check_cluster(struct ployzctl *ctl)
{
	_cleanup_(keyring_clear) struct keyring keyring = { .members = MAP_INIT };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (await_keyring(ctl, KEYRING_MACHINES, &keyring, &failure) == 0)
		return 0;
	if (failure.code == FAILURE_NO_QUORUM)
		return session_refuse(FAILURE_NO_QUORUM,
				      "retry in 10 s; if most of the stores are off and will not "
				      "return, run `ployzctl failover MACHINE...`",
				      "cannot run `risk`: %s", failure.message);
	return await_report(ctl, &failure);
}

/* Adds the pauses that make standbys older than their schedule would. Returns like await_answer().
 */
static int add_pauses(struct ployzctl *ctl, struct risk *risk, struct failure *failure)
{
	_cleanup_(timetable_clear) struct timetable timetable = { .rows = MAP_INIT };
	_cleanup_(snapshot_freep) struct snapshot *snapshot = NULL;
	int r = snapshot_read(ctl, &snapshot, failure);

	if (r == 0)
		r = schedules_read_commands(ctl, &timetable, failure);
	if (r < 0)
		return r;
	pacing_problems(snapshot, &risk->found);
	pacing_notes(snapshot, &timetable, &risk->found);
	return 0;
}

int verb_risk(struct ployzctl *ctl, const struct command *command)
{
	const struct risk_options *options = command->options;
	const int choices =
		(command->words[0] != NULL) + (options->zone || options->region) + options->all;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(strv_freep) char **lost = NULL;
	_cleanup_(risk_freep) struct risk *risk = NULL;
	int code = 0;

	if (choices > 1)
		return session_refuse(
			FAILURE_INVALID, "give a machine, a zone or region, or --all",
			"cannot plan the loss: the lost machines are named in two ways");
	code = session_open(ctl) ?: check_cluster(ctl);
	if (!code && choices)
		code = choose(ctl, command, &lost);
	if (code)
		return code;
	if (risk_gather(ctl, &(struct risk_request){ .machines = lost }, &risk, &failure) < 0 ||
	    add_pauses(ctl, risk, &failure) < 0)
		return await_report(ctl, &failure);
	if (ctl->options.json)
		session_json(&risk_schema, risk);
	else
		print_risk(ctl, risk, lost);
	hosts_warn(ctl, lost, "after its loss, change the DNS records");
	return EXIT_DONE;
}

bool risk_warn_of_removal(struct ployzctl *ctl, const char *machine, bool silent)
{
	char *lost[] = { (char *)machine, NULL };
	const struct risk_request request = { .machines = lost,
					      .removed = true,
					      .absent = silent ? lost : NULL };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(risk_freep) struct risk *risk = NULL;
	_cleanup_json_ json_t *status = NULL;

	if (await_status(ctl, ctl->machine, "placerd", REQUEST_USEC, &status) < 0 || !status)
		return false;
	if (risk_gather(ctl, &request, &risk, &failure) < 0 || !risk->n_losses) {
		if (failure.message)
			terminal_line(stderr, "warning: what the removal stops is not known: %s",
				      failure.message);
		return false;
	}
	terminal_line(stderr, "after the removal of machine %s:", machine);
	print_loss(ctl, stderr, risk->losses);
	print_caveats(risk, request.machines);
	return true;
}
