/* Tests the engine requests that set the owner and mode of volumes before a container starts. */
#include "tests/lib/surroundings.h"

#define RUN "shop.web.-1.d1"
#define DATA "{'volume':'data','target':'/d'}"
#define OWNED "'volumes':{'data':{'owner':'1:2'}}"
#define NEW "'volumes':{'data':{}},'new_volumes':['data']"

#define INSPECT "GET json; "
#define USERS "GET archive?path=/etc/passwd; GET archive?path=/etc/group; "
#define READ "GET archive?path=/d/.; "
#define PUT(access) "PUT archive?path=/d&copyUIDGID=false " access "; "
#define WRITE(access) PUT(access) READ
#define NAMED(access) \
	"PUT archive?path=/&copyUIDGID=false&noOverwriteDirNonDir=true " access "; " READ
#define INIT "POST init; GET archive?path=/d; "

static struct deploy_of d1;
static struct strbuf steps;
static struct file_access stored; /* of the volume at /d */

struct row {
	const char *name, *mounts, *volumes, *expected;
	const char *user; /* of the container */
	bool podman;
	/* Requests that contain `fault` end with `status`, an HTTP status or a negative errno. */
	const char *fault;
	int status;
	const char *reason; /* part of the failure's reason */
	size_t warnings;
	const char *ignored; /* a write whose URL contains this succeeds, and changes nothing */
};

static void send_file(struct http_request *request, const char *text)
{
	unsigned char archive[2 * TAR_BLOCK] = { 0 };

	HOLDS(request->options.max > TAR_TEXT_MAX && request->options.max < 2 * TAR_TEXT_MAX);
	tar_header("file", strlen(text), archive);
	memcpy(archive + TAR_BLOCK, text, strlen(text) + 1);
	fake_piece(request, 200, (const char *)archive, sizeof(archive));
	fake_end(request, 0, 200);
}

/* Sends the header of a directory in two pieces; the archive does not end. */
static void send_directory(struct http_request *request)
{
	unsigned char header[TAR_BLOCK];

	tar_directory("/",
		      strstr(request->url, "path=/d") ? &stored
						      : &(struct file_access){ 0, 0, 0755 },
		      header);
	fake_piece(request, 200, (const char *)header, 100);
	fake_piece(request, 200, (const char *)header + 100, TAR_BLOCK - 100);
	if (!request->over)
		ok(false, "the transfer ends after the directory's header");
	fake_end(request, -ECANCELED, 0);
}

static void record_step(const struct http_request *request)
{
	static const char end_marker[2 * TAR_BLOCK];
	struct file_access access;

	strbuf_printf(&steps, "%s %s", request->method, strstr(request->url, "/c/") + 3);
	if (request->options.size == 3 * TAR_BLOCK &&
	    memcmp(request->body + TAR_BLOCK, end_marker, sizeof(end_marker)) == 0 &&
	    tar_read_directory(request->body, TAR_BLOCK, &access) == 0)
		strbuf_printf(&steps, " %d:%d %o", (int)access.uid, (int)access.gid,
			      (unsigned)access.mode);
	strbuf_puts(&steps, "; ");
}

static void serve(const struct row *row, struct http_request *request)
{
	bool faulty = row->fault && strstr(request->url, row->fault);

	if (streq(request->method, "PUT") && !(row->ignored && strstr(request->url, row->ignored)))
		tar_read_directory(request->body, TAR_BLOCK, &stored);
	if (faulty && row->status < 0)
		fake_end(request, row->status, 0);
	else if (faulty)
		respond_message(request, row->status, "refusal");
	else if (strstr(request->url, "/json"))
		respond(request, 200, json_pack("{s:{s:s*}}", "Config", "User", row->user));
	else if (strstr(request->url, "passwd"))
		send_file(request, "root:x:0:0\napp:x:7:8\n");
	else if (strstr(request->url, "group"))
		send_file(request, "web:x:9:\n");
	else if (request->on_body)
		send_directory(request);
	else
		fake_end(request, 0, 200);
}

static void on_done(int error, const char *reason, void *userdata)
{
	strbuf_puts(&steps, !error ? "done" : error == -EAGAIN ? "retry" : "failed");
	*(char **)userdata = xstrdup(reason);
}

static const struct row rows[] = {
	{ "an existing volume without settings", DATA, "'volumes':{'data':{}}", .expected = NULL },
	{ "a read-only volume and a tmpfs",
	  "{'volume':'data','target':'/d','readonly':true},{'tmpfs':'1M','target':'/t'}", OWNED,
	  .expected = NULL },
	{ "an owner", DATA, OWNED, .expected = INSPECT READ WRITE("1:2 755") "done" },
	{ "an engine that skips the entry `/`", DATA, OWNED,
	  INSPECT READ WRITE("1:2 755") NAMED("1:2 755") "done", .ignored = "path=/d" },
	{ "an engine that skips every entry", DATA, OWNED,
	  INSPECT READ WRITE("1:2 755") NAMED("1:2 755") "failed",
	  .ignored = "path=", .reason = "reported success, but left 0:0" },
	{ "only the user differs", DATA, "'volumes':{'data':{'owner':'1:0'}}",
	  .expected = INSPECT READ WRITE("1:0 755") "done" },
	{ "only the group differs", DATA, "'volumes':{'data':{'owner':'0:2'}}",
	  .expected = INSPECT READ WRITE("0:2 755") "done" },
	{ "only the mode differs", DATA, "'volumes':{'data':{'perm':'700'}}",
	  .expected = INSPECT READ WRITE("0:0 700") "done" },
	{ "nothing differs", DATA, "'volumes':{'data':{'perm':'755'}}",
	  .expected = INSPECT READ "done" },
	{ "Podman initializes the container first, and always gets the owner", DATA,
	  "'volumes':{'data':{'perm':'755'}}", INSPECT INIT PUT("0:0 755") "done", .podman = true },
	{ "Podman initializes nothing if no volume changes", DATA, NEW, INSPECT "done",
	  .podman = true },
	{ "each volume with settings is handled",
	  "{'tmpfs':'1M','target':'/t'},{'volume':'a','target':'/a'}," DATA
	  ",{'volume':'b','target':'/b'}",
	  "'volumes':{'a':{'perm':'755'},'data':{'perm':'700'},'b':{'perm':'755'}}",
	  .expected = INSPECT
	  "GET archive?path=/a/.; " READ WRITE("0:0 700") "GET archive?path=/b/.; done" },
	{ "a new volume without a user", DATA, NEW, INSPECT "done", .user = "" },
	{ "a new volume for root", DATA, NEW, INSPECT USERS "done", .user = "root" },
	{ "a new volume for another user", DATA, NEW, INSPECT USERS READ WRITE("7:8 755") "done",
	  .user = "app" },
	{ "with a group", DATA, NEW, INSPECT USERS READ WRITE("7:9 755") "done",
	  .user = "app:web" },
	{ "an existing volume keeps its owner", DATA, "'volumes':{'data':{'perm':'700'}}",
	  INSPECT USERS READ WRITE("0:0 700") "done", .user = "app" },
	{ "an unknown user", DATA, NEW, INSPECT USERS "done", .user = "other", .warnings = 1 },
	{ "a numeric user needs no files", DATA, NEW, INSPECT USERS READ WRITE("1:0 755") "done",
	  .user = "1", .fault = "/etc/", .status = 404 },
	{ "a missing container", DATA, OWNED, INSPECT "failed", .fault = "/json", .status = 404,
	  .reason = "refusal" },
	{ "an unreachable engine", DATA, OWNED, INSPECT "retry", .fault = "/json",
	  .status = -EPIPE },
	{ "an oversized /etc/passwd is ignored", DATA, NEW,
	  INSPECT USERS READ WRITE("1:0 755") "done", .user = "1", .fault = "passwd",
	  .status = -EFBIG },
	{ "an unreadable /etc/group", DATA, NEW, INSPECT USERS "failed", .user = "app",
	  .fault = "group", .status = 500 },
	{ "a refused initialization", DATA, OWNED, INSPECT "POST init; failed", .podman = true,
	  .fault = "/init", .status = 404 },
	{ "a refused read", DATA, OWNED, INSPECT READ "failed", .fault = "/d/.", .status = 500,
	  .reason = "data: refusal" },
	{ "a broken read", DATA, OWNED, INSPECT READ "retry", .fault = "/d/.", .status = -EPIPE,
	  .reason = "data: it broke off" },
	{ "an answer that is not an archive", DATA, OWNED, INSPECT READ "failed", .fault = "/d/.",
	  .status = 200, .reason = "invalid" },
	{ "a refused write", DATA, OWNED, INSPECT READ PUT("1:2 755") "failed", .fault = "UIDGID",
	  .status = 300, .reason = "data: refusal" },
	{ "a broken write", DATA, OWNED, INSPECT READ PUT("1:2 755") "retry", .fault = "UIDGID",
	  .status = -EPERM, .reason = "data: it broke off" },
};

static void try_row(const struct row *row)
{
	_cleanup_free_ char *reason = NULL,
			    *text = xasprintf(
				    "{%s,'instance':'" WEB
				    "','service':{'name':'web','image':'x','mounts':[%s]},%s}",
				    command(&(struct deploy_of){ "d1", 1, 1 }), row->mounts,
				    row->volumes);
	_cleanup_json_ json_t *json = json_of(text);
	_cleanup_(agent_start_freep) struct agent_start *order = NULL;
	struct engine_request *request = NULL;
	struct ownership *ownership;

	HOLDS(codec_decode_new(&agent_start_schema, json, CODEC_LENIENT, (void **)&order, NULL) ==
	      0);
	engine.podman = row->podman;
	stored = (struct file_access){ 0, 0, 0755 };
	world_begin();
	ownership = ownership_new(agentd, "c", order->service, VOLUME_SET(order), &request, on_done,
				  &reason);
	for (struct http_request *next; (next = pending("/containers/c/"));) {
		record_step(next);
		serve(row, next);
	}
	is(steps.text, row->expected, row->name);
	if (row->reason)
		has_part(reason, row->reason, "  with the reason");
	is_logged("/etc/passwd", row->warnings, "  a warning is logged only for an unknown user");
	ok(!request, "  no request remains");
	ownership_free(ownership);
	strbuf_clear(&steps);
	world_end();
}

/* Starts an instance or a pre_deploy command with the volume `data`. */
static void order(bool run, const char *volumes)
{
	ask(run ? SUBJECT_AGENT_RUN : SUBJECT_AGENT_START,
	    "{%s,'instance':'" WEB "','service':{'name':'web','image':'x','mounts':[" DATA
	    "],'pre_deploy':{'command':['x']}," RUNNING "},%s}",
	    command(&d1), volumes);
}

static void begin(const char *hold)
{
	world_with_deploy(&d1);
	strv_push(&engine.volumes, xstrdup("ployz.shop.data"));
	engine.hold = hold;
}

static void before_start(bool run)
{
	const char *name = run ? RUN : WEB;

	printf("# %s\n", name);
	begin("/archive");
	stored = (struct file_access){ 0, 0, 0755 };
	order(run, OWNED);
	send_directory(awaited("/archive"));
	settle();
	is(engine_state(name), "created", "the container waits for the owner of its volume");
	answer_held("/archive", 200, NULL);
	is(engine_state(name), "created", "and until it is read back");
	stored = (struct file_access){ 1, 2, 0755 };
	send_directory(awaited("/archive"));
	settle();
	is(engine_state(name), "running", "then it starts");
	world_end();

	begin("/archive");
	order(run, OWNED);
	answer_held("/archive", 500, "{'message':'refusal'}");
	ok(!pending("/archive"), "a refused change is not repeated");
	is_asked("/start", 0, "and prevents the start");
	order(run, OWNED);
	has_part(answer.text, "data: refusal", "the deploy gets the reason");
	if (run)
		has_part(answer.text, "\"exit_code\":-1,", "and no exit code");
	world_end();

	begin("/archive");
	order(run, OWNED);
	agentd_kill();
	engine.hold = NULL;
	agentd_begin();
	is_asked("/start", 0, "a restarted agentd does not start the container unrequested");
	world_end();

	world_with_deploy(&d1);
	order(run, OWNED);
	order(run, OWNED);
	has_part(answer.text, "ployz.shop.data", "a missing volume is named");
	if (run)
		has_part(answer.text, "\"exit_code\":-1,", "without an exit code");
	is_asked("/containers/create", 0, "and no container is created");
	world_end();

	begin("/volumes/");
	order(run, OWNED);
	ask_ref(SUBJECT_AGENT_REMOVE, &d1, name);
	engine.hold = NULL;
	settle();
	is_asked("/containers/create", 0,
		 "a removal during the volume check prevents the creation");
	world_end();
}

static void engine_outage(void)
{
	begin(WEB "/json");
	order(false, OWNED);
	answer_held(WEB "/json", -EPIPE, NULL);
	engine.hold = "/archive";
	pass(SECOND);
	is_state(WEB, "created", "an outage of the engine does not fail the instance");
	answer_held("/archive", -EPIPE, NULL);
	pass(5 * SECOND);
	is_state(WEB, "created", "nor does an outage while the volume's directory is read");
	stored = (struct file_access){ 0, 0, 0755 };
	send_directory(awaited("/archive"));
	answer_held("/archive", 200, NULL);
	stored = (struct file_access){ 1, 2, 0755 };
	send_directory(awaited("/archive"));
	settle();
	is(engine_state(WEB), "running", "the change is repeated afterwards");
	world_end();
}

/* An extended header that announces more data than any real one has. */
static void endless_header(void)
{
	static char data[64 * 1024];
	struct http_request *request;

	begin("/archive");
	order(false, OWNED);
	request = awaited("/archive");
	tar_header("x", 1 << 20, (unsigned char *)data);
	data[156] = 'x'; /* the type */
	fake_piece(request, 200, data, sizeof(data) - 1);
	ok(!request->over, "an incomplete header is read up to 64 KiB");
	fake_piece(request, 200, data, 1);
	ok(request->over, "but no further");
	pass(SECOND);
	has_reason("invalid", "the instance fails");
	world_end();
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		try_row(&rows[i]);
	before_start(false);
	before_start(true);
	engine_outage();
	endless_header();
	return surroundings_done();
}
