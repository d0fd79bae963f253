/* locks: times a lease, two bare compare-and-sets and an etcd lock, interleaved.
 *
 *   locks CREDENTIALS KEY ETCD-URL ROUNDS
 *
 * It prints `lease US`, `bare US` and `etcd US` for each round. */
#include <stdio.h>

#include "lib/base/http.h"
#include "lib/store/bucket.h"
#include "lib/store/lease.h"
#include "tests/tool/signin.h"

#define ETCD_USEC 10000000ull

struct locks {
	struct bus *bus;
	bool answered;
	struct lease holder;
	struct lease_watch *watch;
	char *subject, *value; /* of the bare writes */
	uint64_t revision;
	struct http *http;
	const char *url;
	json_t *session, *answer; /* of etcd */
};

static void await(struct locks *l)
{
	while (!l->answered)
		if (sd_event_run(bus_loop(l->bus), UINT64_MAX) < 0)
			errx(1, "interrupted");
	l->answered = false;
}

static void on_changed(void *userdata)
{
	((struct locks *)userdata)->answered = true;
}

static void await_state(struct locks *l, const struct held_lease *held, enum held_state state)
{
	await(l);
	if (held_lease_state(held) != state || failure_is_set(held_lease_failure(held)))
		errx(1, "%s", held_lease_failure(held)->message);
}

static void run_lease(struct locks *l)
{
	static const struct held_lease_ops ops = { .changed = on_changed };
	_cleanup_(held_lease_freep) struct held_lease *held =
		held_lease_new(l->bus, l->watch, &l->holder, &ops, l);

	await_state(l, held, HELD_HELD);
	held_lease_release(held);
	await_state(l, held, HELD_RELEASED);
}

static void on_appended(enum stream_outcome outcome, uint64_t sequence,
			const struct failure *failure, void *userdata)
{
	struct locks *l = userdata;

	if (outcome != STREAM_DONE)
		errx(1, "%s", failure->message);
	l->revision = sequence;
	l->answered = true;
}

static void run_bare(struct locks *l)
{
	for (int i = 0; i < 2; i++) {
		const struct stream_append entry = {
			.subject = l->subject,
			.data = l->value,
			.size = strlen(l->value),
			.expected = l->revision,
		};

		stream_append(l->bus, &entry, on_appended, l, NULL);
		await(l);
	}
}

static void on_etcd(const struct http_answer *answer, void *userdata)
{
	struct locks *l = userdata;

	if (answer->error || answer->status != 200)
		errx(1, "cannot use etcd at %s: %s%s", l->url, answer->text, answer->body);
	json_decref(l->answer);
	l->answer = json_bounded(answer->body, answer->size, 0, NULL);
	l->answered = true;
}

/* Takes ownership of `body`. */
static void ask_etcd(struct locks *l, const char *path, json_t *body)
{
	_cleanup_free_ char *url = xasprintf("%s/v3/%s", l->url, path), *text = json_text(body);
	const struct http_options options = {
		.method = "POST",
		.url = url,
		.body = text,
		.size = strlen(text),
		.timeout_usec = ETCD_USEC,
		.done = on_etcd,
		.userdata = l,
	};

	json_decref(body);
	if (http_start(l->http, &options, NULL) < 0)
		errx(2, "cannot use %s: it is no URL", url);
	await(l);
}

static void run_etcd(struct locks *l)
{
	ask_etcd(l, "lock/lock", json_pack("{s:s, s:O}", "name", "bG9jaw==", "lease", l->session));
	ask_etcd(l, "lock/unlock", json_pack("{s:O}", "key", json_object_get(l->answer, "key")));
}

/* Each kind follows each other kind equally often, because the followers are still writing when an
 * operation has returned. */
static void run_round(struct locks *l, long round)
{
	static const struct {
		const char *name;
		void (*run)(struct locks *l);
	} kinds[] = { { "lease", run_lease }, { "bare", run_bare }, { "etcd", run_etcd } };
	static const size_t orders[2][ARRAY_SIZE(kinds)] = { { 0, 1, 2 }, { 0, 2, 1 } };

	for (size_t i = 0; i < ARRAY_SIZE(kinds); i++) {
		size_t kind = orders[round % 2][i];
		uint64_t began = boot_now_usec();

		kinds[kind].run(l);
		printf("%s %llu\n", kinds[kind].name,
		       (unsigned long long)(boot_now_usec() - began));
	}
}

int main(int argc, char **argv)
{
	static struct locks l;

	if (argc != 5)
		errx(2, "usage: locks CREDENTIALS KEY ETCD-URL ROUNDS");
	l.bus = signin(argv[1]);
	l.watch = lease_watch_new(l.bus, NULL, NULL);
	l.holder = (struct lease){
		.ns = xasprintf("%s-bare", argv[2]),
		.epoch = 1,
		.machine = id_new(),
		.incarnation = id_new(),
		.deploy = id_new(),
		.verb = xstrdup("deploy"),
		.nonce = id_new(),
	};
	l.subject = bucket_subject(BUCKET_LEASES, l.holder.ns);
	l.value = codec_print(&lease_schema, &l.holder);
	free(l.holder.ns);
	l.holder.ns = argv[2];
	l.url = argv[3];
	if (http_new(bus_loop(l.bus), &l.http) < 0)
		errx(1, "cannot create the HTTP client");
	ask_etcd(&l, "lease/grant", json_pack("{s:i}", "TTL", 600));
	l.session = json_incref(json_object_get(l.answer, "ID"));
	for (long round = strtol(argv[4], NULL, 10); round > 0; round--)
		run_round(&l, round);
	return 0;
}
