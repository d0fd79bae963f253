/* Tests the links that `ployzctl doctor` names, and the stores that its step chooses. */
#include "lib/model/cluster/quorum.h"
#include "ployzctl/client/diagnosis/diagnosis.h"
#include "tests/tap.h"

#define MACHINES_MAX 8
#define REPAIR "let these machines reach each other's mesh port"
#define RESTORE "to restore the requests between all machines, "
#define APART ", so the machines on these stores cannot ask each other"

/* Each word of `mesh` is a machine: its letter, in upper case if it runs a store; `:` if it answers
 * or `!` if not; and the machines whose echoes it misses. The first one is the local machine. */
static const struct {
	const char *name, *mesh;
	int silent_s;
	const char *what, *next; /* a part of the first problem; NULL: there is none */
} rows[] = {
	{ "a whole mesh", "A: B: C:", 60, NULL, NULL },
	{ "a dead machine is no broken link", "A:c B:c C!", 60, NULL, NULL },
	{ "two machines behind NAT", "A: b:c c:b", 60,
	  "machine b can reach only 1 of 2 other machines: its link to machine c is down", REPAIR },
	{ "one end has a store", "A:d B: C: d:a", 60, "its link to machine d is down", REPAIR },
	{ "a meshd that has just started", "A: b:c c:", 1, NULL, NULL },
	{ "two stores, seen from the third", "A: B! C:b", 60, "its link to machine b is down" APART,
	  RESTORE "run `ployzctl quorum set 1 --with a`" },
	{ "seen from one end", "B:c A! C!", 60,
	  "its link to machine c is down, unless that machine is off" APART,
	  "if it is not off: " RESTORE "on machine a, run `ployzctl quorum set 1 --with a`" },
	{ "the buses may still be leaving a dead store", "B:c A! C!", 10, NULL, NULL },
	{ "a spare machine takes one store", "A: B:c C:b d:", 60, APART,
	  RESTORE "run `ployzctl quorum replace c --with a --with d`" },
	{ "not one that misses a remaining store", "A: B:cd C:b d:b e:", 60, APART,
	  RESTORE "run `ployzctl quorum replace c --with a --with e`" },
	{ "five stores become three", "A: B:c C:b D: E:", 60, APART,
	  RESTORE "run `ployzctl quorum set 3 --with a --with d --with e`" },
	{ "no machine reaches all others", "B:cd C:b A:d d:ab", 60, APART, REPAIR },
};

struct cluster {
	char ids[MACHINES_MAX][2];
	struct member members[MACHINES_MAX], *pointers[MACHINES_MAX];
	struct observed observed[2 * MACHINES_MAX];
	struct seat seats[MACHINES_MAX];
	struct quorum quorum;
};

static json_t *meshd_status(const struct cluster *cluster, const char *missed, size_t count,
			    int silent_s)
{
	json_t *unreachable = json_object();

	for (const char *peer = missed; *peer; peer++)
		json_object_set_new(unreachable, (char[]){ *peer, '\0' },
				    json_integer((json_int_t)silent_s * 1000000));
	return json_pack("{s:o, s:{s:I, s:I, s:o}}", "quorum",
			 codec_encode(&quorum_schema, &cluster->quorum), "mesh", "machines",
			 (json_int_t)count - 1, "reachable",
			 (json_int_t)(count - 1 - strlen(missed)), "unreachable", unreachable);
}

static void add_members(struct cluster *cluster, char *const *words)
{
	cluster->quorum.seats = cluster->seats;
	for (size_t i = 0; words[i]; i++) {
		char *id = cluster->ids[i];

		id[0] = (char)(words[i][0] | ('a' - 'A'));
		cluster->members[i] = (struct member){ .id = id, .life_cycle = MACHINE_ACTIVE };
		cluster->pointers[i] = &cluster->members[i];
		if (id[0] != words[i][0])
			cluster->seats[cluster->quorum.n_seats++] = (struct seat){
				.machine = id,
				.id = id,
				.public_key = xasprintf("%c%042d=", id[0], 0),
			};
	}
}

static void find_problems(const char *mesh, int silent_s, struct problem_list *problems)
{
	_cleanup_(strv_freep) char **words = strv_split(mesh, " ");
	const size_t count = strv_count(words);
	struct cluster cluster = { .quorum = { .cluster = (char *)"c" } };
	const struct snapshot snapshot = { .members = cluster.pointers, .n_members = count };
	struct ployzctl ctl = { .local = cluster.ids[0] };
	struct status status = { .ctl = &ctl,
				 .snapshot = &snapshot,
				 .observed = cluster.observed,
				 .n_observed = 2 * count };

	add_members(&cluster, words);
	for (size_t i = 0; i < count; i++) {
		cluster.observed[i] =
			(struct observed){ .machine = cluster.ids[i], .daemon = (char *)"meshd" };
		cluster.observed[count + i] =
			(struct observed){ .machine = cluster.ids[i], .daemon = (char *)"agentd" };
		if (words[i][1] == ':')
			cluster.observed[i].answer =
				meshd_status(&cluster, words[i] + 2, count, silent_s);
	}
	status_take_witnesses(&status);
	status_link_problems(&status, problems);
	witnesses_clear(&status.witnesses);
	for (size_t i = 0; i < count; i++) {
		json_decref(cluster.observed[i].answer);
		free(cluster.seats[i].public_key);
	}
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(problem_list_clear) struct problem_list problems = { NULL, 0 };

		find_problems(rows[i].mesh, rows[i].silent_s, &problems);
		is_int(problems.n_problems > 0, rows[i].what != NULL, rows[i].name);
		if (!rows[i].what || !problems.n_problems)
			continue;
		ok(strstr(problems.problems[0].what, rows[i].what) != NULL, "the link is named");
		ok(str_starts(problems.problems[0].next, rows[i].next), "with its step");
	}
	return tap_done();
}
