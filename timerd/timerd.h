/* timerd: decides when the commands that operators have scheduled run, and on which machine.
 * ployzctl does the work. It may use lib/. */
#ifndef PLOYZ_TIMERD_H
#define PLOYZ_TIMERD_H

#include <sys/queue.h>

#include "lib/daemon/health.h"
#include "lib/daemon/subprocess.h"
#include "lib/model/cluster/alert.h"
#include "lib/ployz.h"
#include "lib/store/timetable.h"

#define SECOND_USEC 1000000ULL
/* A request may wait this long for a fresh view, and then for its write; ployzctl waits longer. */
#define FRESH_USEC (6 * SECOND_USEC)
#define WRITE_USEC (8 * SECOND_USEC)
#define RETRY_USEC SECOND_USEC /* delay after a failed write */
#define RENEW_USEC (10 * SECOND_USEC)
/* A run whose record cannot be renewed for this time is stopped, so that it has ended before
 * another machine finds it abandoned. */
#define GIVE_UP_USEC (40 * SECOND_USEC)

struct timerd_config {
	struct daemon_config daemon;
	char *ployzctl; /* the program */
};

static inline int64_t now_s(void)
{
	return (int64_t)(time_now_usec() / SECOND_USEC);
}

/* --- due.c (pure): the next entry for the runs of a schedule */

struct due_input {
	const struct timetable_row *row;
	const char *machine;
	int64_t now_s;
	int64_t generation;	 /* of the store */
	uint64_t unchanged_usec; /* for how long this machine has seen the row's state */
	bool outage;		 /* a run for `on_outage` is due */
};
/* For a row that this machine does not run now. Returns the state to write, which the caller owns,
 * or NULL. If its last run is running, it claims that run. *ret_wait_usec is the time after which
 * the result may differ, or UINT64_MAX. */
struct schedule_state *due_decide(const struct due_input *input, uint64_t *ret_wait_usec);
/* Returns a state that claims a run now, or NULL if one is running. */
struct schedule_state *due_claim_now(const struct due_input *input, const char *operator_);
/* Returns when the next run for an outage that has begun or ended at `changed_usec` is due, or
 * UINT64_MAX. `run_usec` is the start of the last run. */
uint64_t due_outage_usec(uint64_t changed_usec, uint64_t delay_usec, uint64_t run_usec);
/* The same for a shutdown that was announced at `announced_usec`, which may be 0. The first run is
 * due at once. */
uint64_t due_shutdown_usec(uint64_t announced_usec, uint64_t delay_usec, uint64_t run_usec);
/* Returns how long the machine lets the others go first. `members` has their ids as keys. */
uint64_t due_stagger_usec(const struct map *members, const char *machine, const char *name);

/* --- output.c (pure): what a run has printed, sealed to the operators of every member */

/* All three return a string that the caller owns. */
char *output_subject(const char *name, int64_t number);
char *output_seal(const struct keyring *keyring, const char *name, int64_t number,
		  const char *text);
/* Returns NULL if the entry is not that of this run, or is not sealed to this key. */
char *output_open(const struct secret_version *entry, const char *name, int64_t number,
		  const char *machine, const char *private_key);

/* --- the daemon */

/* The settings of this machine's operator. Each may be NULL. */
struct own_operator {
	char *name;
	char *signing_key;
	char *key; /* opens what is sealed to the operators of this machine */
	char *public_key;
};

struct timerd {
	const struct timerd_config *config;
	struct daemon *daemon;
	sd_event *loop;
	const char *machine;
	struct own_operator own;
	struct projection *projection;	   /* of the schedules, heads, operators and members */
	struct stream_follow *states;	   /* of the runs */
	bool needs_states;		   /* otherwise `states` may be NULL */
	struct failure states_lost;	   /* why that follower is not live */
	struct bus_subscription *position; /* of the log, as leased sees it */
	bool store_in_doubt;		   /* leased cannot follow the log */
	struct timetable timetable;
	struct keyring keyring;
	struct clock_vote *clock;
	struct observer *observer; /* NULL until a schedule has `on_outage` */
	struct map outages;	   /* machine → struct outage; see outages.c */
	char **stopping;	   /* the machines that have announced a shutdown, and answer */
	uint64_t announced_usec;   /* the last of their announcements, or 0; boot-time clock */
	struct map turns;	   /* name of a schedule → struct turn */
	int64_t offset_usec; /* of the wall clock from the boot-time clock, as the turns know it */
	const struct follow_ops *follow_ops; /* borrowed */
	struct alerts *alerts;
	struct backups *backups;
	struct expiries *expiries;
	struct map transfers; /* id → struct transfer; see offsite.c */
	LIST_HEAD(, task) tasks;
	struct deferred *advance; /* advances the tasks and the turns; every event schedules it */
	struct timer *wake;	  /* schedules `advance` when something is due */
};

/* --- follow.c */

/* The functions of the files that use the view; follow.c calls them when the view changes. */
struct follow_ops {
	bool (*alerts_take)(struct alerts *alerts, const struct stream_entry *entry);
	size_t (*alerts_count)(const struct alerts *alerts);
	bool (*backups_take)(struct backups *backups, const struct stream_entry *entry);
	void (*expiries_take)(struct expiries *expiries, const struct stream_entry *entry);
	void (*turn_changed)(struct timerd *timerd, const char *name);
	void (*turns_reconsider)(struct timerd *timerd);
};
/* Returns 0, or a negative errno that it has logged. */
int follow_start(struct timerd *timerd);
/* Turns off the heartbeats that are not needed; call it after every event. */
void follow_advance(struct timerd *timerd);
/* Takes the entry if it has the runs of a schedule, and is newer than the known one. */
void follow_take_state(struct timerd *timerd, const struct stream_entry *entry);
/* Whether the view is known to have everything that the store had at `since_usec` (boot-time
 * clock). If not, this asks the store, and `advance` is called after its answer. */
bool follow_is_fresh(struct timerd *timerd, uint64_t since_usec);
/* Whether this machine's operator has the scopes. `failure` may be NULL. */
bool follow_may_act(const struct timerd *timerd, const struct operator_record *scopes,
		    struct failure *failure);

/* --- clock.c: keeps a machine with a wrong clock from deciding what is due */

enum clock_verdict { CLOCK_PENDING, CLOCK_AGREES, CLOCK_DIFFERS };
struct clock_vote *clock_new(struct timerd *timerd);
/* Calls `advance` whenever the wall clock is set. Returns 0, or a negative errno that it has
 * logged. */
int clock_watch(struct clock_vote *vote);
void clock_free(struct clock_vote *vote);
/* Compares the clocks unless that was done recently; `advance` is called afterwards. */
enum clock_verdict clock_verdict(struct clock_vote *vote);
void clock_check(const struct clock_vote *vote, struct problem_list *list);

/* --- outages.c */

/* Returns the earliest due_outage_usec() of all machines. The first call begins to observe them. */
uint64_t outages_due_usec(struct timerd *timerd, uint64_t delay_usec, uint64_t run_usec);
void outages_clear(struct timerd *timerd);

/* --- command.c */

/* Starts ployzctl as this machine's operator. `due`: no operator has asked for this run. */
struct subprocess *command_start(const struct timerd *timerd, const char *schedule, bool due,
				 char *const *words, uint64_t timeout_usec, subprocess_fn fn,
				 void *userdata);
/* Starts a command of timerd's own, as subprocess_ask() does. */
struct subprocess *command_ask(const struct timerd *timerd, char *const *words, const char *input,
			       uint64_t timeout_usec, subprocess_fn fn, void *userdata);

/* --- run.c: one run on this machine, from its claim until its result is stored */

struct run;
/* `claimed_usec` is when the write of the claim began (boot-time clock). */
struct run *run_start(struct timerd *timerd, const struct schedule_record *schedule, int64_t number,
		      bool due, uint64_t claimed_usec);
/* Returns false when the run needs nothing more. */
bool run_advance(struct run *run, const struct timetable_row *row);
bool run_has_ended(const struct run *run);
void run_stop(struct run *run, const char *reason);
void run_free(struct run *run);

/* --- write.c: compare-and-set writes of timerd's entries */

struct writer {
	struct timerd *timerd;
	struct cas *cas; /* NULL: no write is pending */
	char *subject, *text;
	uint64_t begun_usec;	/* of the last write; boot-time clock */
	bool stored;		/* the last write has succeeded */
	bool conflict;		/* it has failed because another machine was first */
	struct failure failure; /* why it has failed */
	uint64_t ended_usec;
};
/* Each sets the object's nonce. `advance` is called after the write, and the timetable then
 * has the entry if it was stored. */
void write_state(struct writer *writer, const struct timetable_row *row,
		 struct schedule_state *state);
void write_record(struct writer *writer, struct schedule_record *record);
/* `text` is JSON with that nonce. Takes ownership of `subject` and `text`. */
void write_entry(struct writer *writer, const char *stream, char *subject, char *text,
		 const char *nonce, uint64_t expected);
/* Whether the next write may start: after a failure, only with a fresh view. */
bool write_may_follow(const struct writer *writer);
void write_clear(struct writer *writer);

/* --- turn.c: what this machine does for each schedule */

void turns_advance(struct timerd *timerd);
/* Notes that a new state of the schedule has arrived. */
void turn_changed(struct timerd *timerd, const char *name);
/* Makes every turn decide again, after a change that may concern any schedule. */
void turns_reconsider(struct timerd *timerd);
bool turn_is_writing(const struct timerd *timerd, const char *name);
bool turn_is_running(const struct timerd *timerd, const char *name);
struct due_input turn_input(struct timerd *timerd, const struct timetable_row *row);
/* Writes a state from due.c, and starts the run that it claims. That run is the answer to `call`,
 * which may be NULL. */
void turn_write(struct timerd *timerd, const struct timetable_row *row,
		struct schedule_state *state, struct bus_call *call);
void turns_stop(struct timerd *timerd, const char *reason);
size_t turns_running(const struct timerd *timerd);
void turns_free(struct timerd *timerd);

/* --- task.c: requests of operators, each served with a view that is newer than the request */

struct task {
	LIST_ENTRY(task) entry;
	struct timerd *timerd;
	struct bus_call *call;
	/* Is called after every event, and starts from the top, until it has answered the call or
	 * started a write. After a successful write, `writer.stored` is set. */
	void (*advance)(struct task *task);
	uint64_t begun_usec;
	struct writer writer;
	struct bus_request *request; /* while it is set, `advance` is not called */
};
void task_new(struct timerd *timerd, struct bus_call *call, void (*advance)(struct task *));
void task_free(struct task *task);
/* Both answer the call, and free the task. */
void task_ok(struct task *task, const void *answer);
void task_fail(struct task *task, const struct failure *failure);
void tasks_advance(struct timerd *timerd);

/* --- schedules.c: each function serves its request, as the function of a task */

void schedules_add(struct task *task);
void schedules_change(struct task *task);
void schedules_run(struct task *task);
void schedules_output(struct task *task);

/* --- alerts.c: the alerts, their URLs, and the requests of operators */

struct alerts *alerts_new(struct timerd *timerd);
void alerts_free(struct alerts *alerts);
size_t alerts_count(const struct alerts *alerts);
/* Takes an entry of the projection, and returns whether it is that of an alert. */
bool alerts_take(struct alerts *alerts, const struct stream_entry *entry);
/* Starts or ends the checks, as the alerts require; call it after every event. */
void alerts_advance(struct alerts *alerts);
/* Returns a new reference to an alert_report, or NULL if this machine cannot run the checks. */
json_t *alerts_status(const struct alerts *alerts);
void alerts_set(struct task *task);
void alerts_test(struct bus_call *call, void *request, void *userdata);

/* --- checks.c: exists only while the cluster has an alert */

/* What the checks need from alerts.c. */
struct checks_ops {
	/* Whether the machine has an operator, and can decrypt the URLs of an alert. */
	bool (*may_run)(const struct alerts *alerts, const char *machine);
	/* Starts `ployzctl alert check` for all alerts. `error` is as in struct alert_order. */
	struct subprocess *(*start_check)(const struct alerts *alerts,
					  const struct alert_memory *memory, const char *error,
					  subprocess_fn fn, void *userdata);
	/* Returns the memory with which that command has answered, or NULL with the reason in
	 * *ret_error. The caller owns both. */
	struct alert_memory *(*answer)(struct subprocess *process, int status, const char *output,
				       char **ret_error);
};
/* `projection` and `ops` are borrowed. */
struct checks *checks_new(struct timerd *timerd, struct projection *projection,
			  const struct checks_ops *ops);
void checks_free(struct checks *checks);
/* Decides at once, because the alerts or the machines have changed. */
void checks_wake(struct checks *checks);
/* Returns a new reference to an alert_report. */
json_t *checks_report(const struct checks *checks);

/* --- offsite.c: the first two serve their requests */

void offsite_record(struct task *task);
void offsite_task(struct bus_call *call, void *object, void *userdata);
void offsite_clear(struct timerd *timerd);

/* --- backups.c */

struct offsite_state;
struct backups *backups_new(struct timerd *timerd);
void backups_free(struct backups *backups);
/* Takes an entry of the projection, and returns whether it is that of the backups. */
bool backups_take(struct backups *backups, const struct stream_entry *entry);
/* Notes a status that was stored at `stored_usec` (boot-time clock). Returns false while its
 * request should wait for the log. */
bool backups_record(struct backups *backups, const struct offsite_state *state,
		    uint64_t stored_usec);
/* Call it after every event. */
void backups_advance(struct backups *backups);

/* --- expiries.c */

struct expiries *expiries_new(struct timerd *timerd);
void expiries_free(struct expiries *expiries);
/* Takes an entry of the projection, and ignores it unless it is a head. */
void expiries_take(struct expiries *expiries, const struct stream_entry *entry);
/* Call it after every event. */
void expiries_advance(struct expiries *expiries);

/* --- bus.c */

int timerd_serve(struct timerd *timerd);

#endif
