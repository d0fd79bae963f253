/* Tests that a replacement gets the address and the host name that its request names, and that two
 * containers never run with one address. */
#include "tests/lib/surroundings.h"

static struct deploy_of d1, d2;
static char address[INET_ADDRSTRLEN]; /* of WEB */

#define NEXT "shop.web.0.d2"
#define NAMES_WEB "web/0/" WEB "/d1"
#define SERVICE "'restart':'always'," RUNNING
#define TAKES(old) "'address_of':'" old "',"

static void start(int slot, const char *more)
{
	ask(SUBJECT_AGENT_START,
	    "{%s,'instance':'shop.web.%d.d2','slot':%d,%s'service':{'name':'web','image':'x'"
	    "," SERVICE "}}",
	    command(&d2), slot, slot, more);
	pass(3 * SECOND);
}

static void begin(void)
{
	world_with_deploy(&d1);
	ask_start(&d1, "web", 0, SERVICE);
	pass(3 * SECOND);
	snprintf(address, sizeof(address), "%s", engine_find(WEB)->address);
	write_head(&d1, false, "d1", NAMES_WEB);
	ask_unlock(&d1);
	d2 = (struct deploy_of){ "d2", 6, 0 };
	open_deploy(&d2, "d1", NAMES_WEB);
	take_lock(&d2);
}

static void are(const char *expected, const char *name)
{
	_cleanup_free_ char *got = xasprintf("%s %s", engine_state(WEB), engine_state(NEXT));

	is(got, expected, name);
}

static void handover(void)
{
	_cleanup_free_ char *body = NULL, *published_address = NULL, *hostname = NULL;

	begin();
	engine.hold = "/stop";
	ask_ref(SUBJECT_AGENT_STOP, &d2, WEB);
	start(0, TAKES(WEB) "'hostname':'0123456789ab',");
	are("running created", "the replacement waits for the stop");
	engine.hold = "/update";
	pass(SECOND);
	are("exited created", "  and until the engine cannot start the old container");
	engine.hold = NULL;
	pass(3 * SECOND);
	are("exited running", "then it starts");
	is(engine_find(NEXT)->address, address, "  with the old address");
	published_address = published_field("shop", NEXT, "address");
	has_part(published_address, address, "  which the facts have");
	body = json_text(engine_find(NEXT)->body);
	has_part(body, "\"Hostname\":\"0123456789ab\"", "  and with the host name");

	ask_ref(SUBJECT_AGENT_RESUME, &d2, WEB);
	pass(3 * SECOND);
	are("exited running", "a resumed instance waits for its address");
	agentd_restart();
	pass(3 * SECOND);
	are("exited running", "  also after a restart");
	hostname = published_field("shop", NEXT, "hostname");
	has_part(hostname, "0123456789ab", "  which keeps the host name in the facts");
	ask_ref(SUBJECT_AGENT_REMOVE, &d2, NEXT);
	pass(5 * SECOND);
	are("running none", "it starts when the candidate is gone");
	is(engine_find(WEB)->address, address, "  with its address");
	world_end();
}

static void other_requests(void)
{
	begin();
	start(1, TAKES(WEB));
	is_answer("REFUSED", "the address of another slot is refused");
	is(engine_state("shop.web.1.d2"), "none", "  and nothing is created");
	start(0, TAKES("shop.web.0.d0"));
	is_answer("REFUSED", "so is that of an instance that has disappeared");
	start(0, "");
	are("running running", "a replacement without the request overlaps");
	ok(!streq(engine_find(NEXT)->address, address), "  on another address");
	world_end();
}

int main(void)
{
	handover();
	other_requests();
	return tap_done();
}
