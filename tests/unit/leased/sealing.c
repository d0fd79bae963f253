/* Tests that leased stores sealed secrets within the quota of their namespace, without reading all
 * of them. */
#include "tests/lib/acting.h"

#define ENTRIES 300
#define POLICY "ployz.v1.intent.policy.shop"
#define SET "{'namespace':'shop','name':'db','version':%d,'sealed':'x'}"

/* Of two namespaces, each entry with 1000 bytes. */
static void secrets_begin(void)
{
	char data[1001];

	memset(data, 'x', 1000);
	data[1000] = '\0';
	for (int i = 0; i < ENTRIES; i++) {
		_cleanup_free_ char *subject =
			xasprintf("ployz.v1.secret.sealed.%s.s%d", i % 2 ? "shop" : "blog", i);

		store_put(secrets, subject, data);
	}
}

static void within_quota(void)
{
	size_t reads;

	secrets_begin();
	reads = store_n_reads;
	ask("secret.set", SET, 1);
	like(answer, "\"ok\"", "a secret beside many others is stored");
	is_int((long long)(store_n_reads - reads), 2,
	       "only its last entry and the policy are read");
	store_put(intent, POLICY, "{\"namespace\":\"shop\",\"secrets\":160000}");
	ask("secret.set", SET, 2);
	like(answer, "\"ok\"", "the entries of another namespace do not count");
	store_put(intent, POLICY, "{\"namespace\":\"shop\",\"secrets\":150000}");
	ask("secret.set", SET, 3);
	like(answer, "the secrets of namespace shop would use 14",
	     "refused: a secret beyond the quota");
	ask("secret.rm", "{'namespace':'shop','name':'db'}");
	like(answer, "\"ok\"", "a removal is not");
}

static void no_answer(void)
{
	secrets_begin();
	fault("STREAM.INFO.PLOYZ_SECRETS", NULL, STORE_GONE, 1);
	ask("secret.set", SET, 1);
	like(answer, "NO_QUORUM", "without the size of the stream nothing is stored");
	is_int((long long)secrets->last, ENTRIES, "nothing at all");
}

/* ployzctl waits for 15 s, and then has the operator look up the outcome. */
static void slow_compaction(void)
{
	secrets_begin();
	store_put(intent, POLICY, "{\"namespace\":\"shop\",\"secrets\":150000}");
	fault("store.reclaim", NULL, STORE_SILENT, 1);
	ask("secret.set", SET, 1);
	pass(15);
	store_put(intent, POLICY, "{\"namespace\":\"shop\"}");
	pass(60);
	is_int((long long)secrets->last, ENTRIES, "nothing is stored after ployzctl has given up");
	like(answer, "was not compacted in time", "the answer says why");
}

int main(void)
{
	blocks_begin();
	in_world("within the quota", within_quota);
	in_world("no answer", no_answer);
	in_world("a slow compaction", slow_compaction);
	return tap_done();
}
