/* Tests which output the budgets evict, and when a log counts as rotated. */
#include "agentd/output/kept.h"
#include "tests/tap.h"

#define MIB (1LL << 20)

/* Each word is NAMESPACE/SERVICE/MEBIBYTES, the oldest first; 0 is the marker of an eviction. */
static void victims(void)
{
	static const struct kept_budget budget = { 10 * MIB, 16 * MIB };
	static const struct {
		const char *name, *logs, *victim;
	} rows[] = {
		{ "no logs", "", NULL },
		{ "within both budgets", "a/web/9 b/web/6", NULL },
		{ "the oldest of a service", "a/web/3 a/web/8", "a/web/3" },
		{ "a quiet service keeps an older log", "a/db/4 a/web/3 a/web/5", "a/web/3" },
		{ "so does a quiet namespace", "a/web/7 b/db/4 b/web/5", "b/web/5" },
		{ "the marker goes last", "a/web/0 a/web/11", "a/web/11" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(strv_freep) char **words = strv_split(rows[i].logs, " ");
		_cleanup_(map_clear_borrowed) struct map logs = MAP_INIT;
		const struct kept_log *victim = NULL;

		for (char **word = words; word && *word; word++) {
			_cleanup_(strv_freep) char **parts = strv_split(*word, "/");
			struct kept_log *log = kept_log_new(
				&(struct instance){ .ns = parts[0], .service = parts[1] }, *word,
				NULL);
			int64_t size = 0;

			log->kind = KEPT_REPLACED;
			log->saved_usec = word - words;
			if (int_parse(parts[2], 1, 99, &size) == 0)
				array_add(log->segments, log->n_segments)->bytes = size * MIB;
			else
				log->loss = LOSS_EVICTED;
			map_put(&logs, *word, log);
		}
		victim = kept_log_victim(&logs, &budget);
		is(victim ? victim->container : NULL, rows[i].victim, rows[i].name);
		for (struct map_item *j = NULL; (j = map_next(&logs, j));)
			kept_log_free(j->value);
	}
}

static void rotations(void)
{
	static const struct {
		const char *name;
		int64_t known_usec;
		struct log_start start;
		bool podman;
		enum loss loss;
	} rows[] = {
		{ "an empty log", 0, { 0, 0 }, false, LOSS_NONE },
		{ "a small log", 0, { 5, 499 }, false, LOSS_NONE },
		{ "a full file at the first check", 0, { 5, 500 }, false, LOSS_MAYBE_ROTATED },
		{ "which means nothing with Podman", 0, { 5, 500 }, true, LOSS_NONE },
		{ "a large log with its first line", 5, { 5, 900 }, false, LOSS_NONE },
		{ "another first line", 5, { 6, 10 }, true, LOSS_ROTATED },
		{ "a log that could not be read", 5, { 0, 0 }, false, LOSS_NONE },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct kept_log log = { .limit = 1000, .first_usec = rows[i].known_usec };

		rotation_judge(&log, &rows[i].start, rows[i].podman);
		is_int(log.loss, rows[i].loss, rows[i].name);
	}
}

int main(void)
{
	victims();
	rotations();
	return tap_done();
}
