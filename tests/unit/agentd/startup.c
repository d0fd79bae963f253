/* Tests agentd's main function and its state directory: damaged and unwritable files, and the
 * containers that agentd starts after a reboot. */
#include "agentd/engine/resolver.h"
#include "tests/lib/surroundings.h"

#include <sys/resource.h>
#include <sys/stat.h>

static struct deploy_of d1;

/* --- the program */

int program_main(int argc, char **argv);

static const struct program_row {
	const char *name;
	int options, bus, loop; /* results of the daemon skeleton's functions */
	bool restore, early, damaged;
	int exit;
	const char *steps;
} *program, programs[] = {
	{ "a signal stops agentd", 1, 1, 0, .steps = "bus loop " },
	{ "an error stops it", 1, 1, -EIO, .exit = 1, .steps = "bus loop " },
	{ "--version", 0, 1, 0, .steps = NULL },
	{ "invalid options", -EINVAL, 1, 0, .exit = 1 },
	{ "--restore-filter", 1, 1, 0, .restore = true, .steps = "restore " },
	{ "a signal while it waits for the bus", 1, 0, 0, .early = true, .steps = "bus " },
	{ "the bus refuses it", 1, -EACCES, 0, .exit = 1, .steps = "bus " },
	{ "it starts before the bus is reachable", 1, 1, 0, .early = true, .steps = "bus loop " },
	{ "its state is damaged", 1, 1, 0, .damaged = true, .exit = 1, .steps = "bus " },
};
static struct strbuf steps;

int daemon_new(_unused_ const char *name, _unused_ const char *summary,
	       const struct config_row *rows, _unused_ daemon_check_fn check, void *to,
	       _unused_ int argc, _unused_ char **argv, struct daemon **ret)
{
	struct agentd_config *config = to;

	config_init(rows, config);
	free(config->daemon.state);
	config->daemon.state = xstrdup(state_directory);
	free(config->daemon.machine);
	config->daemon.machine = xstrdup(MACHINE);
	free(config->isolation);
	config->isolation = xstrdup(FILTER_OFF);
	config->restore_filter = program->restore;
	*ret = &daemon_;
	return program->options;
}

int daemon_open_bus(struct daemon *daemon)
{
	strbuf_puts(&steps, "bus ");
	if (program->early)
		HOLDS(daemon->without_bus(daemon->without_bus_userdata) == 0);
	return program->bus;
}

int daemon_loop(struct daemon *daemon)
{
	strbuf_puts(&steps,
		    store.follows && daemon->health_ops ? "loop " : "loop without a start ");
	return program->loop;
}

void daemon_free(_unused_ struct daemon *daemon)
{
}

int filter_restore(_unused_ const struct agentd_config *config)
{
	strbuf_puts(&steps, "restore ");
	return 0;
}

static void main_function(void)
{
	json_free_t release;

	for (program = programs; program < programs + ARRAY_SIZE(programs); program++) {
		world_begin();
		agentd_kill();
		if (program->damaged)
			state_replace("locks.json", "[]");
		is_int(program_main(0, NULL), program->exit, program->name);
		is(steps.text, program->steps, "  its steps");
		strbuf_clear(&steps);
		world_end();
	}
	json_get_alloc_funcs(NULL, &release);
	ok(release == free_wiped, "JSON memory is wiped when it is freed");
}

/* --- state files */

static void damaged_state(void)
{
	static const struct {
		const char *file, *content; /* NULL: a directory */
		bool starts;
	} rows[] = {
		{ "locks.json", "{", false },
		{ "locks.json", NULL, false },
		{ "locks.json", "{\"shop\":{\"epoch\":0,\"ran\":{\"a\":1},\"removed\":[1]}}",
		  true },
		{ "containers.json", "{}", false },
		{ "containers.json", NULL, false },
		{ "containers.json", "{\"containers\":{\"a\":1},\"restart\":[\"b\"]}", true },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		world_begin();
		agentd_kill();
		state_replace(rows[i].file, rows[i].content);
		is_int(agentd_new(&daemon_, &config_, &agentd) == 0, rows[i].starts,
		       rows[i].content ? rows[i].content : "a directory");
		is_logged(rows[i].file, !rows[i].starts, "  only an unusable file is logged");
		world_end();
	}
}

static void world_with_web(const char *more)
{
	world_with_deploy(&d1);
	ask_start(&d1, "web", 0, more);
	pass(3 * SECOND);
}

static void unwritable_locks(void)
{
	struct deploy_of d2 = { "d2", 6, 0 };
	struct failure failure = FAILURE_INIT;

	world_with_web(RUNNING);
	state_replace("locks.json", NULL);
	take_lock(&d1);
	is_answer("ok", "the renewal of a lock needs no write");
	ask(SUBJECT_AGENT_LOCK, "{%s,'holder':'m1','reserve':{'cpus':1}}", command(&d1));
	is_answer("FAILED", "a changed reservation does");
	has_part(answer.failure.message, strerror(EISDIR), "  with the reason");
	has_part(log_lines, "locks.json", "  which is logged");
	has_part(status_now(), "\"held\":false", "the unsaved lock is released");
	is(engine_find(WEB)->policy, "unless-stopped", "which ends the deploy for its instances");
	rmdir(state_path("locks.json"));
	open_deploy(&d2, "d1", "web/0/" WEB "/d1");
	take_lock(&d2);
	state_replace("locks.json", NULL);
	ask_ref(SUBJECT_AGENT_STOP, &d2, WEB);
	is_answer("FAILED", "a stop that cannot be recorded is refused");
	is(engine_state(WEB), "running", "and not executed");
	agentd->locks.error = -ENOSPC;
	locks_failure(agentd, &failure);
	has_part(failure.message, "full", "a full disk has its own message");
	failure_clear(&failure);
	world_end();
}

static void is_file(const char *name, const char *content, unsigned mode)
{
	_cleanup_free_ char *text = NULL;
	struct stat info = { 0 };

	file_read(state_path(name), 1024, &text, NULL);
	is(text, content, name);
	stat(state_path(name), &info);
	is_int(info.st_mode & 0777, mode, "  its mode");
}

#define FILES RUNNING ",'files':{'/a':'first','/b':''}"
#define ORDER "orders/" WEB ".json"

static void instance_files(void)
{
	_cleanup_free_ char *body = NULL, *machine = files_read_resolver();
	_cleanup_(resolver_clear) struct resolver resolver = resolver_of(machine, "shop");
	_cleanup_free_ char *resolver_file = resolver_text(&resolver, "10.101.1.1");

	world_with_web(FILES);
	is_file("files/" WEB "/0", "first", 0444);
	is_file("files/" WEB "/1", "", 0444);
	is_file("files/" WEB "/resolv.conf", resolver_file, 0644);
	agentd_restart();
	ok(state_exists(ORDER) && state_exists("files/" WEB),
	   "a restart keeps an instance's files");
	ask_ref(SUBJECT_AGENT_REMOVE, &d1, WEB);
	ok(!state_exists(ORDER) && !state_exists("files/" WEB), "a removal deletes them");
	ok(!records_id(agentd->records, WEB), "and the record");
	state_replace(ORDER, "{}");
	state_replace("orders/.json", "");
	state_replace("orders/" WEB ".text", "");
	state_replace("files/" WEB, NULL);
	agentd_restart();
	ok(!state_exists(ORDER) && !state_exists("files/" WEB),
	   "so does a restart, if they remain");
	ok(state_exists("orders/.json") && state_exists("orders/" WEB ".text"), "other files stay");
	world_end();

	engine.podman = true;
	world_with_web(FILES);
	body = json_text(engine_find(WEB)->body);
	lacks_part(body, "resolv.conf", "Podman's own resolv.conf is used");
	world_end();

	engine.podman = true;
	world_with_deploy(&d1);
	state_replace("files/" WEB "/0", NULL);
	ask_start(&d1, "web", 0, FILES);
	has_reason(strerror(EISDIR), "a file that cannot be written fails the instance");
	world_end();
}

static void unreadable_orders(void)
{
	static const struct {
		const char *content, *logged;
	} rows[] = { { "{\"namespace\":7}", "namespace: " }, { NULL, ORDER } };

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		world_with_web(RUNNING);
		state_replace(ORDER, rows[i].content);
		agentd_restart();
		is_logged(rows[i].logged, 1, "an unreadable start request is logged");
		engine_die(WEB, 1);
		pass(3 * SECOND);
		is_state(WEB, "ready", "the service is taken from the container's label");
		world_end();
	}
	world_with_web(RUNNING);
	unlink(state_path(ORDER));
	agentd_restart();
	is_logged(ORDER, 0, "a missing one is not logged");
	world_end();
}

static void seen_files(void)
{
	world_with_web(RUNNING);
	state_replace("seen-images", NULL);
	problems_after(1);
	is_logged("seen-images", 1, "an unreadable list of images is logged");
	problems_after(3);
	is_logged("seen-images", 2, "so is a failed write, which happens only after a change");
	world_end();
}

static void is_saved(const char *part, bool saved, const char *name)
{
	_cleanup_free_ char *text = NULL;

	pass(SECOND);
	HOLDS(file_read(state_path("containers.json"), 4096, &text, NULL) == 0);
	(saved ? has_part : lacks_part)(text, part, name);
}

static void saved_records(void)
{
	world_begin();
	records_created(agentd->records, "shop.a", "id1");
	is_saved("id1", true, "a container's id is saved");
	records_set_restart(agentd->records, "shop.a", true);
	is_saved("[\"shop.a\"]", true, "so is its need for a restart");
	state_replace("containers.json", "unchanged");
	records_created(agentd->records, "shop.a", "id1");
	records_set_restart(agentd->records, "shop.a", true);
	is_saved("unchanged", true, "nothing is written without a change");
	records_expect(agentd->records, "shop.b");
	records_set_uncertain(agentd->records, "shop.b");
	is_saved("shop.b", true, "a name is saved");
	records_remove(agentd->records, "shop.a");
	is_saved("shop.a", false, "so is a removal");
	records_remove(agentd->records, "shop.b");
	records_forget(agentd->records, "shop");
	is_saved("shop.b", false, "and the end of an uncertain record");
	world_end();
}

/* --- after a reboot, without the bus */

static void reboots(void)
{
	static const struct {
		const char *name, *restart, *state;
		int64_t exit_code;
		bool podman, foreign;
		size_t starts;
	} rows[] = {
		{ "an interrupted container is started", "on-failure", "exited", 255, true, false,
		  1 },
		{ "but not after a success", "on-failure", "exited", 0, true, false, 0 },
		{ "or without a restart policy", "no", "exited", 255, true, false, 0 },
		{ "or if it is running", "always", "running", 0, true, false, 0 },
		{ "or if it is another machine's", "always", "exited", 255, true, true, 0 },
		{ "Docker starts its containers itself", "always", "exited", 255, false, false, 0 },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *more = xasprintf(RUNNING ",'restart':'%s'", rows[i].restart);
		struct container *c;

		engine.podman = rows[i].podman;
		world_with_web(more);
		ask_unlock(&d1);
		pass(SECOND);
		agentd_kill();
		c = engine_find(WEB);
		c->state = rows[i].state;
		c->exit_code = rows[i].exit_code;
		if (rows[i].foreign)
			json_object_set_new(c->labels, "ployz.machine", json_string("m2"));
		strbuf_clear(&engine.asked);
		free(steal(log_lines));
		HOLDS(agentd_new(&daemon_, &config_, &agentd) == 0);
		pass(SECOND);
		is_asked("/start", rows[i].starts, rows[i].name);
		is_logged(WEB, rows[i].starts, "  each start is logged");
		world_end();
	}
}

/* --- secrets */

/* Returns the fields of a sealed value, owned by the caller. */
static char *sealed_text(const char *name, const char *value)
{
	_cleanup_free_ char *public_key = secret_public_key(agentd->key);
	struct secret_value_key key;
	_cleanup_free_ char *text =
		secret_seal(&(struct secret_about){ "shop", name, 1 }, value, strlen(value), &key);
	_cleanup_free_ char *wrapped = secret_wrap(&key, public_key);

	return xasprintf("{'name':'%s','version':1,'value':'%s','key':'%s'}", name, text, wrapped);
}

static void start_with_secret(void)
{
	_cleanup_free_ char *sealed = NULL;

	world_with_deploy(&d1);
	sealed = sealed_text("key", "hidden");
	ask(SUBJECT_AGENT_START,
	    "{%s,'instance':'" WEB "','secrets':[%s],'service':{'name':'web','image':'x'," RUNNING
	    ",'files':{'/key':{'secret':'key','version':1}}}}",
	    command(&d1), sealed);
	pass(3 * SECOND);
}

static void secret_files(void)
{
	_cleanup_free_ char *directory = xasprintf("%s/" WEB, config_.secrets);

	start_with_secret();
	ok(access(directory, F_OK) == 0, "a running instance has its secret files");
	ask_ref(SUBJECT_AGENT_STOP, &d1, WEB);
	ok(access(directory, F_OK) < 0, "a stopped one does not");
	ask_ref(SUBJECT_AGENT_RESUME, &d1, WEB);
	ok(access(directory, F_OK) == 0, "until it is resumed");
	ask_ref(SUBJECT_AGENT_STOP, &d1, WEB);
	unlink(state_path(ORDER));
	ask_ref(SUBJECT_AGENT_RESUME, &d1, WEB);
	is_state(WEB, "failed", "it fails without its saved start request");
	is(engine_state(WEB), "exited", "and is not started");
	world_end();

	start_with_secret();
	agentd_kill();
	directory_remove(directory);
	container_end(engine_find(WEB), 255, "exited");
	HOLDS(agentd_new(&daemon_, &config_, &agentd) == 0);
	secret_text_free(steal(agentd->key));
	pass(SECOND);
	is(engine_state(WEB), "exited", "after a reboot, no container starts without its secrets");
	is_logged("shop/key", 1, "the reason is logged");
	agentd_restart();
	pass(3 * SECOND);
	is_state(WEB, "ready", "with the key, the instance runs again");
	engine_remove(WEB);
	settle();
	ok(access(directory, F_OK) < 0, "the files are deleted with the container");
	world_end();
}

static void registry_logins(void)
{
	static const struct {
		const char *name, *value, *fields;
		bool pulls, sent;
	} rows[] = {
		{ "credentials are sent to their registry", "a:b", "", true, true },
		{ "but not to another one", "a:b", ",'reference':'b.test/x@sha256:1'", true,
		  false },
		{ "invalid credentials fail the request", "a", "", false, false },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *sealed = NULL;
		const struct http_request *pull;

		world_with_deploy(&d1);
		engine.no_image = true;
		engine.hold = "/images/create";
		sealed = sealed_text("registry.a.test", rows[i].value);
		ask(SUBJECT_AGENT_PREPARE,
		    "{%s,'image':'a.test/x','login':%s,'login_namespace':'shop'%s}", command(&d1),
		    sealed, rows[i].fields);
		pull = pending("/images/create");
		ok(rows[i].pulls ? pull && !!pull->header == rows[i].sent
				 : !pull && strstr(answer.text, "\"failed\""),
		   "%s", rows[i].name);
		world_end();
	}
}

static void with_key(void)
{
	char directory[] = "/dev/shm/plt.XXXXXX";
	_cleanup_(secret_text_freep) char *key = secret_private_key();
	_cleanup_free_ char *path = NULL, *text = xasprintf("key = %s\n", key);

	if (!mkdtemp(directory)) {
		skip("secrets", "/dev/shm cannot be written");
		return;
	}
	path = xasprintf("%s/agentd.conf", directory);
	HOLDS(file_write_atomic(path, text, strlen(text), 0600) == 0);
	config_.secrets = config_.daemon.credentials = directory;
	secret_files();
	registry_logins();
	config_.secrets = config_.daemon.credentials = NULL;
	directory_remove(directory);
}

/* A hard limit cannot be raised again, so this test is the last one. */
static void inherited_limits(void)
{
	struct container_context context;

	world_begin();
	HOLDS(setrlimit(RLIMIT_NOFILE, &(struct rlimit){ 100, 200 }) == 0);
	container_context_fill(agentd, &context);
	is_int((long long)context.nofile, 200,
	       "containers get at most agentd's hard limit of files");
	world_end();
}

int main(void)
{
	umask(022);
	main_function();
	damaged_state();
	unwritable_locks();
	instance_files();
	unreadable_orders();
	seen_files();
	saved_records();
	reboots();
	with_key();
	inherited_limits();
	return surroundings_done();
}
