/* Builds agentd's control of an instance from the words of a row. */
#ifndef PLOYZ_TESTS_LIB_CONTROL_ROWS_H
#define PLOYZ_TESTS_LIB_CONTROL_ROWS_H

#include "agentd/instance/instance.h"
#include "tests/lib/words.h"

/* All pointers borrow from this struct. */
struct described {
	struct words words;
	struct instance fact;
	struct control control;
};

/* Returns the index of the name, or `absent` for NULL. */
static inline int index_of(const char *const *names, const char *name, int absent)
{
	for (int i = 0; name && names[i]; i++)
		if (streq(names[i], name))
			return i;
	if (name)
		abort();
	return absent;
}

/* Without words, it is the ready instance of shop/web/0, whose process runs. */
static inline struct control *describe_control(struct described *d, const char *id,
					       const char *text)
{
	static const char *const wants[] = {
		[WANT_RUN] = "run", [WANT_STOP] = "stop", [WANT_REMOVE] = "remove", NULL
	};
	static const char *const processes[] = { [PROCESS_UNKNOWN] = "unknown",
						 [PROCESS_RUNS] = "runs",
						 [PROCESS_ENDED] = "ended",
						 NULL };
	const struct words *words = &d->words;

	words_parse(&d->words, text);
	d->fact = (struct instance){
		.id = (char *)id,
		.ns = word(words, "ns") ?: "shop",
		.service = word(words, "service") ?: "web",
		.slot = word_number(words, "slot", 0),
		.deploy = word(words, "deploy"),
		.epoch = word_number(words, "epoch", 1),
		.address = word(words, "address"),
		.state = index_of(instance_state_names, word(words, "state"), INSTANCE_READY),
		.finished = word(words, "finished"),
	};
	/* The decisions only test whether the pointers of pending work are set. */
	d->control = (struct control){
		.fact = &d->fact,
		.container = word(words, "uncreated") ? NULL : "container",
		.want = (enum want)index_of(wants, word(words, "want"), WANT_RUN),
		.process = (enum process_seen)index_of(processes, word(words, "process"),
						       PROCESS_RUNS),
		.engine_restarts = word(words, "restarts"),
		.policy_stuck = word(words, "stuck"),
		.policy = word(words, "updating") ? (void *)d : NULL,
		.request = word(words, "busy") ? (void *)d : NULL,
		.saving = word(words, "saving") ? (void *)d : NULL,
	};
	return &d->control;
}

#endif
