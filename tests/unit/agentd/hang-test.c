/* Tests which ports of an instance get a request in a hang test, and when the instance counts as
 * hanging. The kernel's counter and the probes are fakes, so nothing is sent. */
#include "lib/base/nftables.h"
#include "tests/lib/parsed.h"
#include "tests/lib/surroundings.h"
#include "tests/lib/words.h"

#define CONTAINER "/containers/c1/"
#define PERIOD_USEC (10 * SECOND)
#define PERIODS_MAX 40
#define PORTS "'ports':{'admin':{'port':80},'app':{'port':7000},'dns':{'port':53,'protocol':'udp'}}"
#define ROUTED PORTS ",'routes':[{'http':{'port':'app','hosts':['shop.test']}}]"

/* The inputs are what the instance does, and the fields of its service. The result has the ports
 * that are probed in the first period, and the time after which the instance counts as hanging. */
static const struct row rows[] = {
	{ "only a port with an HTTP route gets a request",
	  { "answers", ROUTED },
	  "80 GET:7000 works" },
	{ "the usual port of a web server is not enough", { "answers", PORTS }, "80 7000 works" },
	{ "a service without a TCP port is not tested",
	  { "", "'ports':{'dns':{'port':53,'protocol':'udp'}}" },
	  "untested" },
	{ "a stopped process hangs after one period", { "stopped", PORTS }, "80 7000 hangs=10" },
	{ "a waiting one after a minute", { "", PORTS }, "80 7000 hangs=60" },
	{ "a busy one after five minutes", { "busy", PORTS }, "80 7000 hangs=300" },
	{ "a stalled engine proves no hang", { "stopped stalled", PORTS }, "80 7000 works" },
};

static struct {
	const struct words *options;
	struct strbuf *result;
	int period;
	bool has_ended;
} fake;

/* --- the fakes */

int nft_run_cmd_from_buffer(_unused_ struct nft_ctx *context, _unused_ const char *commands)
{
	return 0;
}

const char *nft_ctx_get_output_buffer(_unused_ struct nft_ctx *context)
{
	return word(fake.options, "answers") ? "packets 10 bytes 900" : "packets 0 bytes 0";
}

struct nft_ctx *nftables_new(void)
{
	return NULL;
}

void nft_ctx_free(_unused_ struct nft_ctx *context)
{
}

struct port_probe *port_probe_new(_unused_ struct agentd *owner, _unused_ uint64_t timeout_usec,
				  _unused_ loop_fn fn, _unused_ void *userdata)
{
	return NULL;
}

void port_probe_add(_unused_ struct port_probe *probe, _unused_ const char *address,
		    struct port_check *check)
{
	if (!fake.period)
		put_number(fake.result, check->host ? "GET:" : "", check->port);
}

static void on_ended(uint64_t silent_usec, _unused_ void *userdata)
{
	fake.has_ended = true;
	if (silent_usec)
		put_number(fake.result, "hangs=", (int64_t)(silent_usec / SECOND));
	else
		put(fake.result, "works");
}

static void answer_period(void)
{
	const long long cpu_nsec = word(fake.options, "busy") ? fake.period * 5000000000LL : 0;
	_cleanup_free_ char *stats =
		xasprintf("{'cpu_stats':{'cpu_usage':{'total_usage':%lld}}}", cpu_nsec);

	answer_held("/stats", fake.period && word(fake.options, "stalled") ? -ETIMEDOUT : 200,
		    stats);
	if (pending("/top"))
		answer_held("/top", 200,
			    word(fake.options, "stopped") ? "{'Processes':[['T','1'],['S','2']]}"
							  : "{'Processes':[['S','1']]}");
}

static void decide(const struct words *options, const char *const *input, struct strbuf *result)
{
	_cleanup_(manifest_freep) struct manifest *manifest =
		parsed(&manifest_schema, "{'namespace':'shop','services':{'web':{'image':'x',%s}}}",
		       input[1]);
	const struct ready ready = { .timeout = PERIOD_USEC };
	const struct hang_test_options tested = { .container = "c1",
						  .address = "10.101.1.2",
						  .service = manifest->services,
						  .ready = &ready,
						  .fn = on_ended };
	struct hang_test *test = NULL;

	fake = (__typeof__(fake)){ .options = options, .result = result };
	test = hang_test_new(agentd, &tested);
	put(result, test ? NULL : "untested");
	for (; test && !fake.has_ended && fake.period < PERIODS_MAX; fake.period++) {
		answer_period();
		pass(PERIOD_USEC);
	}
	hang_test_free(test);
}

int main(void)
{
	world_begin();
	engine.hold = CONTAINER;
	ROWS_CHECK(rows, decide);
	world_end();
	return tap_done();
}
