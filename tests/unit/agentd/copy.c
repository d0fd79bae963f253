/* Copies an image between two agentds in this process over real connections. The connections break,
 * repeat data, send wrong data or stall, and unauthorised clients connect. The engines and the bus
 * are faked, and the agentds' timers run 40 times as fast. */
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "agentd/agentd.h"
#include "lib/base/address.h"
#include "tests/lib/fake-flush.h"
#include "tests/tap.h"

#define SPEED 40
#define LAYER_BYTES (3u * 1024 * 1024)
#define PIECE 16384

/* While the relay runs, a time limit is shortened only if the connection is meant to be silent. A
 * busy machine may not run the test or the relay for longer than a shortened limit. */
static bool relaying, is_silent;
/* The copy's limit on time without data, and what the silent connections have left of it. */
static struct timer *stall;
static uint64_t stall_left_usec;

/* The Makefile links this file with --wrap=timer_arm. */
void __real_timer_arm(struct timer *timer, uint64_t usec);
void __wrap_timer_arm(struct timer *timer, uint64_t usec);
void __wrap_timer_arm(struct timer *timer, uint64_t usec)
{
	bool is_pause = usec == COPY_RETRY_USEC || usec == COPY_POLL_USEC;
	bool is_silence = relaying && is_silent && usec == COPY_IDLE_USEC;

	__real_timer_arm(timer, !relaying || is_pause || is_silence ? usec / SPEED : usec);
	if (usec == COPY_STALL_USEC) {
		stall = timer;
		stall_left_usec = usec;
	} else if (usec == COPY_RETRY_USEC && is_silent) {
		stall_left_usec -= MIN2(stall_left_usec, COPY_IDLE_USEC + usec);
	} else if (is_silence && stall_left_usec <= usec) {
		__real_timer_arm(stall, stall_left_usec / SPEED);
	}
}

/* --- an image of two layers, and the archive that the source's engine exports */

static struct {
	char *base, *top; /* contents */
	char *base_digest, *top_digest;
	char *config, *id;
	struct strbuf archive;
} image;

static char *digest_of(const char *data, size_t size)
{
	_cleanup_free_ char *hash = hash_hex(data, size);

	return xasprintf("sha256:%s", hash);
}

static void add_file(const char *name, const char *data, size_t size)
{
	static const char zeros[TAR_BLOCK];
	unsigned char header[TAR_BLOCK];

	tar_header(name, size, header);
	strbuf_add(&image.archive, header, TAR_BLOCK);
	strbuf_add(&image.archive, data, size);
	strbuf_add(&image.archive, zeros, (size_t)(tar_padded(size) - size));
}

static void make_image(void)
{
	static const char zeros[2 * TAR_BLOCK];

	image.base = xcalloc(1, LAYER_BYTES);
	image.top = xcalloc(1, LAYER_BYTES);
	for (size_t i = 0; i < LAYER_BYTES; i++) {
		image.base[i] = (char)(i * 7 + i / 251);
		image.top[i] = (char)(i * 13 + i / 241);
	}
	image.base_digest = digest_of(image.base, LAYER_BYTES);
	image.top_digest = digest_of(image.top, LAYER_BYTES);
	image.config = xasprintf("{\"rootfs\":{\"diff_ids\":[\"%s\",\"%s\"]}}", image.base_digest,
				 image.top_digest);
	image.id = digest_of(image.config, strlen(image.config));
	add_file("x/layer.tar", image.top, LAYER_BYTES);
	add_file("x/VERSION", "1.0", 3);
	add_file("a/layer.tar", image.base, LAYER_BYTES);
	add_file("config.json", image.config, strlen(image.config));
	strbuf_add(&image.archive, zeros, sizeof(zeros));
}

/* --- two machines */

static sd_event *loop;
static struct machine {
	struct daemon daemon;
	struct agentd_config config;
	struct engine engine;
	struct agentd agentd;
	char state[64];
} source, target;

static void machine_start(struct machine *m)
{
	strcpy(m->state, "/tmp/plt-copy.XXXXXX");
	if (!mkdtemp(m->state))
		exit(EXIT_FAILURE);
	m->daemon.loop = loop;
	m->config.daemon.state = m->state;
	m->engine.agentd = &m->agentd;
	m->agentd.daemon = &m->daemon;
	m->agentd.config = &m->config;
	m->agentd.engine = &m->engine;
}

/* --- their engines, which answer in a later iteration of the loop */

struct engine_request {
	struct engine *engine;
	char *path;
	engine_fn fn;
	http_body_fn on_body;
	http_done_fn done;
	void *userdata;
	int file;
	uint64_t size;
	size_t at;
	struct deferred *later;
};

static bool has_base;	   /* the target's engine has an image with the lower layer … */
static bool has_lost_base; /* … and has lost it since */
static struct map loaded;  /* digests of the files of the last archive that it got */
static size_t loads;
static uint64_t loaded_size;

static void request_free(struct engine_request *request)
{
	deferred_free(request->later);
	free(request->path);
	free(request);
}

void engine_cancel(struct engine_request *request)
{
	if (request)
		request_free(request);
}

static char *file_content;
static size_t file_size;

static bool on_begin(uint64_t size, _unused_ void *userdata)
{
	file_content = xcalloc(1, (size_t)size + 1);
	file_size = 0;
	return true;
}

static bool on_data(const void *data, size_t size, _unused_ void *userdata)
{
	memcpy(file_content + file_size, data, size);
	file_size += size;
	return true;
}

static bool on_end(_unused_ void *userdata)
{
	_cleanup_free_ char *digest = digest_of(file_content, file_size);

	map_put(&loaded, digest, &loaded);
	free(steal(file_content));
	return true;
}

/* Returns the engine's response to an archive, which must contain each layer that the engine
 * lacks. */
static const char *load(const struct engine_request *request)
{
	static const struct tar_ops ops = { on_begin, on_data, on_end };
	struct tar_reader reader = { .ops = &ops };
	_cleanup_free_ char *data = xcalloc(1, (size_t)request->size);

	map_clear(&loaded, NULL);
	loaded = (struct map)MAP_INIT;
	loads++;
	loaded_size = request->size;
	if (pread(request->file, data, (size_t)request->size, 0) != (ssize_t)request->size ||
	    tar_feed(&reader, data, (size_t)request->size) < 0)
		return "{\"error\":\"no archive\"}";
	if (!map_get(&loaded, image.id) || !map_get(&loaded, image.top_digest) ||
	    (!map_get(&loaded, image.base_digest) && (!has_base || has_lost_base)))
		return "{\"status\":\"loading\"}\n{\"error\":\"no such file or directory\"}\n";
	return "{\"stream\":\"Loaded image\"}\n";
}

static void answer(void *userdata)
{
	struct engine_request *request = userdata;
	engine_fn fn = request->fn;
	void *data = request->userdata;
	_cleanup_free_ char *body = NULL;
	_cleanup_json_ json_t *json = NULL;
	struct engine_answer answer = { .status = 200, .message = "" };

	if (request->size)
		body = xstrdup(load(request));
	else if (streq(request->path, "/images/json"))
		body = has_base ? xasprintf("[{\"Id\":\"%s\"}]", image.top_digest) : xstrdup("[]");
	else
		body = xasprintf("{\"RootFS\":{\"Layers\":[\"%s\",\"%s\"]}}", image.base_digest,
				 image.id);
	answer.json = json = json_loads(body, 0, NULL);
	answer.body = body;
	answer.size = strlen(body);
	request_free(request);
	fn(&answer, data);
}

static void stream(void *userdata)
{
	static const struct http_answer end = { .status = 200, .body = "", .text = "" };
	struct engine_request *request = userdata;
	size_t n = MIN2((size_t)PIECE, image.archive.size - request->at);
	http_done_fn done = request->done;
	void *data = request->userdata;

	if (n) {
		request->on_body(200, image.archive.text + request->at, n, data);
		request->at += n;
		deferred_schedule(request->later);
		return;
	}
	request_free(request);
	done(&end, data);
}

static struct engine_request *request_new(struct engine *engine, const char *path, void *userdata,
					  loop_fn fn)
{
	struct engine_request *request = xcalloc(1, sizeof(*request));

	request->engine = engine;
	request->path = xstrdup(path);
	request->userdata = userdata;
	request->later = deferred_new(loop, fn, request);
	deferred_schedule(request->later);
	return request;
}

void engine_ask(struct engine *engine, _unused_ const char *method, const char *path,
		_unused_ const json_t *body, _unused_ uint64_t usec, engine_fn fn, void *userdata,
		struct engine_request **ret)
{
	*ret = request_new(engine, path, userdata, answer);
	(*ret)->fn = fn;
}

void engine_upload(struct engine *engine, const char *path, int file, uint64_t size,
		   _unused_ uint64_t usec, engine_fn fn, void *userdata,
		   struct engine_request **ret)
{
	*ret = request_new(engine, path, userdata, answer);
	(*ret)->fn = fn;
	(*ret)->file = file;
	(*ret)->size = size;
}

void engine_stream(struct engine *engine, _unused_ const char *method, const char *path,
		   _unused_ const json_t *body, http_body_fn on_body, http_done_fn done,
		   void *userdata, struct engine_request **ret)
{
	*ret = request_new(engine, path, userdata, stream);
	(*ret)->on_body = on_body;
	(*ret)->done = done;
}

char *engine_disk_message(_unused_ const struct engine *engine, char *message)
{
	return message;
}

/* --- a relay between them, in a separate process, with a fault for each connection */

enum fault { PASS, CUT, LIE, SILENT };
struct connection_fault {
	enum fault fault;
	size_t at; /* offset in the source's output */
};
static struct relay {
	pid_t pid;
	int ports; /* the source's port, for each connection */
	char *address;
	const struct connection_fault *faults; /* of the connections that are still to come */
	size_t n_faults;
} relay;

static void write_all(int fd, const char *data, size_t size)
{
	while (size) {
		ssize_t n = write(fd, data, size);

		if (n <= 0)
			return;
		data += n;
		size -= (size_t)n;
	}
}

/* Relays bytes until one end closes or the fault occurs. */
static void relay_one(int client, int server, const struct connection_fault *fault)
{
	struct pollfd fds[] = { { client, POLLIN, 0 }, { server, POLLIN, 0 } };
	static char data[4096];
	size_t sent = 0;

	while (poll(fds, 2, -1) > 0) {
		int from = fds[0].revents ? 0 : 1;
		ssize_t n = read(fds[from].fd, data, sizeof(data));

		if (n <= 0)
			return;
		if (from == 1 && fault->fault != PASS && sent + (size_t)n > fault->at) {
			if (fault->fault == CUT)
				return;
			if (fault->fault == SILENT) {
				sent += (size_t)n; /* a shorter read must not pass afterwards */
				continue;
			}
			if (sent <= fault->at)
				data[fault->at - sent] ^= 1;
		}
		sent += from == 1 ? (size_t)n : 0;
		write_all(fds[!from].fd, data, (size_t)n);
	}
}

static int connect_port(uint16_t port)
{
	_cleanup_free_ char *text = xasprintf("127.0.0.1:%u", port);
	struct address address;
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

	address_parse(text, 0, &address);
	if (connect(fd, (struct sockaddr *)&address.socket, address.length) < 0) {
		close(fd);
		return -1;
	}
	return fd;
}

static void relay_run(int listener, int ports, const struct connection_fault *faults, size_t count)
{
	uint16_t port;

	signal(SIGPIPE, SIG_IGN);
	for (size_t i = 0;; i++) {
		static const struct connection_fault none = { PASS, 0 };
		int client = accept(listener, NULL, NULL), server;

		if (client < 0 || read(ports, &port, sizeof(port)) != sizeof(port))
			_exit(0);
		server = connect_port(port);
		relay_one(client, server, i < count ? &faults[i] : &none);
		close(client);
		close(server);
	}
}

static void relay_start(const struct connection_fault *faults, size_t count)
{
	int listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), ends[2];
	struct address address;

	address_parse("127.0.0.1", 0, &address);
	if (pipe(ends) < 0 ||
	    bind(listener, (struct sockaddr *)&address.socket, address.length) < 0 ||
	    listen(listener, 16) < 0 ||
	    getsockname(listener, (struct sockaddr *)&address.socket, &address.length) < 0)
		exit(EXIT_FAILURE);
	relay.address = address_format(&address);
	relay.pid = fork();
	if (relay.pid == 0) {
		close(ends[1]);
		relay_run(listener, ends[0], faults, count);
	}
	close(ends[0]);
	close(listener);
	relay.ports = ends[1];
	relay.faults = faults;
	relay.n_faults = count;
	relaying = true;
}

static void relay_end(void)
{
	kill(relay.pid, SIGKILL);
	waitpid(relay.pid, NULL, 0);
	close(relay.ports);
	free(steal(relay.address));
	relay = (struct relay){ 0 };
	relaying = is_silent = false;
}

/* --- the bus */

struct bus_request {
	bus_answer_fn fn;
	void *userdata;
	char *id;
	struct deferred *later;
};
static size_t offers;
static char *last_token, *last_address;

void bus_request_cancel(struct bus_request *request)
{
	if (!request)
		return;
	deferred_free(request->later);
	free(request->id);
	free(request);
}

static void offer(void *userdata)
{
	struct bus_request *request = userdata;
	struct image_offered *offered = xcalloc(1, sizeof(*offered));
	bus_answer_fn fn = request->fn;
	void *data = request->userdata;

	exports_offer(source.agentd.exports, &(struct image_offer){ .digest = request->id },
		      offered);
	if (offered->address) {
		uint16_t port = (uint16_t)atoi(strrchr(offered->address, ':') + 1);

		offers++;
		free(last_token);
		free(last_address);
		last_token = xstrdup(offered->token);
		last_address = xstrdup(offered->address);
		if (relay.address) {
			is_silent = relay.n_faults && relay.faults->fault == SILENT;
			if (relay.n_faults) {
				relay.faults++;
				relay.n_faults--;
			}
			write_all(relay.ports, (const char *)&port, sizeof(port));
			free(offered->address);
			offered->address = xstrdup(relay.address);
		}
	}
	bus_request_cancel(request);
	fn(NULL, offered, data);
	image_offered_free(offered);
}

void bus_ask(_unused_ struct bus *bus, _unused_ enum subject_id subject,
	     _unused_ const char *machine, const void *object, _unused_ uint64_t timeout_usec,
	     bus_answer_fn fn, void *userdata, struct bus_request **ret)
{
	struct bus_request *request = xcalloc(1, sizeof(*request));

	request->fn = fn;
	request->userdata = userdata;
	request->id = xstrdup(((const struct image_offer *)object)->digest);
	request->later = deferred_new(loop, offer, request);
	deferred_schedule(request->later);
	*ret = request;
}

/* --- one copy */

static struct {
	bool ended;
	char *error;
} result;

static void on_progress(_unused_ void *userdata)
{
}

static void on_done(const char *error, _unused_ void *userdata)
{
	result.ended = true;
	free(result.error);
	result.error = xstrdup(error);
}

static void run_until(const bool *flag)
{
	uint64_t deadline = boot_now_usec() + 60 * 1000000ull;

	while (!*flag && boot_now_usec() < deadline)
		sd_event_run(loop, 1000000);
}

struct row {
	const char *name;
	bool base;			   /* the target has the lower layer */
	struct connection_fault faults[8]; /* of the first connections */
	const char *error;		   /* part of the error; NULL: the image arrives */
	size_t offers;
	const char *id; /* NULL: the image's */
};

static void try_row(const struct row *row)
{
	int64_t done, total;
	struct copy *copy;

	has_base = row->base;
	offers = loads = flushes.count = 0;
	result.ended = false;
	relay_start(row->faults, ARRAY_SIZE(row->faults));
	copy = copy_new(&target.agentd,
			&(struct image_offer){ .digest = (char *)(row->id ?: image.id) }, "m1",
			on_progress, on_done, NULL);
	run_until(&result.ended);
	copy_sum(copy, &done, &total);
	if (row->error)
		ok(result.ended && result.error && strstr(result.error, row->error) && !loads,
		   "%s: %s", row->name, result.error);
	else
		ok(result.ended && !result.error && loads == 1 && flushes.count == 1 &&
			   done == total && done == LAYER_BYTES * (row->base ? 1 : 2) &&
			   !map_get(&loaded, image.base_digest) == row->base,
		   "%s (%s, %zu loads, %lld of %lld bytes)", row->name,
		   result.error ? result.error : "no error", loads, (long long)done,
		   (long long)total);
	is_int((long long)offers, (long long)row->offers, "  in so many connections");
	copy_free(copy);
	relay_end();
}

/* Bytes before the first layer: the configuration. */
#define IN_CONFIG 10
#define IN_LAYER 1000000

static const struct row rows[] = {
	{ .name = "an image arrives whole", .offers = 1 },
	{ .name = "without the layers that are there", .base = true, .offers = 1 },
	/* A copy that restarted from the beginning each time would never get beyond the first
	 * million bytes. */
	{ .name = "a broken connection continues where it was",
	  .faults = { { CUT, IN_LAYER },
		      { CUT, IN_LAYER },
		      { CUT, IN_LAYER },
		      { CUT, IN_LAYER },
		      { CUT, IN_LAYER },
		      { CUT, IN_LAYER } },
	  .offers = 7 },
	{ .name = "so it does in the configuration",
	  .faults = { { CUT, IN_CONFIG }, { CUT, IN_CONFIG } },
	  .offers = 3 },
	{ .name = "other bytes than the digest says are received again",
	  .faults = { { LIE, IN_CONFIG }, { LIE, IN_LAYER } },
	  .offers = 3 },
	{ .name = "a connection that is silent is given up",
	  .faults = { { SILENT, IN_LAYER } },
	  .offers = 2 },
	{ .name = "a machine that always lies is given up",
	  .faults = { { LIE, 1 }, { LIE, 1 }, { LIE, 1 }, { LIE, 1 }, { LIE, 1 } },
	  .error = "does not match its digest",
	  .offers = COPY_MISMATCHES_MAX },
	{ .name = "so is one that never sends",
	  .faults = { { SILENT, 0 }, { SILENT, 0 }, { SILENT, 0 }, { SILENT, 0 }, { SILENT, 0 } },
	  .error = "sent nothing for 20 s",
	  .offers = COPY_STALL_USEC / COPY_IDLE_USEC },
	{ .name = "an image that the source's engine does not have",
	  .id = "sha256:0000000000000000000000000000000000000000000000000000000000000000",
	  .error = "image archive lacks sha256:0000",
	  .offers = 0 },
};

/* The image that had the lower layer was removed while the upper one arrived, which was
 * damaged at first. */
static void lose_base(void)
{
	static const struct connection_fault damaged[8] = { { LIE, IN_LAYER } };
	struct copy *copy;

	relay_start(damaged, ARRAY_SIZE(damaged));
	has_base = has_lost_base = true;
	loads = 0;
	result.ended = false;
	copy = copy_new(&target.agentd, &(struct image_offer){ .digest = image.id }, "m1",
			on_progress, on_done, NULL);
	run_until(&result.ended);
	ok(!result.error && loads == 2 && map_get(&loaded, image.base_digest),
	   "all layers are copied if the engine has lost one: %s",
	   result.error ? result.error : "no error");
	copy_free(copy);
	relay_end();
	has_lost_base = false;
}

/* --- unauthorised clients */

/* Runs the loop until the source has closed the connection, and returns the first few bytes of its
 * response. */
static char *tell(const char *text)
{
	uint64_t deadline = boot_now_usec() + 20 * 1000000ull;
	int fd = connect_port((uint16_t)atoi(strrchr(last_address, ':') + 1));
	struct strbuf got = STRBUF_INIT;
	char data[4096];
	ssize_t n = -1;

	write_all(fd, text, strlen(text));
	while (boot_now_usec() < deadline && n != 0) {
		sd_event_run(loop, 1000);
		n = recv(fd, data, sizeof(data), MSG_DONTWAIT);
		if (n > 0)
			strbuf_add(&got, data, (size_t)n);
		else if (n < 0 && errno == ECONNRESET)
			n = 0;
	}
	close(fd);
	return n == 0 ? strbuf_steal(&got) : (strbuf_clear(&got), NULL);
}

static char *new_token(void)
{
	struct image_offered offered;
	char *token;

	exports_offer(source.agentd.exports, &(struct image_offer){ .digest = image.id }, &offered);
	token = steal(offered.token);
	codec_clear(&image_offered_schema, &offered);
	return token;
}

static void strangers(void)
{
	_cleanup_free_ char *token = new_token(), *second = new_token(), *third = new_token();
	_cleanup_free_ char *request = xasprintf("%s 0\n", image.id);
	_cleanup_free_ char *without = tell(request);
	_cleanup_free_ char *used = xasprintf("%s\n%s", last_token, request), *again = tell(used);
	_cleanup_free_ char *good = xasprintf("%s\n%s", token, request), *answer = tell(good);
	_cleanup_free_ char *repeated = tell(good);
	_cleanup_free_ char *path = xasprintf("%s\n/etc/passwd 0\n", second), *file = tell(path);
	_cleanup_free_ char *beyond = xasprintf("%s\n%s 999999999\n", third, image.id);
	_cleanup_free_ char *nothing = tell(beyond), *silent = tell("");
	_cleanup_free_ char *endless = xasprintf("%0300d", 0), *long_line = tell(endless);

	is(without, "", "a stranger without a token gets nothing");
	is(again, "", "  nor with one that was used");
	is(answer, image.config, "a client with a token gets what it requests");
	is(repeated, "", "  once");
	is(file, "", "  but no other file");
	is(nothing, "", "  nor what is behind the end");
	is(silent, "", "a silent connection is closed");
	is(long_line, "", "so is one with a line that does not end");
}

int main(void)
{
	crypto_prepare();
	signal(SIGPIPE, SIG_IGN);
	if (sd_event_new(&loop) < 0)
		return EXIT_FAILURE;
	make_image();
	machine_start(&source);
	machine_start(&target);
	source.agentd.tickets = tickets_new(&source.agentd);
	source.agentd.exports = exports_new(&source.agentd);
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		try_row(&rows[i]);
	lose_base();
	strangers();
	exports_free(source.agentd.exports);
	tickets_free(source.agentd.tickets);
	directory_remove(source.state);
	directory_remove(target.state);
	return tap_done();
}
