/* Tests that agentd decrypts secrets for a starting instance, keeps them only in memory, and can
 * decrypt them again from its stored state. */
#include <linux/magic.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <sys/vfs.h>
#include <sys/wait.h>
#include <unistd.h>

#include "agentd/agentd.h"
#include "tests/tap.h"

#define INSTANCE "shop-web-0-d1"

static struct agentd_config config;
static struct agentd agentd = { .config = &config };

/* A value that is sealed for this machine; owned by the caller. */
static struct sealed sealed_of(const char *ns, const char *name, int64_t version, const char *value,
			       size_t size)
{
	const struct secret_about about = { ns, name, version };
	_cleanup_free_ char *public = secret_public_key(agentd.key);
	struct secret_value_key key;
	struct sealed sealed = { xstrdup(name), version, NULL, NULL };

	sealed.value = secret_seal(&about, value, size, &key);
	sealed.key = secret_wrap(&key, public);
	return sealed;
}

static struct agent_start *order_of(const char *service)
{
	_cleanup_free_ char *text = xasprintf(
		"{\"namespace\":\"shop\",\"epoch\":4,\"deploy\":\"d1\",\"generation\":1,"
		"\"opened\":7,\"instance\":\"" INSTANCE "\",\"service\":{\"name\":\"web\","
		"\"image\":\"i\",%s}}",
		service);
	void *order = NULL;
	struct failure failure = FAILURE_INIT;

	if (codec_parse(&agent_start_schema, text, strlen(text), CODEC_LENIENT, &order, &failure) <
	    0) {
		printf("Bail out! %s: %s\n", failure.path ? failure.path : "", failure.message);
		exit(1);
	}
	return order;
}

#define BOTH                                                                               \
	"\"env\":{\"PLAIN\":\"x\",\"P\":{\"secret\":\"db\",\"version\":2}},"               \
	"\"files\":{\"/plain\":\"x\",\"/key\":{\"secret\":\"key\",\"version\":1,\"mode\":" \
	"\"0400\"}}"

static void add(struct agent_start *order, struct sealed sealed)
{
	*array_add(order->secrets, order->n_secrets) = sealed;
}

static int open_order(const struct agent_start *order, struct pairs *env, struct failure *failure)
{
	const struct sealed_list from = { order->command.ns, order->secrets, order->n_secrets };

	return secrets_open(&agentd, INSTANCE, order->service, &from, env, failure);
}

static void test_open(void)
{
	_cleanup_free_ char *path = xasprintf("%s/" INSTANCE "/1", config.secrets);
	_cleanup_free_ char *stored = xasprintf("%s/orders/" INSTANCE ".json", config.daemon.state);
	struct agent_start *order = order_of(BOTH);
	struct pairs env = { NULL, 0 };
	char *text = NULL;
	struct stat st;

	add(order, sealed_of("shop", "db", 2, "hidden", 6));
	add(order, sealed_of("shop", "key", 1, "a\0b", 3));
	is_int(open_order(order, &env, NULL), 0, "secrets are opened");
	is(pairs_get(&env, "P"), "hidden", "a variable");
	is_int((long long)env.count, 1, "only what is secret");
	ok(file_read(path, 100, &text, NULL) == 0 && memcmp(text, "a\0b", 3) == 0,
	   "a file, byte for byte");
	ok(stat(path, &st) == 0 && (st.st_mode & 0777) == 0400, "with its mode");
	secrets_close(&agentd, INSTANCE);
	ok(access(path, F_OK) < 0, "closed: the file is gone");

	is_int(order_save(&agentd, order), 0, "the order is stored");
	ok(stat(stored, &st) == 0 && (st.st_mode & 0777) == 0600, "for agentd alone");
	is_int(secrets_open_again(&agentd, INSTANCE, order->service, NULL), 0,
	       "the file is made again from it");
	ok(access(path, F_OK) == 0, "and is there");
	secrets_close(&agentd, INSTANCE);
	order_remove(&agentd, INSTANCE);
	ok(secrets_open_again(&agentd, INSTANCE, order->service, NULL) < 0, "not without it");
	free(text);
	pairs_free(&env);
	agent_start_free(order);
}

static const struct {
	const char *name, *ns, *secret;
	int64_t version;
	const char *error;
} refused[] = {
	{ "a secret that was not sent (the order)", "shop", "other", 2, "did not send it" },
	{ "another version (the order)", "shop", "db", 3, "did not send it" },
	{ "a value of another namespace (associated data)", "blog", "db", 2, "belongs to another" },
};

static void test_refusals(void)
{
	_cleanup_(secret_text_freep) char *mine = agentd.key;
	const char *const safe = config.secrets;
	struct agent_start *order;
	struct failure failure = FAILURE_INIT;
	struct pairs env = { NULL, 0 };
	struct statfs fs;

	for (size_t i = 0; i < ARRAY_SIZE(refused); i++) {
		order = order_of(BOTH);
		add(order, sealed_of("shop", "key", 1, "k", 1));
		add(order, sealed_of(refused[i].ns, refused[i].secret, refused[i].version, "x", 1));
		ok(open_order(order, &env, &failure) < 0 &&
			   strstr(failure.message, refused[i].error),
		   "refused: %s", refused[i].name);
		agent_start_free(order);
	}
	order = order_of("\"env\":{\"P\":{\"secret\":\"db\",\"version\":2}}");
	add(order, sealed_of("shop", "db", 2, "a\0b", 3));
	ok(open_order(order, &env, &failure) < 0 && strstr(failure.message, "NUL byte"),
	   "refused: a variable with a zero byte");
	agentd.key = secret_private_key();
	ok(open_order(order, &env, &failure) < 0 && strstr(failure.message, "not sealed to"),
	   "refused: opening with another machine's key (sealed boxes)");
	secret_text_free(agentd.key);
	agentd.key = NULL;
	ok(open_order(order, &env, &failure) < 0 && strstr(failure.message, "has no key"),
	   "nor without a key");
	agentd.key = xstrdup(mine);
	agent_start_free(order);

	order = order_of("\"files\":{\"/key\":{\"secret\":\"key\",\"version\":1}}");
	add(order, sealed_of("shop", "key", 1, "k", 1));
	chmod(safe, 0755);
	ok(open_order(order, &env, &failure) < 0 && strstr(failure.message, "other users"),
	   "refused: a directory that others can read (its mode)");
	chmod(safe, 0700);
	secrets_close(&agentd, INSTANCE);
	config.secrets = config.daemon.state;
	if (statfs(config.secrets, &fs) == 0 && fs.f_type == TMPFS_MAGIC)
		skip("a directory on a disk", "/tmp is in memory");
	else
		ok(open_order(order, &env, &failure) < 0 &&
			   strstr(failure.message, "not on a tmpfs"),
		   "refused: a directory on a disk (its file system)");
	secrets_close(&agentd, INSTANCE);
	config.secrets = (char *)safe;
	agent_start_free(order);
	failure_clear(&failure);
	pairs_free(&env);
}

static void test_fields(void)
{
	static const char *const rows[][2] = {
		{ "{\"f\":\"value\"}", "value" },
		{ "{\"f\":\"\"}", "" },
		{ "{\"f\":1}", " the field is not a string" },
		{ "{\"g\":\"value\"}", " the secret has no such field" },
		{ "value", " the secret is not a JSON object" },
		{ "{\"f\":\"a\\u0000\"}", " the value contains a NUL byte" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(agent_start_freep) struct agent_start *order = order_of(
			"\"env\":{\"P\":{\"secret\":\"db\",\"version\":2,\"field\":\"f\"}}");
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		_cleanup_(secrets_forget) struct pairs env = { NULL, 0 };
		int r;

		add(order, sealed_of("shop", "db", 2, rows[i][0], strlen(rows[i][0])));
		r = open_order(order, &env, &failure);
		is(r < 0 ? strchr(failure.message, ':') + 1 : pairs_get(&env, "P"), rows[i][1],
		   rows[i][0]);
	}
}

/* --- decrypted values do not stay in agentd's memory */

#define VALUE_SIZE 96
#define END_SIZE 32
/* The search uses the end of the value, because free() overwrites its beginning. This program's own
 * variables are searched too. */
static char inverted[END_SIZE];

static struct sealed sealed_value(void)
{
	char value[VALUE_SIZE];
	struct sealed sealed;

	srandom((unsigned)getpid());
	for (size_t i = 0; i < VALUE_SIZE; i++)
		value[i] = (char)('a' + random() % 26);
	for (size_t i = 0; i < END_SIZE; i++)
		inverted[i] = (char)~value[VALUE_SIZE - END_SIZE + i];
	sealed = sealed_of("shop", "db", 2, value, VALUE_SIZE);
	explicit_bzero(value, sizeof(value));
	return sealed;
}

static size_t copies_between(const char *at, const char *end)
{
	size_t found = 0;

	for (; at + END_SIZE <= end; at++) {
		size_t n = 0;

		while (n < END_SIZE && at[n] == (char)~inverted[n])
			n++;
		found += n == END_SIZE;
	}
	return found;
}

/* Searches for the value in all writable memory, except the unused part of the stack, which the
 * next calls overwrite. */
static size_t copies(void)
{
	const char *frame = __builtin_frame_address(0);
	FILE *maps = fopen("/proc/self/maps", "re");
	char line[512], access[5];
	void *from, *to;
	size_t found = 0;

	while (maps && fgets(line, sizeof(line), maps))
		if (sscanf(line, "%p-%p %4s", &from, &to, access) == 3 && str_starts(access, "rw"))
			found += copies_between(strstr(line, "[stack]") ? frame : from, to);
	if (maps)
		fclose(maps);
	return found;
}

/* An engine that answers one request with its body, as an inspection shows the variables. */
static pid_t echo_engine(const char *path)
{
	struct sockaddr_un at = { .sun_family = AF_UNIX };
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	char request[16384] = "", *body;
	size_t size = 0;
	ssize_t n;
	pid_t pid;

	snprintf(at.sun_path, sizeof(at.sun_path), "%s", path);
	if (bind(fd, (struct sockaddr *)&at, sizeof(at)) < 0 || listen(fd, 1) < 0)
		exit(1);
	pid = fork();
	if (pid != 0) {
		close(fd);
		return pid;
	}
	fd = accept(fd, NULL, NULL);
	do {
		n = read(fd, request + size, sizeof(request) - 1 - size);
		size += n > 0 ? (size_t)n : 0;
		request[size] = '\0';
		body = strstr(request, "\r\n\r\n");
	} while (n > 0 && !(body && request[size - 1] == '}'));
	dprintf(fd, "HTTP/1.1 201 Created\r\nContent-Length: %zu%s", strlen(body) - 4, body);
	pause();
	_exit(0);
}

static void on_created(const struct engine_answer *answer, void *userdata)
{
	ok(engine_ok(answer) && json_object_get(answer->json, "Env") && copies() > 1,
	   "the engine's answer has it too");
	sd_event_exit(userdata, 0);
}

static void on_idle(_unused_ struct agentd *idle)
{
}

static void test_forgotten(void)
{
	static const struct engine_ops ops = { .idle = on_idle };
	_cleanup_free_ char *socket = xasprintf("%s/engine", config.daemon.state);
	pid_t pid = echo_engine(socket);
	struct daemon daemon = { 0 };
	struct engine engine = { .agentd = &agentd, .ops = &ops, .socket = socket };
	struct agent_start *order = order_of("\"env\":{\"P\":{\"secret\":\"db\",\"version\":2}}");
	const struct creation creation = { INSTANCE, "10.101.1.2", order, NULL, NULL };
	struct failure failure = FAILURE_INIT;
	sd_event *loop = NULL;
	json_t *body;

	if (sd_event_new(&loop) < 0 || http_new(loop, &agentd.http) < 0)
		exit(1);
	agentd.daemon = &daemon;
	agentd.engine = &engine;
	agentd.network.address = (char *)"10.101.1.1";
	config.network = (char *)"ployz";
	add(order, sealed_value());
	is_int((long long)copies(), 0, "a sealed value is not in memory");
	body = creation_body(&agentd, &creation, &failure);
	is_int((long long)copies(), 1, "opened, only the description of its container has it");
	engine_ask(&engine, "POST", "/containers/create", body, 20000000, on_created, loop, NULL);
	json_decref(body);
	sd_event_loop(loop);
	is_int((long long)copies(), 0, "when the engine has answered, nothing has it any more");
	http_free(agentd.http);
	sd_event_unref(loop);
	agent_start_free(order);
	kill(pid, SIGKILL);
	waitpid(pid, NULL, 0);
	unlink(socket);
}

int main(void)
{
	char memory[] = "/dev/shm/plt.XXXXXX", state[] = "/tmp/plt.XXXXXX";
	_cleanup_free_ char *orders = NULL;

	json_set_alloc_funcs(malloc, free_wiped); /* as agentd does */
	if (!mkdtemp(memory) || !mkdtemp(state)) {
		skip("secrets in memory", "/dev/shm cannot be written");
		return tap_done();
	}
	config.secrets = memory;
	config.daemon.state = state;
	config.daemon.machine = (char *)"m1";
	agentd.key = secret_private_key();
	test_open();
	test_refusals();
	test_fields();
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
	skip("what was opened does not stay in memory", "the sanitizer's own is too large");
#else
	test_forgotten();
#endif
	secret_text_free(agentd.key);
	orders = xasprintf("%s/orders", state);
	directory_remove(orders);
	directory_remove(memory);
	directory_remove(state);
	return tap_done();
}
