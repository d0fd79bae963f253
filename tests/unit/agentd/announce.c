/* Tests that a container starts only when the resolver and all packet filters know its address, how
 * long it waits for them, and that agentd confirms only what its own tables contain. */
#include "tests/lib/fake-filter.h"
#include "tests/lib/surroundings.h"

#define M2_DB "10.101.2.2"
#define M3_VAULT "10.101.3.2"

static struct deploy_of d1;

static void put_facts(const char *machine, const char *ns, const char *address)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_INSTANCES, machine, ns);
	_cleanup_free_ char *text =
		xasprintf("{\"machine\":\"%s\",\"namespace\":\"%s\",\"instances\":[{\"id\":\"x\","
			  "\"namespace\":\"%s\",\"service\":\"db\",\"state\":\"ready\","
			  "\"address\":\"%s\"}]}",
			  machine, ns, ns, address);

	fake_entry(agentd->projection, subject, 1, text);
}

static void settle_at(int64_t facts)
{
	const struct watermark applied = { 1, 9, facts };

	agentd->projection->ops->settled(&applied, agentd->projection->userdata);
	settle();
}

/* m2 has a container of namespace shop, m3 one of another namespace, and m4 was removed. */
static void load_cluster(void)
{
	for (int i = 1; i <= 4; i++) {
		_cleanup_free_ char *subject = xasprintf("ployz.v1.intent.member.m%d", i);
		_cleanup_free_ char *text = xasprintf("{\"id\":\"m%d\",\"life_cycle\":\"%s\","
						      "\"subnet\":\"10.101.%d.0/24\"}",
						      i, i == 4 ? "removed" : "active", i);

		fake_entry(agentd->projection, subject, 1, text);
	}
	put_facts("m2", "shop", M2_DB);
	put_facts("m3", "bank", M3_VAULT);
	settle_at(2);
	pass(SECOND);
}

static void begin(void)
{
	world_with_deploy(&d1);
	store.daemons_wait = true;
	load_cluster();
}

static struct bus_request *request_to(const char *daemon)
{
	struct bus_request *request = store.requests;

	while (request && !streq(request->stream, daemon))
		request = request->next;
	return request;
}

/* Answers the daemon's oldest request, if it has one. FAILURE_NONE confirms it. */
static void reply_from(const char *daemon, enum failure_code code)
{
	const struct failure failure = { .code = (int)code, .message = (char *)"no answer" };
	struct bus_request *request = request_to(daemon), copy;
	struct applied applied = { .held = NULL };

	if (!request)
		return;
	copy = *request;
	bus_request_cancel(request);
	copy.answered(code ? &failure : NULL, code ? NULL : &applied, copy.userdata);
	settle();
}

static const char *const daemons[] = { "m1 dnsd", "m1 agentd", "m2 agentd", "m3 agentd" };

static void confirm_except(const char *silent)
{
	for (size_t i = 0; i < ARRAY_SIZE(daemons); i++)
		if (!streq(daemons[i], silent))
			reply_from(daemons[i], FAILURE_NONE);
}

static void order_instance(void)
{
	ask_start(&d1, "web", 0, RUNNING);
}

static void order_command(void)
{
	ask(SUBJECT_AGENT_RUN,
	    "{%s,'service':{'name':'web','image':'x',"
	    "'pre_deploy':{'command':['x'],'timeout':'2s'}}}",
	    command(&d1));
}

static void waits_for_each(void (*order)(void))
{
	for (size_t i = 0; i < ARRAY_SIZE(daemons); i++) {
		_cleanup_free_ char *wanted = NULL;
		const struct bus_request *request;

		begin();
		order();
		pass(3 * SECOND);
		has_part(store_last(STREAM_FACTS, "ployz.v1.facts.m1.shop")->data, "10.101.1.2",
			 "the store has the address before the start");
		request = request_to(daemons[i]);
		has_part(request ? request->data : NULL, "\"generation\":1", daemons[i]);
		wanted = xasprintf("\"intent\":%llu,\"facts\":", (unsigned long long)d1.opened);
		has_part(request ? request->data : NULL, wanted, "  is asked for the open deploy");
		ok(!request_to("m4 agentd"), "  a removed machine is not asked");
		confirm_except(daemons[i]);
		is_asked("/start", 0, "  the start waits for it");
		reply_from(daemons[i], FAILURE_NONE);
		is_asked("/start", 1, "  and follows its answer");
		is_asked("/stop", 0, "  the wait does not count as a timeout");
		lacks_part(tables.text, "guarded", "  no machine needs a check at the source");
		world_end();
	}
}

static void waits_for_store(void)
{
	begin();
	order_instance();
	store.away = true;
	pass(5 * SECOND);
	ok(!request_to("m2 agentd"), "no daemon is asked before the store has the address");
	is_asked("/start", 0, "  and nothing starts");
	store.away = false;
	pass(2 * SECOND);
	confirm_except(NULL);
	is_asked("/start", 1, "the start follows when the store is back");
	world_end();
}

static void shared_round(void)
{
	begin();
	for (int slot = 0; slot < 3; slot++)
		ask_start(&d1, "web", slot, RUNNING);
	pass(SECOND);
	ask_ref(SUBJECT_AGENT_REMOVE, &d1, "shop.web.2.d1");
	ask_start(&d1, "web", 3, RUNNING);
	pass(SECOND);
	confirm_except(NULL);
	is_asked("/start", 2, "the addresses in one entry need one answer from each daemon");
	confirm_except(NULL);
	is_asked("/start", 3, "  and a later address needs another");
	ok(!request_to("m2 agentd"), "  no request is left");
	world_end();
}

static void limits(void)
{
	static const struct {
		const char *daemon;
		enum failure_code code;
		uint64_t usec;
		const char *guarded;
	} rows[] = {
		{ "m1 dnsd", FAILURE_UNREACHABLE, 0, NULL },
		{ "m1 dnsd", FAILURE_TIMEOUT, ANNOUNCE_SLOW_USEC, NULL },
		{ "m1 agentd", FAILURE_TIMEOUT, ANNOUNCE_SLOW_USEC, NULL },
		{ "m2 agentd", FAILURE_TIMEOUT, ANNOUNCE_SLOW_USEC, "{ " M2_DB " }" },
		{ "m2 agentd", FAILURE_UNREACHABLE, ANNOUNCE_ABSENT_USEC, "{ " M2_DB " }" },
		{ "m2 agentd", FAILURE_INVALID, ANNOUNCE_ABSENT_USEC, "{ " M2_DB " }" },
		{ "m3 agentd", FAILURE_TIMEOUT, 0, "{ " M3_VAULT " }" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		uint64_t waited = 0;

		begin();
		order_instance();
		pass(FACTS_GATHER_USEC);
		confirm_except(rows[i].daemon);
		for (; waited < 20 * SECOND; waited += ANNOUNCE_RETRY_USEC) {
			reply_from(rows[i].daemon, rows[i].code);
			if (count(engine.asked.text, "/start"))
				break;
			pass(ANNOUNCE_RETRY_USEC);
		}
		is_int((long long)waited, (long long)rows[i].usec, rows[i].daemon);
		is_logged("cannot confirm the address", rows[i].usec > 0, "  a warning");
		has_part(rows[i].guarded ? strstr(tables.text, "set guarded") : tables.text,
			 rows[i].guarded ? rows[i].guarded : "set to-shop",
			 "  the tables at the start");
		world_end();
	}
}

static void unconfirmed(void)
{
	struct bus_request *earlier;

	begin();
	order_instance();
	pass(SECOND);
	confirm_except("m3 agentd");
	earlier = request_to("m3 agentd");
	free(earlier->stream);
	earlier->stream = xstrdup("earlier");
	ask_start(&d1, "web", 1, RUNNING);
	pass(SECOND);
	reply_from("m3 agentd", FAILURE_TIMEOUT);
	confirm_except(NULL);
	reply_from("earlier", FAILURE_NONE);
	pass(SECOND);
	has_part(tables.text, M3_VAULT, "an answer for an earlier container confirms no later one");
	agentd_restart();
	load_cluster();
	has_part(tables.text, M3_VAULT, "the machine stays unconfirmed after a restart");
	take_lock(&d1);
	ask_start(&d1, "web", 2, RUNNING);
	pass(SECOND);
	confirm_except(NULL);
	lacks_part(tables.text, M3_VAULT, "until it answers for a later container");
	world_end();
}

static void interruptions(void)
{
	begin();
	order_command();
	pass(SECOND);
	ask_unlock(&d1);
	pass(SECOND);
	ok(!engine.containers && !request_to("m2 agentd"),
	   "a waiting command is removed when its deploy ends");
	is_asked("/start", 0, "  and never starts");
	world_end();

	begin();
	order_instance();
	pass(SECOND);
	ask_ref(SUBJECT_AGENT_REMOVE, &d1, WEB);
	pass(SECOND);
	ok(!engine.containers && !request_to("m2 agentd"), "a waiting instance can be removed");
	world_end();

	begin();
	ask_start(&d1, "db", 0, RUNNING);
	order_command();
	pass(SECOND);
	ask_ref(SUBJECT_AGENT_REMOVE, &d1, "shop.db.0.d1");
	pass(SECOND);
	agentd_restart();
	load_cluster();
	take_lock(&d1);
	order_command();
	pass(SECOND);
	is_asked("/start", 0, "a command still waits after a restart of agentd");
	confirm_except(NULL);
	is_asked("/start", 1, "  and then starts");
	lacks_part(tables.text, "10.101.1.2", "  without a second address");
	has_part(tables.text, "10.101.1.3", "  with the address of its container");
	world_end();
}

static void confirmations(void)
{
	begin();
	takes_usec = SECOND / 10;
	put_facts("m2", "shop", "10.101.2.3");
	order_instance();
	pass(0);
	ask(SUBJECT_AGENT_APPLIED, "{'wanted':{'generation':1,'intent':9,'facts':7}}");
	put_facts("m2", "shop", "10.101.2.4");
	settle_at(6);
	ok(!answer.given, "agentd does not confirm an entry that it lacks");
	lacks_part(tables.text, "10.101.2.4", "  and pauses between updates");
	settle_at(7);
	ok(answer.text, "it confirms the entry when it arrives");
	has_part(tables.text, "10.101.2.4 : goto from-shop", "  with the address in the tables");
	takes_usec = 0;
	world_end();
}

int main(void)
{
	config_.isolation = (char *)FILTER_CLOSED;
	config_.temporary_filter = true;
	waits_for_each(order_instance);
	waits_for_each(order_command);
	waits_for_store();
	shared_round();
	limits();
	unconfirmed();
	interruptions();
	confirmations();
	return tap_done();
}
