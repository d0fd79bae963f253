/* Tests the order and the arguments of the steps of `protect`, and that a failed step ends it. The
 * cluster and the verbs that it calls are fakes. */
#include "ployzctl/automation/protect/protect.h"
#include "ployzctl/automation/alerts/alerts.h"
#include "ployzctl/data/offsite/offsite.h"
#include "ployzctl/ployzctl.h"
#include "tests/lib/parsed.h"
#include "tests/lib/timetable.h"

#define PROTECTED "protect-heal runs=heal; protect-standby runs=volume,standby,--all chosen"
#define OFFSITE "--offsite /mnt/b --env-file e --ssh-key k --recovery-file r"
#define WEBHOOK "--webhook https://chat.test/t --format slack"
#define SET "[set --env-file=e --ssh-key=k --recovery-file=r -- /mnt/b]"
#define ALERT "[add protect --webhook=https://chat.test/t --format=slack]"
#define ADDED "add=protect-heal add=protect-standby run=protect-heal"
#define REMOVED "remove=protect-heal remove=protect-standby"

/* The inputs are what goes wrong, the options, and the timetable. Volume shop/data has a standby.
 */
static const struct row rows[] = {
	{ "the alert and the repository come first, and the first backup last",
	  { "", "--yes " OFFSITE " " WEBHOOK, "" },
	  ALERT " " SET " " ADDED " run=protect-standby run=offsite list" },
	{ "a protected cluster gets a backup",
	  { "", OFFSITE, PROTECTED },
	  SET " run=offsite list" },
	{ "or an alert", { "", WEBHOOK, PROTECTED }, ALERT " list" },
	{ "neither is set up without consent", { "", OFFSITE " " WEBHOOK, "" }, "exit=2" },
	{ "the question follows the checks of the repository",
	  { "refuses=set", "--yes " OFFSITE " " WEBHOOK, "" },
	  "exit=2" },
	{ "and those of the alert", { "refuses=add", "--yes " OFFSITE " " WEBHOOK, "" }, "exit=2" },
	{ "but precedes their changes",
	  { "refuses=none fails=set", "--yes " OFFSITE " " WEBHOOK, "" },
	  "question " ALERT " " SET " exit=6" },
	{ "nothing is set up in a dry run",
	  { "", "--yes --dry-run " OFFSITE " " WEBHOOK, "" },
	  "list" },
	{ "a failed alert ends the command",
	  { "fails=add", "--yes " OFFSITE " " WEBHOOK, "" },
	  ALERT " exit=6" },
	{ "so does a failed repository", { "fails=set", "--yes " OFFSITE, "" }, SET " exit=6" },
	{ "a failed backup is the result",
	  { "fails=offsite", OFFSITE, PROTECTED },
	  SET " run=offsite list exit=6" },
	{ "so is a failed heal, after which the other schedules still run",
	  { "fails=protect-heal", "--yes " OFFSITE, "" },
	  SET " " ADDED " run=protect-standby run=offsite list exit=6" },

	{ "a mirror does not show what is protected",
	  { "mirror", "--dry-run", PROTECTED },
	  "exit=8" },
	{ "nor do unread schedules", { "no-timetable", "--yes", "" }, "exit=8" },
	{ "or an unread state of the backups", { "no-offsite", "--dry-run", PROTECTED }, "exit=8" },

	{ "--off looks for the standbys when the refresh has ended",
	  { "", "--off --yes", PROTECTED },
	  REMOVED " cancel wait find exit=1" },
	{ "not if the refresh continues",
	  { "endless", "--off --yes", PROTECTED },
	  REMOVED " cancel wait exit=4" },
	{ "nor after a signal",
	  { "signal", "--off --yes", PROTECTED },
	  REMOVED " cancel wait exit=4" },
};

static struct {
	const struct words *options;
	const char *timetable;
	struct strbuf *result;
} fake;

/* Returns the exit code of a step. */
static int step(const char *name)
{
	return streq(word(fake.options, "fails"), name) ? EXIT_FAILED : 0;
}

/* --- the fakes */

int session_open(_unused_ struct ployzctl *ctl)
{
	return 0;
}

void terminal_line(_unused_ FILE *to, _unused_ const char *format, ...)
{
}

int session_refuse(enum failure_code code, _unused_ const char *hint, _unused_ const char *format,
		   ...)
{
	return failure_exit(code);
}

bool session_confirm(bool yes, _unused_ const char *question, _unused_ const char *what,
		     int *ret_code)
{
	if (word(fake.options, "refuses"))
		put(fake.result, "question");
	if (!yes)
		*ret_code = EXIT_USAGE;
	return yes;
}

static struct head *head_with_refresh(void)
{
	return parsed(
		&head_schema,
		"{'namespace':'shop','revision':1,'services':[{'name':'db'}],'volumes':[{'name':"
		"'data','machine':'m1','generation':1}],"
		"'open':{'deploy':'d9','epoch':9,'machine':'m2','yields':true}}");
}

int status_gather(struct status *status, _unused_ struct failure *failure)
{
	struct snapshot *snapshot = xcalloc(1, sizeof(*snapshot));

	*array_add(snapshot->heads, snapshot->n_heads) =
		(struct snapshot_head){ .head = head_with_refresh() };
	snapshot->mirror = word(fake.options, "mirror");
	status->snapshot = snapshot;
	status->timetable = timetable_parse(fake.timetable);
	status->timetable_error = xstrdup(word(fake.options, "no-timetable"));
	status->offsite_error = xstrdup(word(fake.options, "no-offsite"));
	return 0;
}

struct problem_list *status_problems(_unused_ const struct status *status)
{
	return NULL;
}

struct protect_list *protect_list_make(_unused_ const struct protect_state *state,
				       _unused_ const struct problem_list *problems,
				       _unused_ uint64_t now_usec)
{
	put(fake.result, "list");
	return xcalloc(1, sizeof(struct protect_list));
}

int lookup_copies(_unused_ struct ployzctl *ctl, _unused_ const char *ns,
		  _unused_ const char *volume, _unused_ enum inventory_depth depth,
		  _unused_ struct inventory *ret)
{
	return 0;
}

int standbys_survey(_unused_ struct ployzctl *ctl, _unused_ const struct timetable *timetable,
		    _unused_ struct inventory *inventory, const struct head *head,
		    struct standby_sites *sites)
{
	*array_add(sites->items, sites->count) = (struct standby_site){ .ns = xstrdup(head->ns),
									.volume = xstrdup("data"),
									.coverage = COVERAGE_WANTED,
									.taken = xstrdup("earlier"),
									.machine = xstrdup("m2") };
	return 0;
}

int schedulable_resolve(_unused_ struct ployzctl *ctl, _unused_ struct schedule_record *schedule,
			_unused_ const struct schedulable_names *names)
{
	return 0;
}

int await_answer(_unused_ struct ployzctl *ctl, enum subject_id subject, const void *request,
		 _unused_ uint64_t timeout_usec, _unused_ void *ret,
		 _unused_ struct failure *failure)
{
	const bool adds = subject == SUBJECT_SCHEDULE_ADD;

	put(fake.result, adds ? "add=" : "remove=");
	strbuf_puts(fake.result, adds ? ((const struct schedule_record *)request)->name
				      : ((const struct schedule_ref *)request)->name);
	return 0;
}

int schedule_run_now(_unused_ struct ployzctl *ctl, char *name, _unused_ bool quiet)
{
	put_list(fake.result, "run=", (char *[]){ name, NULL });
	return step(name);
}

static int note_verb(const struct command *command)
{
	_cleanup_free_ char *line = strv_join(command->argv, " ");
	const bool is_refused = streq(word(fake.options, "refuses"), command->argv[0]);
	const int code = is_refused ? EXIT_USAGE : command->proceed(command->userdata);

	if (code)
		return code;
	put(fake.result, "[");
	strbuf_printf(fake.result, "%s]", line);
	return step(command->argv[0]);
}

int verb_alert_add(_unused_ struct ployzctl *ctl, const struct command *command)
{
	return note_verb(command);
}

int verb_offsite_set(_unused_ struct ployzctl *ctl, const struct command *command)
{
	return note_verb(command);
}

int await_entry(_unused_ struct ployzctl *ctl, _unused_ const char *stream,
		_unused_ const char *subject, _unused_ uint64_t sequence,
		_unused_ const struct codec_schema *schema, void *ret,
		_unused_ struct failure *failure)
{
	*(struct head **)ret = head_with_refresh();
	return 0;
}

int await_machine(_unused_ struct ployzctl *ctl, enum subject_id subject,
		  _unused_ const char *machine, _unused_ const void *request,
		  _unused_ uint64_t timeout_usec, _unused_ void *ret,
		  _unused_ struct failure *failure)
{
	put(fake.result, subject == SUBJECT_CANCEL ? "cancel" : "another request");
	return 0;
}

int waiting_await(_unused_ struct ployzctl *ctl, _unused_ struct waiting *waiting,
		  _unused_ const char *ns)
{
	put(fake.result, "wait");
	return word(fake.options, "signal") ? -EINTR : !word(fake.options, "endless");
}

/* Ends the command, because transcripts/protect.txt has the deletion. */
int deletion_find(_unused_ struct deletion *deletion)
{
	put(fake.result, "find");
	return EXIT_NO;
}

static void decide(const struct words *options, const char *const *input, struct strbuf *result)
{
	_cleanup_free_ char *line = xasprintf("protect %s", input[1]);
	_cleanup_(strv_freep) char **words = strv_split(line, " ");
	_cleanup_free_ char **argv = xmemdup(words, (strv_count(words) + 1) * sizeof(*words));
	struct ployzctl ctl = { 0 };
	int code = 0;

	fake = (__typeof__(fake)){ .options = options, .timetable = input[2], .result = result };
	config_init(global_rows, &ctl.options);
	code = verbs_run(&ctl, (int)strv_count(words), argv);
	config_clear(global_rows, &ctl.options);
	if (code)
		put_number(result, "exit=", code);
}

int main(void)
{
	ROWS_CHECK(rows, decide);
	return tap_done();
}
