/* Tests each side of an image copy against a scripted peer on loopback: limits, timeouts and
 * errors. Only the test advances the clock. */
#include "tests/lib/surroundings.h"

#include <openssl/sha.h>
#include <poll.h>
#include <signal.h>
#include <sys/statvfs.h>

#include "lib/base/address.h"

#define BASE "base"
#define TOP "top layer"
#define PATIENCE_MS 10000 /* reached only if the test fails */

/* An image with the layers BASE, TOP and TOP again. */
static char *base, *top, *config, *id;

static char *digest_of(const char *text)
{
	_cleanup_free_ char *hash = hash_hex(text, strlen(text));

	return xasprintf("sha256:%s", hash);
}

#define RESERVE_BYTES (512ull << 20)
static uint64_t disk_free = 1ull << 40;

int statvfs(_unused_ const char *path, struct statvfs *ret)
{
	*ret = (struct statvfs){ .f_frsize = 1, .f_blocks = 1ull << 41, .f_bavail = disk_free };
	return 0;
}

/* --- connections */

/* Runs agentd until it, or the test's `fd` (-1: none), has had an event. */
static void wait_event(int fd)
{
	struct pollfd fds[] = { { sd_event_get_fd(socket_loop), POLLIN, 0 }, { fd, POLLIN, 0 } };

	if (poll(fds, ARRAY_SIZE(fds), PATIENCE_MS) <= 0) {
		printf("Bail out! agentd does not use the connection\n");
		exit(1);
	}
	settle();
}

/* Reads `size` bytes, or fewer followed by `<closed>`; borrowed until the next call. */
static const char *receive(int fd, size_t size)
{
	static char text[1024];
	size_t got = 0;

	settle();
	while (got < size) {
		ssize_t n = recv(fd, text + got, size - got, MSG_DONTWAIT);

		if (n > 0) {
			got += (size_t)n;
		} else if (n < 0 && errno == EAGAIN) {
			wait_event(fd);
		} else {
			strcpy(text + got, "<closed>");
			return text;
		}
	}
	text[got] = '\0';
	return text;
}

static void _printf_(3, 4) is_received(int fd, const char *name, const char *format, ...)
{
	_cleanup_free_ char *expected = NULL;
	va_list args;

	va_start(args, format);
	expected = xvasprintf(format, args);
	va_end(args);
	is(receive(fd, strlen(expected)), expected, name);
}

static bool is_silent(int fd)
{
	char byte;

	return recv(fd, &byte, 1, MSG_DONTWAIT) < 0 && errno == EAGAIN;
}

/* Sends text, and runs agentd until it has handled the event. */
static void _printf_(2, 3) send_text(int fd, const char *format, ...)
{
	_cleanup_free_ char *text = NULL;
	va_list args;

	va_start(args, format);
	text = xvasprintf(format, args);
	va_end(args);
	HOLDS(fd_write(fd, text, strlen(text)) == 0);
	wait_event(-1);
}

/* --- agentd as the target */

static int listener;
static char *listener_address;
static bus_answer_fn offer_fn;
static struct copy *copy;
static char *result; /* NULL: the copy is running */
static size_t progress_calls;

void bus_ask(_unused_ struct bus *bus, _unused_ enum subject_id subject, const char *machine,
	     _unused_ const void *object, _unused_ uint64_t timeout_usec, bus_answer_fn fn,
	     void *userdata, struct bus_request **ret)
{
	offer_fn = fn;
	*ret = request_new("offer", machine, userdata);
}

static struct bus_request *offer_request(void)
{
	struct bus_request *request = store.requests;

	while (request && !streq(request->stream, "offer"))
		request = request->next;
	return request;
}

static void answer_offer(const struct failure *failure, struct image_offered *offered)
{
	struct bus_request *request = offer_request();
	void *userdata;

	HOLDS(request);
	userdata = request->userdata;
	bus_request_cancel(request);
	offer_fn(failure, offered, userdata);
}

/* A negative size omits the file from the offer. */
static void offer_sizes(const char *address, int64_t config_size, int64_t top_size)
{
	struct image_blob blobs[] = { { config_size < 0 ? base : id, config_size, NULL },
				      { top_size < 0 ? id : top, top_size, NULL },
				      { base, (int64_t)strlen(BASE), NULL } };

	answer_offer(NULL, &(struct image_offered){ .state = OFFERED_READY,
						    .address = (char *)address,
						    .token = (char *)"token",
						    .blobs = blobs,
						    .n_blobs = ARRAY_SIZE(blobs) });
}

static int accept_copy(void)
{
	int fd;

	while ((fd = accept4(listener, NULL, NULL, SOCK_CLOEXEC)) < 0)
		wait_event(listener);
	return fd;
}

static int offer_image(void)
{
	offer_sizes(listener_address, (int64_t)strlen(config), (int64_t)strlen(TOP));
	return accept_copy();
}

static void serve_config(int fd)
{
	is_received(fd, "  the token and the configuration's id are sent", "token\n%s 0\n", id);
	send_text(fd, "%s", config);
}

static void serve_layer(int fd, const char *digest, const char *content)
{
	is_received(fd, "  a layer is requested", "%s 0\n", digest);
	send_text(fd, "%s", content);
}

static void serve_image(void)
{
	int fd = offer_image();

	serve_config(fd);
	serve_layer(fd, base, BASE);
	serve_layer(fd, top, TOP);
	is_received(fd, "  a repeated layer is requested once", "<closed>");
	close(fd);
}

static void on_progress(_unused_ void *userdata)
{
	progress_calls++;
}

static void on_done(const char *error, _unused_ void *userdata)
{
	HOLDS(!result);
	result = xstrdup(error ? error : "loaded");
}

/* With Podman, no local images are inspected. */
static void copy_begin(bool podman)
{
	engine.podman = podman;
	engine.hold = "/images/";
	world_begin();
	progress_calls = 0;
	copy = copy_new(agentd, &(struct image_offer){ .digest = id }, "m2", on_progress, on_done,
			NULL);
}

static void copy_end(void)
{
	if (result) {
		pass(2 * COPY_USEC);
		ok(!offer_request() && !pending("/images/"), "  an ended copy requests nothing");
	}
	copy_free(steal(copy));
	free(steal(result));
	world_end();
}

static bool on_member(uint64_t size, void *sizes)
{
	strbuf_printf(sizes, "%d ", (int)size);
	return true;
}

static bool on_data(_unused_ const void *data, _unused_ size_t size, _unused_ void *sizes)
{
	return true;
}

static bool on_member_end(_unused_ void *sizes)
{
	return true;
}

/* Layers, configuration and manifest take two blocks each, and so does the end marker. */
#define ARCHIVE_BYTES (10 * TAR_BLOCK)

static void is_archive(const struct http_options *upload)
{
	static const struct tar_ops ops = { on_member, on_data, on_member_end };
	_cleanup_(strbuf_clear) struct strbuf sizes = STRBUF_INIT;
	struct tar_reader reader = { .ops = &ops, .userdata = &sizes };
	char data[ARCHIVE_BYTES + 1] = "";

	ok(upload->upload && upload->file_size == ARCHIVE_BYTES &&
		   pread(upload->file, data, sizeof(data), 0) == ARCHIVE_BYTES &&
		   tar_feed(&reader, data, ARCHIVE_BYTES) == 0 && reader.ended,
	   "the engine gets a complete archive");
	is(sizes.text, "4 9 247 307 ", "with the layers, the configuration and the manifest");
	is(data + 2 * TAR_BLOCK, strchr(top, ':') + 1, "files are named by their digests");
	is(data + 4 * TAR_BLOCK, strchr(id, ':') + 1, "so is the configuration");
}

static void loads(void)
{
	static const struct {
		int status;
		const char *body, *result;
	} rows[] = {
		{ 200, "{'stream':'x'}", "loaded" },
		{ 200, "{'error':'in the body'}", "in the body" },
		{ 500, "{'message':'no space left on device'}", "machine m1" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		int before = files_open();

		copy_begin(true);
		serve_image();
		ok(progress_calls >= 3, "each file is reported as progress");
		is_archive(&awaited("/images/load")->options);
		pass(2 * COPY_STALL_USEC);
		is(result, NULL, "a slow load is not a stalled copy");
		answer_held("/images/load", rows[i].status, rows[i].body);
		has_part(result, rows[i].result, rows[i].body);
		is_int(files_open(), before, "  the archive is closed");
		copy_end();
	}
}

static void on_stored(int error, void *ends)
{
	HOLDS(error == 0);
	++*(int *)ends;
}

static void limited_flush(bool hangs)
{
	struct stored_flush *flush = NULL;
	int ends = 0;

	world_begin();
	flushes.held = hangs;
	HOLDS(stored_flush(agentd, "a:1", on_stored, &ends, &flush) == 0);
	pass(STORED_FLUSH_USEC + SECOND);
	ok(ends == 1, "the flush of any image ends once%s", hangs ? ", also if it hangs" : "");
	flushes.held = false;
	stored_flush_free(flush);
	world_end();
}

static void flushed_loads(void)
{
	copy_begin(true);
	serve_image();
	flushes.error = -EIO;
	answer_held("/images/load", 200, "{}");
	has_part(result, "cannot write the image to the disk", "a failed flush fails the copy");
	flushes.error = 0;
	copy_end();

	copy_begin(true);
	serve_image();
	flushes.held = true;
	answer_held("/images/load", 200, "{}");
	pass(STORED_FLUSH_USEC - SECOND);
	is(result, NULL, "a copy waits until the image is on the disk");
	pass(2 * SECOND);
	is(result, "loaded", "  but not for a file system that hangs");
	flushes.held = false;
	copy_end();
}

static void refused_sizes(void)
{
	static const struct {
		const char *name;
		int64_t config, top; /* 0: the real size */
		uint64_t disk;
		const char *error; /* NULL: the copy continues */
	} rows[] = {
		{ "no configuration", -1, 0, 1ull << 40, "configuration" },
		{ "an oversized configuration", (1 << 20) + 1, 0, 1ull << 40, "configuration" },
		{ "the smallest configuration", 1, 0, 1ull << 40, NULL },
		{ "the largest configuration", 1 << 20, 0, 1ull << 40, NULL },
		{ "a missing layer", 0, -1, 1ull << 40, "8 GiB" },
		{ "an oversized layer", 0, 8ll << 30, 1ull << 40, "8 GiB" },
		{ "just enough for the engine's two copies", 0, 0,
		  RESERVE_BYTES + 2 * ARCHIVE_BYTES, NULL },
		{ "one byte less", 0, 0, RESERVE_BYTES + 2 * ARCHIVE_BYTES - 1, "No space left" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		int fd;

		copy_begin(true);
		disk_free = rows[i].disk;
		offer_sizes(listener_address,
			    rows[i].config ? rows[i].config : (int64_t)strlen(config),
			    rows[i].top ? rows[i].top : (int64_t)strlen(TOP));
		fd = accept_copy();
		if (!rows[i].config)
			serve_config(fd);
		if (rows[i].error) {
			has_part(result, rows[i].error, rows[i].name);
			is_received(fd, "  the connection is closed", "<closed>");
		} else {
			is(result, NULL, rows[i].name);
		}
		copy_end();
		close(fd);
	}
	disk_free = 1ull << 40;
}

/* socket() fails, so that no connection leaves the machine. */
static void offered_addresses(void)
{
	static const struct {
		const char *overlay, *address;
		bool accepted;
	} rows[] = {
		{ NULL, "127.0.0.1:1", true },	     { NULL, "192.0.2.1:1", false },
		{ NULL, "[fd00::2]:1", false },	     { NULL, "nonsense", false },
		{ "fd00::1", "[fd00::2]:1", true },  { "fd00::1", "[fc00::2]:1", false },
		{ "fd00::1", "127.0.0.1:1", false },
	};
	sd_event *loop = steal(socket_loop);

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		copy_begin(true);
		agentd->network.overlay = xstrdup(rows[i].overlay);
		offer_sizes(rows[i].address, 1, 1);
		pass(COPY_STALL_USEC);
		has_part(result, strerror(rows[i].accepted ? EMFILE : EADDRNOTAVAIL),
			 rows[i].address);
		copy_end();
	}
	socket_loop = loop;
}

static void is_offer_due(uint64_t usec, const char *name)
{
	bool early;

	pass(usec - 1);
	early = offer_request();
	pass(1);
	ok(!early && offer_request(), "%s", name);
}

static void offers(void)
{
	const struct failure failure = { .code = FAILURE_TIMEOUT, .message = (char *)"silence" };

	copy_begin(true);
	is(offer_request()->subject, "m2", "the offer is requested from the source");
	answer_offer(&failure, NULL);
	is_offer_due(COPY_RETRY_USEC, "a failed request is repeated");
	pass(COPY_STALL_USEC - COPY_RETRY_USEC - 1);
	is(result, NULL, "for a minute");
	pass(1);
	is(result, "silence", "then the copy fails with the last error");
	copy_end();

	copy_begin(true);
	answer_offer(NULL, &(struct image_offered){ .state = OFFERED_READY });
	is_offer_due(COPY_POLL_USEC, "an offer without an address is requested again");
	while (!result && fake_now < 2 * COPY_USEC) {
		answer_offer(NULL, &(struct image_offered){ .state = OFFERED_EXPORTING });
		pass(COPY_STALL_USEC - 1);
	}
	ok(result && fake_now >= COPY_USEC && fake_now < COPY_USEC + COPY_STALL_USEC,
	   "a source that keeps exporting is polled for an hour");
	copy_end();

	copy_begin(true);
	answer_offer(NULL, &(struct image_offered){ .state = OFFERED_FAILED });
	has_part(result, "export", "a failed export ends the copy");
	copy_end();
}

static void slow_source(void)
{
	int64_t done, total;
	int fd;

	copy_begin(true);
	fd = offer_image();
	serve_config(fd);
	is_received(fd, "the first layer is requested", "%s 0\n", base);
	for (const char *byte = BASE; *byte; byte++) {
		pass(COPY_IDLE_USEC - 1);
		send_text(fd, "%c", *byte);
	}
	is_received(fd, "each byte restarts the timeouts", "%s 0\n", top);
	send_text(fd, "%.2s", TOP);
	copy_sum(copy, &done, &total);
	ok(done == 6 && total == 13, "the progress counts the layers' bytes");
	is_offer_due(COPY_IDLE_USEC + COPY_RETRY_USEC, "an idle connection is replaced");
	is_received(fd, "  and closed", "<closed>");
	close(fd);
	fd = offer_image();
	is_received(fd, "the next connection continues at the offset", "token\n%s 2\n", top);
	close(fd);
	wait_event(-1);
	is_offer_due(COPY_RETRY_USEC, "a closed connection is replaced");
	pass(COPY_STALL_USEC);
	has_part(result, "closed", "and is the reason if no further data arrives");
	copy_end();
}

static void local_layers(void)
{
	_cleanup_free_ char *images =
		xasprintf("[{'Id':'sha256:1'},{},{'Id':'%s'},{'Id':'%s'}]", base, top);
	_cleanup_free_ char *layers = xasprintf("{'RootFS':{'Layers':[7,'%s']}}", base);
	json_t *many = json_array();
	int fd, inspected = 0;

	copy_begin(false);
	answer_held("/images/json", 200, images);
	answer_held(base, 200, layers);
	answer_held(top, 200, "{'RootFS':{'Layers':['other']}}");
	fd = offer_image();
	serve_config(fd);
	serve_layer(fd, top, TOP);
	close(fd);
	answer_held("/images/load", 500, "{'message':'first'}");
	is_logged("first", 1, "a failed load without the local layers is logged");
	fd = offer_image();
	is_received(fd, "and all layers are requested", "token\n%s 0\n", base);
	send_text(fd, BASE);
	serve_layer(fd, top, TOP);
	close(fd);
	answer_held("/images/load", 500, "{'message':'second'}");
	has_part(result, "second", "the next failure ends the copy");
	copy_end();

	copy_begin(false);
	for (int i = 0; i <= COPY_IMAGES_MAX; i++)
		json_array_append_new(many, json_pack("{s:s}", "Id", base));
	respond(awaited("/images/json"), 200, many);
	for (; pending(base); inspected++)
		respond_message(pending(base), 404, "removed");
	is_int(inspected, COPY_IMAGES_MAX, "the number of inspected images is limited");
	pass(COPY_STALL_USEC);
	has_part(result, "60 s", "a copy without any answer stalls");
	copy_end();
}

/* A deploy's request for an image that only another machine has. */
static void prepared_copy(void)
{
	static const struct {
		int load, inspection;
		const char *result;
	} rows[] = {
		{ 200, 200, "\"ready\"" },
		{ 500, 0, "m2: " },
		{ 200, 404, "m2: " },
	};
	struct deploy_of d1;

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		engine.podman = engine.no_image = true;
		engine.hold = "/images/load";
		world_with_deploy(&d1);
		ask(SUBJECT_AGENT_PREPARE, "{%s,'image':'x','digest':'%s','from':'m2'}",
		    command(&d1), id);
		has_part(progress_take(), "machine m2", "the start of a copy is reported");
		is_asked("/images/create", 0, "no registry is used");
		pass(PULL_EVENT_USEC);
		serve_image();
		is_int((long long)count(progress_take(), "machine m2"), 1,
		       "further reports are limited in rate");
		engine.no_image = rows[i].inspection != 200;
		answer_held("/images/load", rows[i].load, "{}");
		has_part(progress_take(), rows[i].result, "the result is reported");
		is_asked("/tag?repo=docker%2Eio%2Flibrary%2Fx&tag=latest",
			 rows[i].inspection == 200, "a loaded image is tagged");
		ask(SUBJECT_AGENT_PREPARE, "{%s,'image':'x'}", command(&d1));
		has_part(answer.text, "\"done_bytes\":13,\"total_bytes\":13",
			 "the bytes are counted");
		world_end();
	}
}

/* --- agentd as the source */

static struct image_offered offered;

static void ask_offer(const char *image)
{
	codec_clear(&image_offered_schema, &offered);
	exports_offer(agentd->exports, &(struct image_offer){ .digest = (char *)image }, &offered);
}

static void export_file(const char *text)
{
	unsigned char member[2 * TAR_BLOCK] = { 0 };

	tar_header("file", strlen(text), member);
	memcpy(member + TAR_BLOCK, text, strlen(text) + 1);
	fake_piece(awaited("/get"), 200, (const char *)member, sizeof(member));
}

static void export_begin(const char *image)
{
	engine.hold = "/get";
	world_begin();
	ask_offer(image);
}

static void export_image(void)
{
	export_begin(id);
	export_file(config);
	export_file(BASE);
	export_file(TOP);
	answer_held("/get", 200, NULL);
	ask_offer(id);
}

static const char *export_path(void)
{
	_cleanup_free_ char *name = xasprintf("exports/%s", strchr(id, ':') + 1);

	return state_path(name);
}

static void is_export_failed(const char *image, const char *reason, const char *name)
{
	settle();
	if (pending("/get"))
		answer_held("/get", 200, NULL);
	ask_offer(image);
	is_int(offered.state, OFFERED_FAILED, name);
	has_part(offered.reason, reason, "  with the reason");
	world_end();
}

static void failed_exports(void)
{
	static char data[(16 << 20) + 1];

	export_begin(id);
	export_file(config);
	export_file(TOP);
	is_export_failed(id, base, "an archive without a layer");
	export_begin(base);
	export_file(BASE);
	is_export_failed(base, "no layers", "an invalid configuration");
	export_begin(id);
	memset(data, 'x', TAR_BLOCK);
	fake_piece(awaited("/get"), 200, data, TAR_BLOCK);
	is_export_failed(id, "not a tar archive", "a damaged archive");
	export_begin(id);
	answer_held("/get", -EPERM, NULL);
	is_export_failed(id, "it broke off", "a broken connection");
	export_begin(id);
	answer_held("/get", 300, NULL);
	is_export_failed(id, "300", "an unexpected status");

	export_begin(id);
	tar_header("large", 4 * sizeof(data), (unsigned char *)data);
	fake_piece(awaited("/get"), 200, data, TAR_BLOCK);
	disk_free = RESERVE_BYTES;
	fake_piece(awaited("/get"), 200, data, sizeof(data));
	disk_free--;
	fake_piece(awaited("/get"), 200, data, sizeof(data) / 2);
	ok(!awaited("/get")->over, "the free space is checked after each 16 MiB");
	fake_piece(awaited("/get"), 200, data, sizeof(data));
	is_export_failed(id, strerror(ENOSPC), "an export does not fill the disk");
	disk_free = 1ull << 40;
}

/* Returns -1 if the connection is refused. */
static int connect_source(void)
{
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	struct address address;

	HOLDS(address_parse(offered.address, 0, &address) == 0);
	if (connect(fd, (struct sockaddr *)&address.socket, address.length) < 0) {
		close(fd);
		return -1;
	}
	wait_event(-1);
	return fd;
}

static int connect_with_token(void)
{
	int fd;

	ask_offer(id);
	fd = connect_source();
	send_text(fd, "%s\n", offered.token);
	return fd;
}

static void requests(void)
{
	int fd;

	export_image();
	ok(offered.n_blobs >= 3 && streq(offered.blobs[1].digest, base) &&
		   offered.blobs[1].size == 4,
	   "an offer lists the files with their sizes");
	is_int((long long)strlen(offered.token), 32, "its token has 128 bits");
	fd = connect_with_token();
	send_text(fd, "%s 4\n%s 4\n%s 0\n", top, base, base);
	is_received(fd, "requests are answered in order, from their offsets", "layer" BASE);
	send_text(fd, "%0128d", 0);
	ok(is_silent(fd), "an incomplete line may have 128 bytes");
	send_text(fd, "0");
	is_received(fd, "but no more", "<closed>");
	close(fd);
	fd = connect_with_token();
	send_text(fd, "%s 5\n", base);
	is_received(fd, "an offset beyond the end closes the connection", "<closed>");
	close(fd);
	fd = connect_with_token();
	send_text(fd, "sha256:%064d 0\n", 0);
	is_received(fd, "so does an unknown digest", "<closed>");
	close(fd);
	fd = connect_with_token();
	shutdown(fd, SHUT_WR);
	is_received(fd, "and the end of the requests", "<closed>");
	close(fd);
	fd = connect_with_token();
	agentd_restart();
	is_received(fd, "and the end of agentd", "<closed>");
	close(fd);
	is_int(connect_source(), -1, "which also closes the listener");
	HOLDS(directory_make(export_path(), 0700) == 0);
	agentd_restart();
	ok(access(export_path(), F_OK) < 0 && state_exists("containers.json"),
	   "a restarted agentd removes old exports, and nothing else");
	world_end();
}

static void source_timeouts(void)
{
	int fd, files;

	export_image();
	fd = connect_source();
	pass(TICKET_HANDSHAKE_USEC - 1);
	send_text(fd, "x");
	ok(is_silent(fd), "a client has 5 s to send its token");
	pass(1);
	is_received(fd, "even if it sends something else", "<closed>");
	close(fd);
	for (unsigned late = 0; late <= 1; late++) {
		pass(SECOND);
		ask_offer(id);
		pass(TICKET_USEC - 1 + late);
		fd = connect_source();
		send_text(fd, "%s\n%s 0\n", offered.token, base);
		is_received(fd, "a token is valid for less than 30 s", "%s",
			    late ? "<closed>" : BASE);
		close(fd);
		if (!late)
			wait_event(-1);
	}
	fd = connect_with_token();
	for (int i = 0; i < 5; i++) {
		pass(COPY_IDLE_USEC - 1);
		send_text(fd, "%s 0\n", base);
		is_received(fd, "a transfer keeps its connection and its export", BASE);
	}
	pass(COPY_IDLE_USEC);
	is_received(fd, "an idle connection is closed", "<closed>");
	close(fd);
	ask_offer(id);
	files = files_open();
	pass(COPY_KEEP_USEC);
	ok(files_open() > files - 2, "an unused export is kept for a minute");
	pass(5 * SECOND);
	is_int(files_open(), files - 2, "and then removed");
	is_int(connect_source(), -1, "with the listener");
	world_end();
}

static void listeners(void)
{
	int fds[TICKET_HANDSHAKES_MAX + 1];

	export_image();
	for (size_t i = 0; i < ARRAY_SIZE(fds); i++)
		fds[i] = connect_source();
	is_received(fds[TICKET_HANDSHAKES_MAX], "the number of connections is limited", "<closed>");
	ok(is_silent(fds[TICKET_HANDSHAKES_MAX - 1]), "the others stay open");
	agentd->network.overlay = xstrdup("127.0.0.2");
	ask_offer(id);
	ok(str_starts(offered.address, "127.0.0.2:"), "the listener follows the overlay address");
	free(agentd->network.overlay);
	agentd->network.overlay = xstrdup("192.0.2.1");
	ask_offer(id);
	ok(offered.state == OFFERED_FAILED && !offered.token, "an offer fails without a listener");
	has_part(offered.reason, "192.0.2.1", "  with the address");
	world_end();
	for (size_t i = 0; i < ARRAY_SIZE(fds); i++)
		close(fds[i]);
}

static void listen_on_loopback(void)
{
	struct address address;

	listener = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	HOLDS(address_parse("127.0.0.1", 0, &address) == 0);
	HOLDS(bind(listener, (struct sockaddr *)&address.socket, address.length) == 0 &&
	      listen(listener, 8) == 0 &&
	      getsockname(listener, (struct sockaddr *)&address.socket, &address.length) == 0);
	listener_address = address_format(&address);
}

/* OpenSSL keeps the tables that it allocates at its first use. */
static void prepare_openssl(void)
{
	const long blocks = blocks_live;
	unsigned char hash[SHA256_DIGEST_LENGTH];

	SHA256((const unsigned char *)"", 0, hash);
	blocks_at_start += blocks_live - blocks;
}

int main(void)
{
	prepare_openssl();
	crypto_prepare();
	signal(SIGPIPE, SIG_IGN);
	HOLDS(sd_event_new(&socket_loop) >= 0);
	base = digest_of(BASE);
	top = digest_of(TOP);
	config = xasprintf("{\"rootfs\":{\"diff_ids\":[\"%s\",\"%s\",\"%s\"]}}", base, top, top);
	id = digest_of(config);
	listen_on_loopback();
	loads();
	limited_flush(false);
	limited_flush(true);
	flushed_loads();
	refused_sizes();
	offered_addresses();
	offers();
	slow_source();
	local_layers();
	prepared_copy();
	failed_exports();
	requests();
	source_timeouts();
	listeners();
	codec_clear(&image_offered_schema, &offered);
	close(listener);
	free(listener_address);
	free(base);
	free(top);
	free(config);
	free(id);
	sd_event_unref(socket_loop);
	return surroundings_done();
}
