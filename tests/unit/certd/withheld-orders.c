/* Tests that certd orders and stores no certificate after one of its checks has refused. The lease,
 * the store, the test of the name and lego are fakes, which answer after one second. */
#include "certd/certd.h"

#include "tests/tap.h"
#include "tests/unit/fuzz/fake/log.h"
#include "tests/unit/fuzz/fake/loop.h"

#define HOST "shop.test"

enum fault {
	NO_FAULT,
	NO_LEGO,
	LEASE_TAKEN,
	CLOCK_UNKNOWN,
	CLOCK_AHEAD,
	VIEW_STALE,
	OBTAINED_ELSEWHERE,
	UNREACHED,
	PARTLY_REACHED,
	LOST_IN_TEST,
	ANNOUNCEMENT_REFUSED,
	LOST_IN_ORDER,
	LOST_AFTER_ORDER,
	OTHER_HOST,
	EXPIRED,
};

static struct world {
	enum fault fault;
	struct certd certd;
	struct bundle ca;
	struct secure_host host;
	char **effects; /* each kind once, in their order */
	uint64_t sequence;
	bool preparing;
	/* The lease. */
	enum held_state state;
	bool was_taken;
	void (*on_lease)(void *userdata);
	void *holder;
} world;

static void effect(const char *name)
{
	if (!world.preparing)
		strv_push_unique(&world.effects, xstrdup(name));
}

/* --- pending answers */

struct later {
	struct timer *timer;
	union {
		cas_fn on_written;
		stream_entry_fn on_entry;
		subprocess_fn on_tested;
		lego_fn on_ordered;
	};
	void *userdata;
	char *subject, *text;
};

static void *later_new(struct later model, loop_fn answer)
{
	struct later *later = xmalloc(sizeof(*later));

	*later = model;
	later->timer = timer_new(nullptr, answer, later);
	timer_arm(later->timer, SECOND_USEC);
	return later;
}

static void later_free(void *p)
{
	struct later *later = p;

	if (!later)
		return;
	timer_free(later->timer);
	free(later->subject);
	free(later->text);
	free(later);
}

/* --- the lease; it can be taken once */

static void set_lease(enum held_state state)
{
	world.state = state;
	world.on_lease(world.holder);
}

static void answer_lease(void *)
{
	const bool refused = world.fault == LEASE_TAKEN || world.was_taken;

	world.was_taken = true;
	if (world.state == HELD_RELEASING)
		set_lease(HELD_RELEASED);
	else
		set_lease(refused ? HELD_REFUSED : HELD_HELD);
}

struct held_lease *held_lease_new(struct bus *, struct lease_watch *, const struct lease *,
				  const struct held_lease_ops *ops, void *userdata)
{
	world.state = HELD_TAKING;
	world.on_lease = ops->changed;
	world.holder = userdata;
	return later_new((struct later){ 0 }, answer_lease);
}

enum held_state held_lease_state(const struct held_lease *)
{
	return world.state;
}

const struct failure *held_lease_failure(const struct held_lease *)
{
	static const struct failure lost = { .code = FAILURE_LEASE_LOST,
					     .message = (char *)"it is lost" };

	return &lost;
}

void held_lease_release(struct held_lease *held)
{
	world.state = HELD_RELEASING;
	/* Slower than the other answers, so that work without the lease would show. */
	timer_arm(((struct later *)held)->timer, 10 * SECOND_USEC);
}

void held_lease_free(struct held_lease *held)
{
	later_free(held);
}

struct lease_watch *lease_watch_new(struct bus *, lease_changed_fn, void *)
{
	return nullptr;
}

const struct map *lease_watch_all(const struct lease_watch *)
{
	static const struct map none;

	return &none;
}

/* --- the store */

static const struct failure refusal = { .code = FAILURE_NO_QUORUM, .message = (char *)"no" };

static void answer_clock(void *userdata)
{
	const struct later later = *(struct later *)userdata;
	const uint64_t ahead_usec = world.fault == CLOCK_AHEAD ? 2 * HOUR_S * SECOND_USEC : 0;

	later_free(userdata);
	if (world.fault == CLOCK_UNKNOWN)
		later.on_entry(&refusal, nullptr, later.userdata);
	else
		later.on_entry(nullptr,
			       &(struct stream_entry){ .time_usec = time_now_usec() - ahead_usec },
			       later.userdata);
}

void bucket_get(struct bus *, const char *, const char *, uint64_t, stream_entry_fn fn,
		void *userdata, struct bus_request **ret)
{
	*ret = later_new((struct later){ .on_entry = fn, .userdata = userdata }, answer_clock);
}

void bus_request_cancel(struct bus_request *request)
{
	later_free(request);
}

static bool has_certificate(void)
{
	const struct stored *own = vault_get(&world.certd.vault, ENTRY_HOST, HOST);

	return own && own->entry->certificate.serial;
}

static void answer_write(void *userdata)
{
	const struct later *later = userdata;

	if (world.fault == ANNOUNCEMENT_REFUSED && !world.preparing) {
		later->on_written(CAS_REFUSED, 0, &refusal, later->userdata);
		return;
	}
	vault_take(&world.certd.vault, later->subject, ++world.sequence, later->text,
		   strlen(later->text));
	if (has_certificate())
		effect("store");
	later->on_written(CAS_DONE, world.sequence, nullptr, later->userdata);
}

struct cas *cas_append(struct bus *, const struct cas_options *options, cas_fn fn,
		       void (*)(const char *, void *), void *userdata)
{
	return later_new((struct later){ .on_written = fn,
					 .userdata = userdata,
					 .subject = xstrdup(options->key),
					 .text = xstrdup(options->text) },
			 answer_write);
}

void cas_free(struct cas *cas)
{
	later_free(cas);
}

/* Puts the certificate that another machine has obtained into the view. */
static void obtain_elsewhere(void)
{
	struct vault *vault = &world.certd.vault;
	_cleanup_(secret_text_freep) char *pem = x509_issue(&world.ca, HOST, now_s());
	_cleanup_(tls_entry_freep) struct tls_entry *entry = vault_edit(vault, ENTRY_HOST, HOST);
	_cleanup_(bundle_clear) struct bundle bundle = { .leaf = nullptr };
	_cleanup_free_ char *subject = vault_subject(entry->name), *text = nullptr;

	HOLDS(bundle_read(pem, strlen(pem), &bundle, nullptr) == 0 &&
	      keys_fill(vault, entry, &bundle, vault->acme->directory));
	text = codec_print(&tls_entry_schema, entry);
	vault_take(vault, subject, ++world.sequence, text, strlen(text));
}

/* These two faults leave the view as it was before the lease, until it is checked. */
uint64_t projection_checked(const struct projection *)
{
	if (world.fault == VIEW_STALE || (world.fault == OBTAINED_ELSEWHERE && !has_certificate()))
		return world.preparing ? boot_now_usec() : FAKE_BOOT_USEC;
	return boot_now_usec();
}

void projection_check(struct projection *)
{
	if (world.fault != OBTAINED_ELSEWHERE)
		return;
	obtain_elsewhere();
	deferred_schedule(world.certd.advance);
}

bool projection_is_live(const struct projection *)
{
	return true;
}

const char *projection_stale_reason(const struct projection *)
{
	return nullptr;
}

/* --- the test of the name, and lego */

static void answer_test(void *userdata)
{
	const struct later *later = userdata;
	const int failed = world.fault == UNREACHED ? PROBE_WRONG : PROBE_PARTLY;

	if (world.fault == LOST_IN_TEST && world.state == HELD_HELD) {
		timer_arm(later->timer, SECOND_USEC);
		set_lease(HELD_LOST);
		return;
	}
	later->on_tested(world.fault == UNREACHED || world.fault == PARTLY_REACHED ? failed
										   : PROBE_REACHED,
			 "", later->userdata);
}

struct subprocess *subprocess_start(sd_event *, char *const *, char *const *, uint64_t,
				    subprocess_fn fn, void *userdata)
{
	return later_new((struct later){ .on_tested = fn, .userdata = userdata }, answer_test);
}

void subprocess_free(struct subprocess *process)
{
	later_free(process);
}

void lego_program_find(struct lego_program *program, const struct certd_config *)
{
	if (!program->path && world.fault != NO_LEGO)
		program->path = xstrdup("lego");
}

static void answer_order(void *userdata)
{
	const struct later *later = userdata;
	_cleanup_(secret_text_freep) char *pem =
		x509_issue(&world.ca, world.fault == OTHER_HOST ? "blog.test" : HOST,
			   now_s() - (world.fault == EXPIRED ? 1000 * DAY_S : 0));

	if (world.fault == LOST_IN_ORDER && world.state == HELD_HELD) {
		timer_arm(later->timer, SECOND_USEC);
		set_lease(HELD_LOST);
		return;
	}
	later->on_ordered(pem, nullptr, 0, later->userdata);
	if (world.fault == LOST_AFTER_ORDER)
		set_lease(HELD_LOST);
}

struct lego *lego_order(sd_event *, const struct certd_config *, const struct acme *, const char *,
			lego_fn fn, void *userdata)
{
	effect("order");
	return later_new((struct later){ .on_ordered = fn, .userdata = userdata }, answer_order);
}

void lego_free(struct lego *lego)
{
	later_free(lego);
}

/* --- the cases */

static void run_for(uint64_t usec)
{
	const uint64_t until = fake_now + usec;

	for (fake_turn(); fake_earliest() && fake_earliest()->at <= until; fake_turn())
		fake_tick();
}

static void take(struct keyring *keyring, const char *subject, const char *text)
{
	keyring_take(keyring, &(struct stream_entry){
				      .subject = subject, .data = text, .size = strlen(text) });
}

static void rest(struct task *)
{
}

/* Gives the cluster a gateway key and an ACME account. */
static void add_keys(struct certd *certd)
{
	_cleanup_(acme_wipep) struct acme *acme = codec_new(&acme_schema);
	_cleanup_free_ char *public_key = secret_public_key(certd->private_key);
	_cleanup_free_ char *facts =
		xasprintf("{\"machine\":\"m1\",\"agentd_key\":\"%s\"}", public_key);
	struct task *task = task_new(certd, nullptr, rest);

	take(&task->keyring, SUBJECT_PREFIX "intent.member.m1",
	     "{\"id\":\"m1\",\"life_cycle\":\"active\"}");
	take(&task->keyring, SUBJECT_PREFIX "facts.m1", facts);
	task->has_keyring = true;
	keys_ensure_gateway(task);
	run_for(SECOND_USEC);
	acme->directory = xstrdup("https://ca.test/directory");
	acme->email = xstrdup("anna@shop.test");
	keys_set_account(task, acme, false);
	run_for(SECOND_USEC);
	task_free(task);
	HOLDS(certd->vault.acme);
}

static void prepare(enum fault fault)
{
	static const struct route_options options = { .tls.mode = TLS_AUTO };
	static const struct certd_config config;
	static struct daemon daemon;
	struct certd *certd = &world.certd;
	_cleanup_(secret_text_freep) char *pem = x509_issue(nullptr, nullptr, now_s());

	world = (struct world){ .fault = fault,
				.preparing = true,
				.host = { HOST, "shop", &options },
				.certd = { .config = &config,
					   .daemon = &daemon,
					   .machine = "m1",
					   .private_key = secret_private_key(),
					   .advance =
						   deferred_new(nullptr, tasks_advance, certd) } };
	HOLDS(bundle_read(pem, strlen(pem), &world.ca, nullptr) == 0);
	add_keys(certd);
	map_put(&certd->hosts, HOST, &world.host);
	world.preparing = false;
}

static void clean_up(void)
{
	struct certd *certd = &world.certd;

	work_free(certd->work);
	task_free(LIST_FIRST(&certd->tasks));
	deferred_free(certd->advance);
	map_clear(&certd->hosts, nullptr);
	vault_clear(&certd->vault);
	secret_text_free(certd->private_key);
	bundle_clear(&world.ca);
	strv_free(world.effects);
	fake_loop_end();
}

static const struct row {
	enum fault fault;
	const char *effects, *name;
} rows[] = {
	{ NO_FAULT, "order store", "a certificate that is due is ordered and stored" },
	{ NO_LEGO, "", "none is ordered without lego" },
	{ LEASE_TAKEN, "", "  nor without the lease" },
	{ CLOCK_UNKNOWN, "", "  nor without the store's time" },
	{ CLOCK_AHEAD, "", "  nor by a clock that is two hours ahead" },
	{ VIEW_STALE, "", "  nor from a view that is older than the lease" },
	{ OBTAINED_ELSEWHERE, "", "  nor after the previous holder has obtained it" },
	{ UNREACHED, "", "  nor for a name that leads elsewhere" },
	{ PARTLY_REACHED, "", "  nor a first one if only some addresses answer" },
	{ LOST_IN_TEST, "", "  nor after the loss of the lease" },
	{ ANNOUNCEMENT_REFUSED, "", "  nor unless the store has counted the order" },
	{ LOST_IN_ORDER, "order", "an order ends with the lease" },
	{ LOST_AFTER_ORDER, "order store", "a certificate that has arrived is stored without it" },
	{ OTHER_HOST, "order", "one for another host is not stored" },
	{ EXPIRED, "order", "  nor one that has expired" },
};

static void check(const struct row *row)
{
	_cleanup_free_ char *effects = nullptr;

	prepare(row->fault);
	world.certd.work = work_new(&world.certd);
	run_for(30 * SECOND_USEC);
	effects = strv_join(world.effects, " ");
	is(effects, row->effects, row->name);
	clean_up();
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		check(&rows[i]);
	return tap_done();
}
