/* Requests a challenge from every address of a host, as the CA will, so that an order that must
 * fail is never placed. It runs as a process of its own, because name lookups block. */
#include <netdb.h>

#include "certd/certd.h"
#include "lib/base/http.h"

#define ANSWER_USEC (5 * SECOND_USEC)
#define REPEAT_USEC 200000
#define TOKEN_BYTES 16
#define ADDRESSES_MAX 256
#define ANSWER_MAX_BYTES 65536
#define TIMEOUT_MAX_S 60
#define REDIRECTS_MAX 10 /* as at Let's Encrypt */
#define AGREEING_ANSWERS 32
/* From the start of the test. After the store has moved, a gateway can lag by 12 s. */
#define AGREEMENT_USEC (20 * SECOND_USEC)

struct target {
	struct test *test;
	char address[NI_MAXHOST];
	int error, status; /* of the last answer */
	bool reached;
	unsigned redirects;	/* that were followed */
	const char *refusal;	/* why the last one was not, or NULL */
	uint64_t deadline_usec; /* of the request with all its redirects */
};
struct test {
	const char *host, *port;
	char *token, *expected;
	sd_event *loop;
	struct http *http;
	struct target *targets;
	size_t n_targets, pending;
};

static void test_clear(struct test *test)
{
	http_free(test->http);
	sd_event_unref(test->loop);
	free(test->token);
	free(test->expected);
	free(test->targets);
}

static int resolve(struct test *test)
{
	const struct addrinfo hints = { .ai_socktype = SOCK_STREAM };
	struct addrinfo *list = NULL;
	const int r = getaddrinfo(test->host, NULL, &hints, &list);

	for (struct addrinfo *at = r ? NULL : list; at && test->n_targets < ADDRESSES_MAX;
	     at = at->ai_next) {
		struct target *target = array_add(test->targets, test->n_targets);

		target->test = test;
		getnameinfo(at->ai_addr, at->ai_addrlen, target->address, sizeof(target->address),
			    NULL, 0, NI_NUMERICHOST);
	}
	if (!r)
		freeaddrinfo(list);
	return r;
}

char *probe_redirect(const char *location, const char *host, const char *port)
{
	const char *scheme =
		strncasecmp(location, "https:", strlen("https:")) == 0 ? "https" : "http";
	_cleanup_free_ char *origin = xasprintf("%s://%s", scheme, host), *named = NULL;
	const char *rest = NULL;

	if (strncasecmp(location, origin, strlen(origin)) != 0)
		return NULL;
	rest = location + strlen(origin);
	named = xstrndup(rest, strcspn(rest, "/?#"));
	if (!*named || streq(named, ":80") || streq(named, ":443") ||
	    (*named == ':' && streq(named + 1, port)))
		return xasprintf("%s%s", origin, rest);
	return NULL;
}

static void request(struct target *target, const char *url);

static void follow(struct target *target, const char *location)
{
	_cleanup_free_ char *url = probe_redirect(location, target->test->host, target->test->port);

	if (!url) {
		target->refusal = "to another host or port";
	} else if (target->redirects == REDIRECTS_MAX) {
		target->refusal = "too often";
	} else {
		target->redirects++;
		request(target, url);
	}
}

static void on_answer(const struct http_answer *answer, void *userdata)
{
	struct target *target = userdata;

	target->error = answer->error;
	target->status = answer->status;
	target->reached = answer->status == 200 && streq(answer->body, target->test->expected);
	target->test->pending--;
	if (answer->location)
		follow(target, answer->location);
}

/* Like Let's Encrypt, this accepts any certificate. The name is not resolved again, so a redirect
 * cannot lead to another address. */
static void request(struct target *target, const char *url)
{
	struct test *test = target->test;
	const uint64_t now_usec = boot_now_usec();
	_cleanup_free_ char *host = xasprintf("Host: %s", test->host);
	const struct http_options options = {
		.url = url,
		.address = target->address,
		.unverified = true,
		.headers = (const char *const[]){ host, "User-Agent: Ployz", NULL },
		.timeout_usec =
			target->deadline_usec > now_usec ? target->deadline_usec - now_usec : 1,
		.max = ANSWER_MAX_BYTES,
		.fresh = true,
		.done = on_answer,
		.userdata = target,
	};

	target->error = http_start(test->http, &options, NULL);
	test->pending += target->error == 0;
}

static void ask(struct target *target)
{
	const struct test *test = target->test;
	_cleanup_free_ char *url = xasprintf("http://%s:%s" ROUTE_CHALLENGE_PATH "/%s", test->host,
					     test->port, test->token);

	target->redirects = 0;
	target->refusal = NULL;
	target->deadline_usec = boot_now_usec() + ANSWER_USEC;
	request(target, url);
}

static bool has_answered(const struct target *target)
{
	return target->status || target->redirects;
}

static bool is_wrong(const struct target *target)
{
	return has_answered(target) && !target->reached;
}

static int await_answers(const struct test *test)
{
	int r = 0;

	while (r >= 0 && test->pending)
		r = sd_event_run(test->loop, UINT64_MAX);
	return r;
}

/* A gateway may not have the route or the account yet, so a wrong answer is requested again. */
static int ask_all(struct test *test, uint64_t until_usec)
{
	int r = sd_event_new(&test->loop);
	bool wrong = true;

	if (r >= 0)
		r = http_new(test->loop, &test->http);
	for (bool first = true; r >= 0 && wrong && (first || boot_now_usec() < until_usec);
	     first = false) {
		if (!first)
			usleep(REPEAT_USEC);
		for (size_t i = 0; i < test->n_targets; i++)
			if (first || is_wrong(&test->targets[i]))
				ask(&test->targets[i]);
		r = await_answers(test);
		wrong = false;
		for (size_t i = 0; i < test->n_targets; i++)
			wrong |= is_wrong(&test->targets[i]);
	}
	return r;
}

/* An address may be that of a balancer, where one right answer shows only that one gateway is
 * ready. This delays the order, but does not prevent it: a proxy may limit repeated requests. */
static int await_agreement(struct test *test, uint64_t until_usec)
{
	unsigned agreeing = 0;
	int r = 0;

	while (r >= 0 && agreeing < AGREEING_ANSWERS && boot_now_usec() < until_usec) {
		for (size_t i = 0; i < test->n_targets; i++)
			if (has_answered(&test->targets[i]))
				ask(&test->targets[i]);
		r = await_answers(test);
		agreeing++;
		for (size_t i = 0; i < test->n_targets; i++)
			if (is_wrong(&test->targets[i]))
				agreeing = 0;
		if (!agreeing)
			usleep(REPEAT_USEC);
	}
	return r;
}

/* Let's Encrypt uses IPv4 if it cannot connect over IPv6, so such an address does not count.
 * Neither does it on a machine without IPv6, which cannot test it. */
static bool is_passed_over(const struct test *test, const struct target *target)
{
	if (!strchr(target->address, ':'))
		return false;
	for (size_t i = 0; i < test->n_targets; i++)
		if (test->targets[i].reached && !strchr(test->targets[i].address, ':'))
			return true;
	return target->error == -ENETUNREACH || target->error == -EADDRNOTAVAIL;
}

/* The name may point to a private server, so no text of its answer is printed. */
static void print_reason(const struct target *target)
{
	if (target->refusal)
		printf(", which redirects the challenge %s", target->refusal);
	else if (target->redirects && target->status)
		printf(", which redirects the challenge, and then does not pass it to a gateway of "
		       "this cluster (HTTP status %d)",
		       target->status);
	else if (target->redirects)
		printf(", which redirects the challenge, and then does not answer (%s)",
		       strerror(-target->error));
	else if (target->status)
		printf(", which is not a gateway of this cluster (HTTP status %d)", target->status);
	else
		printf(", which does not answer on port %s (%s)", target->test->port,
		       strerror(-target->error));
}

static enum probe_result judge(const struct test *test)
{
	size_t reached = 0, wrong = 0, silent = 0, shown = 0;

	for (size_t i = 0; i < test->n_targets; i++) {
		const struct target *target = &test->targets[i];

		reached += target->reached;
		wrong += is_wrong(target);
		silent += !has_answered(target) && !is_passed_over(test, target);
	}
	if (reached && !wrong && !silent)
		return PROBE_REACHED;
	for (size_t i = 0; i < test->n_targets && shown < 4; i++) {
		const struct target *target = &test->targets[i];

		if (target->reached)
			continue;
		printf("%s%s", shown++ ? ", and to " : "its name points to ", target->address);
		print_reason(target);
	}
	return reached && !wrong ? PROBE_PARTLY : PROBE_WRONG;
}

int probe_main(char **argv)
{
	_cleanup_(test_clear) struct test test = { .host = argv[0], .port = argv[1] };
	const uint64_t begun_usec = boot_now_usec();
	enum probe_result result = PROBE_WRONG;
	int64_t timeout_s = 0;
	int r = resolve(&test);

	if (r) {
		printf("its name has no address (%s)", gai_strerror(r));
		return PROBE_WRONG;
	}
	int_parse(argv[3], 0, TIMEOUT_MAX_S, &timeout_s);
	test.token = hex_random(TOKEN_BYTES);
	test.expected = xasprintf("%s.%s", test.token, argv[2]);
	r = ask_all(&test, boot_now_usec() + (uint64_t)timeout_s * SECOND_USEC);
	if (r >= 0)
		result = judge(&test);
	if (result != PROBE_WRONG)
		r = await_agreement(&test, begun_usec + AGREEMENT_USEC);
	if (r < 0) {
		printf("its name cannot be tested: %s", strerror(-r));
		return PROBE_WRONG;
	}
	return (int)result;
}
