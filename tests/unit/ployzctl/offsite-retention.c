/* Tests which backups the snapshots of a repository describe, and which of them the retention
 * forgets. The first argument selects other random histories. */
#include <time.h>

#include "ployzctl/data/offsite/save.h"
#include "tests/tap.h"

#define HOUR_S 3600LL
#define MONDAY_S 1798416000LL /* 2026-12-28T00:00:00Z; all hours below count from here */
#define HISTORIES 20
#define RUNS 40

/* --- a repository, as `restic snapshots --json` lists it */

static json_t *snapshots;
static unsigned last_id;
static int64_t last_number;
static char last_image[SHORT_ID_LENGTH + 1];

static void repository_reset(void)
{
	json_decref(snapshots);
	snapshots = json_array();
	last_id = 0;
	last_number = 0;
}

/* Consumes the tags. The caller owns the id. */
static char *add_snapshot(char **tags)
{
	char *id = xasprintf("%08x%056d", ++last_id, 0);
	json_t *list = json_array();

	for (char **tag = tags; *tag; tag++)
		json_array_append_new(list, json_string(*tag));
	json_array_append_new(snapshots, json_pack("{s:s, s:o}", "id", id, "tags", list));
	strv_free(tags);
	return id;
}

static bool forget(const char *prefix)
{
	for (size_t i = 0; i < json_array_size(snapshots); i++)
		if (str_starts(
			    json_string_value(json_object_get(json_array_get(snapshots, i), "id")),
			    prefix))
			return json_array_remove(snapshots, i) == 0;
	return false;
}

static void add_namespace(struct catalogue *catalogue, char name, char outcome)
{
	struct saved_namespace *saved = array_add(catalogue->namespaces, catalogue->n_namespaces);

	*saved = (struct saved_namespace){ .head = codec_new(&head_schema) };
	saved->head->ns = xasprintf("%c", name);
	*array_add(saved->volumes, saved->n_volumes) =
		(struct part){ .name = xstrdup("data"),
			       .snapshot = add_snapshot(catalogue_part_tags(catalogue)),
			       .bytes = 100 };
	*array_add(saved->images, saved->n_images) =
		(struct part){ .name = xstrdup("sha256:0123456789abcdef"),
			       .snapshot = outcome == '='
						   ? xstrdup(last_image)
						   : add_snapshot(catalogue_shared_tags(catalogue)),
			       .bytes = 10 };
	memcpy(last_image, saved->images[0].snapshot, SHORT_ID_LENGTH);
	if (strchr("2D", outcome))
		*array_add(saved->volumes, saved->n_volumes) =
			(struct part){ .name = xstrdup("files"),
				       .snapshot = add_snapshot(catalogue_part_tags(catalogue)) };
	if (strchr("FD", outcome))
		strv_push(&saved->lost, xstrdup(outcome == 'F' ? "files" : "disk"));
	if (outcome == 'n') {
		array_add(saved->head->volumes, saved->head->n_volumes)->name = xstrdup("data");
		ancestry_add_gap(saved->head->volumes, 0, 9);
	}
	if (outcome != 'o')
		*array_add(saved->head->services, saved->head->n_services) =
			(struct head_service){ .name = xstrdup("web") };
	if (outcome == 'b')
		saved->head->lineage = codec_new(&lineage_schema);
	if (outcome == '~')
		strv_push(&saved->lacks, xstrdup("secret key"));
	if (outcome == '?')
		forget(saved->volumes[0].snapshot);
}

/* `outcomes` has one character for each of the namespaces a, b, …: `+` saved, `!` failed after its
 * first part, `-` skipped, `?` saved with a part that is lost since, `.` it does not exist, `~`
 * saved without a secret, `b` saved as a branch, `o` saved without services, `=` saved
 * with the last image, `n` saved with a new volume of the same name, `2` saved with the second
 * volume `files`, `F` that one is lost, `D` it is saved and a third one is lost. With
 * `#`, the run dies after one more part; with `@`, it is a run of another cluster. */
static void add_run(int64_t hour, const char *outcomes)
{
	_cleanup_(catalogue_freep) struct catalogue *catalogue = codec_new(&catalogue_schema);

	catalogue->id = id_new();
	catalogue->store = xstrdup(strchr(outcomes, '@') ? "other" : "own");
	catalogue->began_s = MONDAY_S + hour * HOUR_S;
	for (const char *at = outcomes; *at; at++) {
		const char name = (char)('a' + (at - outcomes));

		if (strchr("+?~bo=n2FD", *at))
			add_namespace(catalogue, name, *at);
		if (*at == '!' || *at == '#')
			free(add_snapshot(catalogue_part_tags(catalogue)));
		if (*at == '!' || *at == '-')
			strv_push(*at == '!' ? &catalogue->failed : &catalogue->skipped,
				  xasprintf("%c", name));
	}
	if (strchr(outcomes, '#'))
		return;
	catalogue->number = ++last_number;
	free(add_snapshot(catalogue_tags(catalogue)));
}

/* Takes words HOUR:OUTCOMES, oldest first. */
static void fill(const char *history)
{
	_cleanup_(strv_freep) char **runs = strv_split(history, " ");

	repository_reset();
	for (char **run = runs; run && *run; run++)
		add_run(strtoll(*run, NULL, 10), strchr(*run, ':') + 1);
}

static void read_list(struct backup_list *list)
{
	backup_list_clear(list);
	if (backup_list_parse(snapshots, list) < 0)
		abort();
}

/* Returns the hours of the backups, oldest first, and the number of snapshots that are debris. */
static char *contents(void)
{
	_cleanup_(backup_list_clear) struct backup_list list = { 0 };
	struct strbuf text = STRBUF_INIT;

	read_list(&list);
	for (size_t i = list.count; i-- > 0;)
		strbuf_printf(&text, "%lld%s%s",
			      (long long)((list.backups[i].began_s - MONDAY_S) / HOUR_S),
			      listed_backup_is_complete(&list.backups[i]) ? "" : "*", i ? " " : "");
	if (list.n_debris)
		strbuf_printf(&text, ", debris %zu", list.n_debris);
	return strbuf_steal(&text);
}

/* Returns whether each snapshot that the retention names exists, and its count is right. */
static bool apply(const struct keep *keep)
{
	_cleanup_(backup_list_clear) struct backup_list list = { 0 };
	_cleanup_(strv_freep) char **expired = NULL;
	size_t removed = 0, before = 0;
	bool valid = true;

	read_list(&list);
	before = list.count;
	expired = retention_decide(&list, keep, &removed);
	for (char **id = expired; id && *id; id++)
		valid &= forget(*id);
	read_list(&list);
	return valid && list.count + removed == before;
}

/* --- the list */

static void test_listing(void)
{
	/* A star marks a backup that is not complete. */
	static const char *const rows[][3] = {
		{ "complete backups", "0:++ 24:++", "0 24" },
		{ "a run without a catalogue is debris", "0:++ 24:+#", "0, debris 3" },
		{ "so is the part of a namespace that failed", "0:+!", "0*, debris 1" },
		{ "a backup of one namespace is not complete", "0:+-", "0*" },
		{ "nor is one that has lost a part", "0:+?", "0*" },
		{ "nor one that lacks a secret", "0:+~", "0*" },
		{ "or a volume", "0:F", "0*" },
		{ "the number orders them, not the clock", "48:+ 0:+ 24:+", "48 0 24" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *got = NULL;

		fill(rows[i][1]);
		got = contents();
		is(got, rows[i][2], rows[i][0]);
	}
}

static void test_find(void)
{
	static const struct {
		const char *name, *ns;
		int64_t hour, number; /* 0: none */
	} rows[] = {
		{ "the newest backup", NULL, 1000, 4 },
		{ "the newest with a namespace", "a", 1000, 4 },
		{ "none in which it has failed, was skipped or has lost a part", "b", 1000, 1 },
		{ "one that began at that time", "a", 24, 2 },
		{ "or before it", "a", 23, 1 },
		{ "none before the first", NULL, -1, 0 },
		{ "none for an unknown namespace", "c", 1000, 0 },
	};
	_cleanup_(backup_list_clear) struct backup_list list = { 0 };

	fill("0:++ 24:+! 48:+- 72:+? 96:++#");
	read_list(&list);
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		const struct listed_backup *found =
			backup_list_find(&list, rows[i].ns, MONDAY_S + rows[i].hour * HOUR_S);

		is_int(found ? found->number : 0, rows[i].number, rows[i].name);
	}
	is_int(list.backups[3].bytes, 220, "a backup has the size of its parts");
	ok(backup_list_has_store(&list, "own") && !backup_list_has_store(&list, "other"),
	   "and the store that wrote it");
}

static void test_passed_over(void)
{
	_cleanup_(backup_list_clear) struct backup_list list = { 0 };

	fill("0:++@ 1:++ 2:o+ 3:o? 4:++@");
	read_list(&list);
	is_int(backup_list_find(&list, "a", INT64_MAX)->number, 5,
	       "a new cluster takes any backup");
	backup_list_disown(&list, "own");
	is_int(backup_list_find(&list, "a", INT64_MAX)->number, 4,
	       "a cluster takes none of its copy");
	is_int(backup_list_find(&list, "a", MONDAY_S)->number, 1, "but those of its predecessor");
	is_int(backup_list_find_serving(&list, "a", INT64_MAX)->number, 2,
	       "the last one with services");
	is_int(backup_list_find_damaged(&list, "b", INT64_MAX)->number, 4,
	       "a newer one has lost a part");
	ok(!backup_list_find_damaged(&list, "a", INT64_MAX), "which is of another namespace");
}

static void test_volumes(void)
{
	_cleanup_(backup_list_clear) struct backup_list list = { 0 };
	_cleanup_free_ char *text = NULL;

	fill("0:2 1:D 2:F");
	read_list(&list);
	is_int(backup_list_find(&list, "a", INT64_MAX)->number, 3,
	       "a lost volume leaves its namespace saved");
	is_int(backup_list_find_volume(&list, "a", "files", INT64_MAX)->number, 2,
	       "and is found in an earlier backup");
	ok(!backup_list_find_volume(&list, "a", "disk", INT64_MAX), "unless none has it");
	text = json_dumps(snapshots, 0);
	ok(strstr(text, "\"failed:a\"") && !list.backups[0].failed,
	   "only version 0.2 takes that namespace for failed");

	fill("0:+ 1:=");
	forget(last_image);
	read_list(&list);
	ok(list.backups[0].saved && list.backups[0].flawed && list.backups[1].flawed,
	   "the backups that have lost an image keep their data");
}

static void test_tags(void)
{
	static char *const tags[][7] = {
		{ "number:1", "began:2", "saved:c", "failed:b", "skipped:a", "shared-image:c/i:p" },
		{ "number:1", "began:3", "savedx:a", "image:a/i:q" },
		{ "number:1", "began:1" },
	};
	_cleanup_(backup_list_clear) struct backup_list list = { 0 };
	_cleanup_(strv_freep) char **names = NULL;
	_cleanup_free_ char *text = NULL;

	for (size_t i = 0; i < ARRAY_SIZE(tags); i++)
		backup_list_add(&list, "id", tags[i]);
	ok(list.backups[0].began_s == 3 && list.backups[2].began_s == 1,
	   "the clock orders the backups of one number");
	ok(!list.backups[0].saved && !list.backups[0].bytes, "an unknown tag sets nothing");
	names = listed_backup_namespaces(&list.backups[1]);
	text = strv_join(names, " ");
	is(text, "a b c", "saved, failed and skipped namespaces have all existed");
	ok(strv_contains(list.backups[1].images, "c/i"), "an image is listed");
	ok(list.backups[1].shared && !list.backups[0].shared, "only its tag makes a part shared");
	ok(!backup_list_find_volume(&list, "a", "data", INT64_MAX), "no backup has the volume");
	list.backups[0].format = OFFSITE_FORMAT + 1;
	ok(backup_list_find(&list, "c", INT64_MAX) == list.backups &&
		   backup_list_find_volume(&list, "a", "data", INT64_MAX) == list.backups,
	   "a backup in a newer format is not passed over");
}

static void add_rules(int64_t second, char *store, char *keep)
{
	free(add_snapshot(catalogue_rules_tags(&(struct catalogue){ .id = "set",
								    .store = store,
								    .number = last_number + 1,
								    .began_s = second,
								    .keep = keep })));
}

static void test_newest_rules(void)
{
	_cleanup_(backup_list_clear) struct backup_list list = { 0 };

	fill("0:+");
	add_rules(2, "own", "daily=9, yearly=2");
	add_rules(1, "own", "all");
	add_rules(3, "other", "last=1");
	read_list(&list);
	is(list.keep, "daily=9,yearly=2", "the list has the cluster's last rules");
	add_run(1, "+");
	read_list(&list);
	is(list.keep, NULL, "until a backup has them");
}

static void test_answers(void)
{
	static const struct {
		const char *text;
		int result;
		size_t backups;
	} rows[] = {
		{ "null", 0, 0 },
		{ "[]", 0, 0 },
		{ "{}", -EINVAL, 0 },
		{ "[1]", -EINVAL, 0 },
		{ "[{\"id\":\"abc\"}]", -EINVAL, 0 },
		{ "[{\"id\":\"01234567\"}]", 0, 0 },
		{ "[{\"id\":\"01234567\",\"tags\":[\"catalogue\",\"format:1\",7]}]", 0, 0 },
		{ "[{\"id\":\"01234567\",\"tags\":[\"ployz\",\"format:2\"]}]", 0, 0 },
		{ "[{\"id\":\"01234567\",\"tags\":[\"ployz\",\"catalogue\",\"volume:\",\"began:x\"]"
		  "}]",
		  0, 1 },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_json_ json_t *json = json_loads(rows[i].text, JSON_DECODE_ANY, NULL);
		_cleanup_(backup_list_clear) struct backup_list list = { 0 };
		const int r = backup_list_parse(json, &list);

		ok(r == rows[i].result && list.count == rows[i].backups && !list.n_debris,
		   "the answer %s", rows[i].text);
	}
}

/* --- the retention */

static void test_rules(void)
{
	static const char *const invalid[] = {
		"",	    ",",	"daily",	   "daily=",	  "daily=0",
		"daily=-1", "daily=1x", "daily=100001",	   "=7",	  "days=7",
		"7",	    "Daily=7",	"daily=1,daily=2", "all,daily=1", "daily=1;weekly=1",
	};
	struct keep keep = { 0 };

	for (size_t i = 0; i < ARRAY_SIZE(invalid); i++) {
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

		ok(retention_parse(invalid[i], &keep, &failure) < 0 && failure.hint,
		   "--keep '%s' is refused", invalid[i]);
	}
	ok(retention_parse("yearly=6, last=1 hourly=2,daily=3,monthly=5,weekly=4", &keep, NULL) ==
			   0 &&
		   memcmp(keep.counts, (int64_t[]){ 1, 2, 3, 4, 5, 6 }, sizeof(keep.counts)) == 0,
	   "each period has its number");
}

static void test_decisions(void)
{
	/* The name, --keep, the history, and what stays. */
	static const char *const rows[][4] = {
		{ "the only backup", "last=1", "0:+", "0" },
		{ "the last ones", "last=2", "0:+ 1:+ 2:+", "1 2" },
		{ "hours", "last=1,hourly=2", "0:+ 1:+ 1:+ 2:+", "1 2" },
		{ "the newest of each day", "daily=3", "1:+ 25:+ 47:+ 48:+ 100:+", "47 48 100" },
		{ "days without a backup do not count", "daily=2", "0:+ 24:+ 2400:+", "24 2400" },
		{ "a week begins on Monday", "weekly=2", "-2:+ -1:+ 0:+ 167:+", "-1 167" },
		{ "months", "monthly=2", "0:+ 95:+ 96:+ 839:+", "95 839" },
		{ "years", "yearly=2", "0:+ 95:+ 96:+ 2000:+", "95 2000" },
		{ "an hour keeps one backup", "last=1,hourly=3", "0:+ 1:+ 1:+ 2:+", "0 1 2" },
		{ "a year keeps one", "yearly=2", "0:+ 900:+ 2000:+", "0 2000" },
		{ "the last 24 hours stay", "daily=1", "1:+ 2:+ 12:+ 25:+", "2 12 25" },
		{ "all", "all", "0:+ 100:+# 200:+", "0 200, debris 3" },
		{ "debris is removed, and not counted", "last=2", "0:+ 24:+# 48:+", "0 48" },
		{ "a namespace that fails keeps its backups", "last=2",
		  "0:++ 1:++ 2:++ 3:+! 4:+! 5:+!", "1 2 4* 5*" },
		{ "also those that are not complete", "last=1", "0:++ 1:!+ 2:+! 3:+!", "0 1* 3*" },
		{ "so does one that is skipped", "last=1", "0:-+ 1:+- 2:+-", "0* 2*" },
		{ "a backup that has lost a part is not counted", "last=2", "0:+ 1:? 2:+", "0 2" },
		{ "one that lacks a secret displaces none that has it", "last=1", "0:!+ 1:+~ 2:+~",
		  "0* 2*" },
		{ "a removed namespace keeps its last backup", "daily=1,monthly=2",
		  "100:++ 101:-+ 102:+. 900:+.", "101* 102 900" },
		{ "also one of the last ones", "last=2", "0:-+ 1:+.", "0* 1" },
		{ "and over the turn of the year", "monthly=2", "0:-+ 200:+.", "0* 200" },
		{ "until no rule reaches it", "daily=1,monthly=2", "101:-+ 900:+. 2000:+.",
		  "900 2000" },
		{ "a lost volume keeps its backups", "last=2", "0:2 1:2 2:2 3:F 4:F 5:F",
		  "1 2 4* 5*" },
		{ "also those that lack another", "last=1", "0:2 1:D 2:D 3:F 4:F", "0 2* 4*" },
		{ "a removed volume keeps its last backup", "monthly=2", "100:2 101:2 200:+",
		  "101 200" },
		{ "so does one whose name is taken", "monthly=2", "100:+ 101:+ 150:n 200:n",
		  "101 200" },
		{ "while a rule reaches it", "monthly=2", "101:+ 900:n 2000:n", "900 2000" },
		{ "and one of the predecessor", "monthly=2", "100:+@ 101:+@ 200:+", "101 200" },
		{ "an image stays while a backup names it", "last=1", "0:+ 1:= 2:=", "2" },
		{ "and goes with the last one", "last=1", "0:+ 1:= 2:+", "2" },
		{ "a removed branch keeps no nightly one", "monthly=2", "100:+b 200:+.", "200" },
		{ "but one that was made for it", "monthly=2", "100:-b 101:+b 200:+.", "100* 200" },
		{ "the backups from before a restore expire", "last=2", "0:+@ 1:+@ 2:+", "1 2" },
		{ "later ones of another cluster stay, and are not counted", "last=2",
		  "0:+ 1:+ 2:+@ 3:+@ 4:+", "1 2 3 4" },
		{ "its debris stays for two days", "last=1", "1:#@ 2:#@ 50:+", "50, debris 1" },
		{ "a clock that was ahead displaces no new backup", "daily=1", "9000:+ 0:+", "0" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *got = NULL;
		struct keep keep = { 0 };

		fill(rows[i][2]);
		if (retention_parse(rows[i][1], &keep, NULL) == 0 && apply(&keep))
			got = contents();
		is(got, rows[i][3], rows[i][0]);
	}
}

static void test_strangers(void)
{
	fill("");
	free(add_snapshot(strv_split("laptop", " ")));
	free(add_snapshot(strv_split("ployz format:2 store:own", " ")));
	free(add_snapshot(strv_split("ployz format:2 store:own catalogue", " ")));
	add_run(0, "+");
	ok(apply(&(struct keep){ .counts[KEEP_LAST] = 1 }) && json_array_size(snapshots) == 6,
	   "the snapshots of other programs and of later versions stay");
}

/* --- random histories */

static unsigned short random_state[3];

static size_t below(size_t limit)
{
	return (size_t)nrand48(random_state) % limit;
}

static const struct listed_backup *numbered(const struct backup_list *list, int64_t number)
{
	for (size_t i = 0; i < list->count; i++)
		if (list->backups[i].number == number)
			return &list->backups[i];
	return NULL;
}

/* Returns whether the newest good backup of each of the last periods has stayed. */
static bool keeps_series(const struct backup_list *before, const struct backup_list *after,
			 const char *ns, enum keep_period period, int64_t count)
{
	char last[64] = "";

	for (size_t i = 0; count > 0 && i < before->count; i++) {
		const struct listed_backup *backup = &before->backups[i];
		const time_t time = (time_t)backup->began_s;
		_cleanup_(strv_freep) char **periods = NULL;
		char text[128];
		struct tm parts;

		if (!strv_contains(backup->saved, ns))
			continue;
		strftime(text, sizeof(text), "%F-%T %F-%H %F %G-%V %Y-%m %Y",
			 gmtime_r(&time, &parts));
		periods = strv_split(text, " ");
		if (streq(periods[period], last))
			continue;
		if (!numbered(after, backup->number))
			return false;
		snprintf(last, sizeof(last), "%s", periods[period]);
		count--;
	}
	return true;
}

/* Applies the retention, and returns the rule that it has broken, or NULL. */
static const char *violation(const struct keep *keep, const char *outcomes)
{
	_cleanup_(backup_list_clear) struct backup_list before = { 0 }, after = { 0 };

	read_list(&before);
	if (!apply(keep))
		return "it names a snapshot twice, or miscounts the backups";
	read_list(&after);
	for (size_t i = 0; outcomes[i]; i++) {
		const char ns[] = { (char)('a' + i), '\0' };
		const struct listed_backup *good = backup_list_find(&before, ns, INT64_MAX);

		if (outcomes[i] == '.')
			continue;
		if (good && !numbered(&after, good->number))
			return "the last good backup of a namespace is forgotten";
		for (enum keep_period period = KEEP_LAST; period <= KEEP_YEARLY; period++)
			if (!keeps_series(&before, &after, ns, period, keep->counts[period]))
				return "a broken backup has displaced a good one";
	}
	for (size_t i = 0; i < after.count; i++)
		if (strv_count(after.backups[i].parts) !=
		    strv_count(numbered(&before, after.backups[i].number)->parts))
			return "a part of a kept backup is forgotten";
	return after.n_debris ? "debris is left" : NULL;
}

static const char *random_history(void)
{
	static const int64_t pauses[] = { 1, 5, 24, 24, 24, 170, 2000 };
	static const char kinds[] = "++++!!-?.";
	const char *found = NULL;
	struct keep keep = { 0 };
	int64_t hour = 0;

	for (size_t rules = 1 + below(3); rules; rules--)
		keep.counts[below(ARRAY_SIZE(keep.counts))] = 1 + (int64_t)below(4);
	repository_reset();
	for (int run = 0; !found && run < RUNS; run++) {
		char outcomes[5] = "";

		for (size_t i = 0; i < 3; i++)
			outcomes[i] = kinds[below(strlen(kinds))];
		outcomes[3] = below(6) ? '\0' : '#';
		hour += pauses[below(ARRAY_SIZE(pauses))];
		add_run(hour, outcomes);
		if (!outcomes[3])
			found = violation(&keep, outcomes);
	}
	return found;
}

static void test_histories(unsigned first_seed)
{
	const char *found = NULL;
	unsigned seed = first_seed;

	for (; !found && seed < first_seed + HISTORIES; seed++) {
		memcpy(random_state, (unsigned short[]){ 0, seed & 0xffff, seed >> 16 },
		       sizeof(random_state));
		found = random_history();
	}
	if (!is(found, NULL, "random histories keep what they must"))
		printf("#   seed %u\n", seed - 1);
}

int main(int argc, char **argv)
{
	test_listing();
	test_find();
	test_passed_over();
	test_volumes();
	test_tags();
	test_newest_rules();
	test_answers();
	test_rules();
	test_decisions();
	test_strangers();
	test_histories(argc > 1 ? (unsigned)strtoul(argv[1], NULL, 10) : 1);
	json_decref(snapshots);
	return tap_done();
}
