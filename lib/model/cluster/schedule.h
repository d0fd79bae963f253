/* Schedules: commands that operators have given in advance, and the records of their runs. */
#ifndef PLOYZ_MODEL_SCHEDULE_H
#define PLOYZ_MODEL_SCHEDULE_H

#include "lib/model/cluster/operator.h"
#include "lib/model/time/times.h"

/* These limits bound what the runs take of PLOYZ_STATUS. */
#define SCHEDULES_MAX 100	/* without jobs */
#define SCHEDULES_RESERVED 10	/* of these, for operators with the scope for the cluster */
#define SCHEDULES_NARROW_MAX 20 /* of one narrow key */
#define SCHEDULE_RUNS_MAX 20
#define SCHEDULE_COMMAND_MAX_BYTES 8192

/* The schedules of `protect`. */
#define PROTECT_HEAL "protect-heal"
#define PROTECT_STANDBY "protect-standby"

#define SCHEDULE_OUTAGE_MIN_USEC 1000000ULL
#define SCHEDULE_OUTAGE_MAX_USEC (3600 * 1000000ULL)

#define SCHEDULE_LATE_S 3600 /* a run starts at most this late, and before the next one is due */
/* A run whose record has not been renewed for this time has lost its machine. */
#define SCHEDULE_ABANDONED_USEC (60 * 1000000ull)

enum schedule_action { SCHEDULE_ADD, SCHEDULE_PAUSE, SCHEDULE_RESUME, SCHEDULE_REMOVE };
extern const char *const schedule_action_names[];

/* ployz.v1.intent.schedule.<key>, and the request for timerd.schedule.add. The entry of a job only
 * pauses or resumes it; the rest of a job is in the head of its namespace. */
struct schedule_record {
	char *name; /* NAME, or NAMESPACE/SERVICE for a job */
	struct times *times;
	uint64_t timeout;   /* µs */
	uint64_t on_outage; /* µs after the loss or the return of a machine at which it also runs;
			       0: never */
	char **command;	    /* the arguments of ployzctl; NULL: removed, or the entry of a job */
	char **namespaces;  /* with `cluster`, the scopes that the command needs */
	bool cluster;
	char *creator; /* the operator whose scopes the runs have; NULL for a job */
	char *id;      /* differs from that of an earlier schedule with this name */
	bool paused;
	bool chosen;		     /* for `protect`: an operator has given the interval */
	bool routine;		     /* see protection_is_routine() */
	bool with_volumes;	     /* see schedule_command() */
	char *branch;		     /* of a job: as from head_branch() */
	int64_t first_revision;	     /* of a job: as in the head of its namespace */
	enum schedule_action action; /* what this entry has done */
	char *operator_;
	char *at;    /* RFC 3339 */
	char *nonce; /* identifies this write */
};
DEFINE_MODEL(schedule_record);
/* Whether its command has this service as a target. `schedule` may be NULL. */
bool schedule_needs_service(const struct schedule_record *schedule, const char *ns,
			    const char *service);

enum run_outcome { RUN_RUNNING, RUN_SUCCEEDED, RUN_FAILED, RUN_MISSED, RUN_UNKNOWN };
extern const char *const run_outcome_names[];

struct schedule_run {
	int64_t number; /* starts at 1 */
	enum run_outcome outcome;
	int64_t due_s;	    /* since the epoch; for `schedule run`, the time of that command */
	int64_t last_due_s; /* one record stands for all due times in a row without a run */
	char *operator_;    /* who has used `schedule run`, or NULL */
	char *machine;	    /* NULL: it was not started */
	char *started;	    /* RFC 3339 */
	uint64_t took;	    /* µs */
	int64_t exit_code;  /* -1: none */
	char *reason;	    /* what the exit code does not show, or NULL */
	bool has_output;    /* at ployz.v1.status.output.<key>.<number % SCHEDULE_RUNS_MAX> */
};
/* ployz.v1.status.schedule.<key>. A machine claims a run by writing this entry. */
struct schedule_state {
	char *id;	    /* of the schedule; NULL: it no longer exists */
	char *basis;	    /* identifies the times for which `through_s` holds */
	int64_t generation; /* of the store, when `through_s` was written */
	int64_t through_s;  /* every due time up to this one has its record */
	int64_t written_s;
	struct schedule_run *runs; /* oldest first; only the last can be running */
	size_t n_runs;
	char *nonce; /* identifies this write */
};
DEFINE_MODEL(schedule_run);
DEFINE_MODEL(schedule_state);

/* The request for timerd.schedule.change, .run and .output. */
struct schedule_ref {
	char *name;
	enum schedule_action action; /* .change */
	int64_t number;		     /* .output: of the run */
	char *operator_;
};
struct schedule_output {
	char *text; /* NULL: it is no longer kept */
};
struct clock_reading {
	int64_t now_ms; /* since the epoch */
};
DEFINE_MODEL(schedule_ref);
DEFINE_MODEL(schedule_output);
DEFINE_MODEL(clock_reading);

bool schedule_name_valid(const char *name);
static inline bool schedule_is_job(const char *name)
{
	return strchr(name, '/');
}
/* Convert a name to its token in subjects, and back. The caller owns the result. */
char *schedule_key(const char *name);
char *schedule_name(const char *key);
/* Returns the arguments with which ployzctl is started; the caller owns them. Up to version 0.5.0,
 * `run` mounted no volumes, so it gets --no-volumes unless the record has `with_volumes`. */
char **schedule_command(const struct schedule_record *schedule);
/* Returns the scopes that an operator needs for these namespaces. The caller owns the record. */
struct operator_record *schedule_scopes(char *const *namespaces, bool cluster);
/* Both return a borrowed run, or NULL. `state` may be NULL. */
struct schedule_run *schedule_last_run(const struct schedule_state *state);
struct schedule_run *schedule_find_run(const struct schedule_state *state, int64_t number);

#endif
