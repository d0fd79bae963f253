/* A rollout that follows a script: each line is a command that the rollout is expected to have
 * sent, or an event that it gets. Tests of the phases are tables of such scripts.
 *
 *   enter PHASE            the rollout is put before this phase
 *   > COMMAND              the next command sent is this one (a prefix of its line is enough)
 *   >                      no further command was sent
 *   sent TEXT              a further command contains the text; `unsent`: none does
 *   < MACHINE VERB JSON    the request is answered; `! MACHINE VERB CODE` it fails with this code
 *   read JSON…             the pending read returns this entry (`read` alone: none); the
 *                          subject is that of the read, the sequence comes first: `read 7 {…}`
 *   read! CODE             it fails
 *   write OUTCOME [N]      ends the pending append: done, superseded, conflict, refused or
 *                          unknown, at sequence N
 *   lease STATE [EPOCH]    held, lost, refused, released; `renewed` moves its deadline
 *   yield                  another change asks for the lease
 *   fenced MACHINE JSON    the machine has answered in phase `list`; `-`: it has not
 *   members M…             the machine view from now on; `members -` is not live, `members ?` is
 * being compared with the store, `members !`: the store has lost entries unreached MACHINE meshd
 * reports from now on that it does not reach this machine progress INSTANCE STATE   progress of an
 * agent cancel                 by an operator tick SECONDS           time passes, one poll each
 * second = PHASE                the current phase fails CODE TEXT        the failure has this code,
 * and its message contains the text notes TEXT             a progress note since the last `notes`
 * contains the text state FIELD VALUE      committed, unknown, lost, opened, left, unserved of the
 * rollout; record phase; supersedes: the first id in the record; effects: those of the record;
 * volumes: those of the head that is being appended; generation: that of its first volume; hint;
 * runs: `ran_epoch` and `unmigrated` of the last service in the next head */
#ifndef PLOYZ_TESTS_ROLLOUTS_SCRIPT_H
#define PLOYZ_TESTS_ROLLOUTS_SCRIPT_H

#include "leased/phases/phases.h"

struct script_options {
	const char *manifest;	/* JSON; NULL: a sweep */
	const char *verb;	/* NULL: deploy */
	const char *head;	/* JSON of the head at sequence 4; NULL: none */
	const char *plan;	/* JSON, taken before the phase; NULL: none */
	const char *relocation; /* JSON; NULL: none */
	const char *takeover;	/* JSON; NULL: none */
	const char *failover;	/* JSON; NULL: none */
	int64_t plan_seq;	/* 0: any */
	bool yes;
	bool ahead;  /* requests are sent early, as in leased */
	bool logins; /* the script answers reads of registry credentials; otherwise none exist */
};

/* Runs the script (lines separated by newlines). NULL if every line matched; otherwise the first
 * that did not, with the actual value, owned by the caller. */
char *script_run(const struct script_options *options, const char *script);

#endif
