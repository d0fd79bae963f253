/* Runs the phases of `meshd --join`: device, handshake, nats-server, admission. */
#include "meshd/join/join.h"
#include "meshd/meshd.h"

#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/utsname.h>
#include <unistd.h>

#define TOKEN_MAX 4096
#define PASSWORD_BYTES 24
#define CONNECT_USEC 100000ull
#define REPEAT "run the command again"

enum join_result { JOIN_WAIT, JOIN_DONE, JOIN_FAILED };

struct join {
	struct daemon *daemon;
	const struct meshd_config *config;
	struct token *token;
	struct join_files files;
	struct identity identity;
	char *public_key; /* this machine's own WireGuard key */
	struct admit_request request;

	size_t phase;
	bool started; /* the phase has started and is being polled */
	struct timer *timer;
	uint64_t deadline; /* expiry of the phase or its current attempt (CLOCK_BOOTTIME) */
	struct failure failure;

	struct child wireguard, nats;
	struct device device;
	/* Device state: the guest's key, with the inviting machine as peer. */
	struct wireguard_device peer;
	unsigned attempt;
	size_t endpoint; /* index of the endpoint that is being tried or has answered */

	char *url, *password; /* for connecting to the temporary server */
	struct bus *bus;
	struct bus_request *asking;
	bool asked; /* a request was sent, and may have been carried out */
	struct admitted *admitted;
	char *nats_version; /* of the inviting machine's store; NULL: unknown */
};

static void expire_in(struct join *join, uint64_t usec)
{
	join->deadline = boot_now_usec() + usec;
}

static bool is_expired(const struct join *join)
{
	return boot_now_usec() >= join->deadline;
}

static void next_step(struct failure *failure, const char *hint)
{
	free(failure->hint);
	failure->hint = xstrdup(hint);
}

/* --- the device */

static void set_peer(struct join *join)
{
	struct mesh_peer inviter = {
		.machine = join->token->machine,
		.public_key = join->token->public_key,
		.endpoint = join->token->endpoints[join->endpoint],
	};
	const struct mesh_peers peers = { .peers = &inviter, .n_peers = 1 };
	struct wireguard_key secret = join->peer.private_key;

	wireguard_device_clear(&join->peer);
	mesh_device(&peers, &secret, 0, &join->peer);
	wireguard_key_clear(&secret);
}

/* Creates the device, its address and the route to the inviting machine; the peer is added
 * later. */
static int apply_device(struct join *join)
{
	struct mesh_peer inviter = { .machine = join->token->machine,
				     .public_key = join->token->public_key };
	const struct mesh_peers peers = { .peers = &inviter, .n_peers = 1 };
	_cleanup_(wireguard_device_clear) struct wireguard_device actual = { .port = 0 };
	_cleanup_(links_clear) struct links links = { .device = NULL };
	struct wireguard_key key;
	struct prefix overlay;
	const struct device_wanted wanted = {
		.device = &join->peer,
		.peers = &peers,
		.overlay = &overlay,
	};
	int r;

	/* The token was validated earlier, so this cannot fail. */
	wireguard_key_parse(join->token->secret, &join->peer.private_key);
	wireguard_key_public(&join->peer.private_key, &key);
	overlay_of(&key, &overlay);
	r = device_apply(&join->device, &wanted, &links, &actual, &join->failure);
	if (r < 0 && r != -EOPNOTSUPP)
		next_step(&join->failure, REPEAT);
	return r;
}

static enum join_result start_device(struct join *join)
{
	char *const argv[] = { (char *)"wireguard-go", (char *)"-f", (char *)JOIN_DEVICE, NULL };

	join->device = (struct device){
		.name = JOIN_DEVICE,
		.mode = (enum wireguard_mode)wireguard_mode_parse(join->config->wireguard),
	};
	if (device_needs_userspace(join->device.mode, JOIN_DEVICE) &&
	    child_start(&join->wireguard, argv, join->files.directory, &join->failure) < 0)
		return JOIN_FAILED;
	return JOIN_DONE;
}

static enum join_result await_device(struct join *join)
{
	expire_in(join, JOIN_PROGRAM_USEC);
	return JOIN_WAIT;
}

static enum join_result refuse_device(struct join *join)
{
	_cleanup_free_ char *why = steal(join->failure.message);

	failure_set(&join->failure, FAILURE_NOT_READY,
		    "load the kernel module (`modprobe wireguard`), or install wireguard-go and "
		    "provide /dev/net/tun",
		    "cannot create the WireGuard device %s: %s%s", JOIN_DEVICE,
		    join->device.mode == WIREGUARD_AUTO
			    ? "the kernel does not support WireGuard, and the fallback failed: "
			    : "",
		    why);
	return JOIN_FAILED;
}

static enum join_result poll_device(struct join *join)
{
	_cleanup_(wireguard_device_clear) struct wireguard_device actual = { .port = 0 };
	int r = 0;

	if (join->wireguard.pid) {
		if (child_check(&join->wireguard, &join->failure) < 0)
			return refuse_device(join);
		r = wireguard_userspace.get(JOIN_DEVICE, &actual);
		if (r < 0 && !is_expired(join))
			return JOIN_WAIT;
	}
	return apply_device(join) < 0 ? JOIN_FAILED : JOIN_DONE;
}

/* --- this machine's own keys, and the request */

static void sign_request(struct join *join)
{
	_cleanup_(signature_key_freep) char *key = token_signing_key(join->token->secret);
	_cleanup_free_ char *text = NULL;
	struct utsname host;

	uname(&host);
	join->request = (struct admit_request){
		.invite = join->token->invite,
		.fingerprint = join->token->fingerprint,
		.machine = join->identity.machine,
		.name = plan_name(join->config->name ? join->config->name : host.nodename),
		.public_key = join->public_key,
		.bus_key = join->identity.bus_key,
		.version = (char *)version_current,
	};
	text = admit_text(&join->request);
	join->request.signature = signature_make(key, text);
}

/* Uses this machine's existing keys, or generates new ones. */
static enum join_result make_request(struct join *join)
{
	struct wireguard_key private_key, public_key;
	int r = identity_open(join->files.credentials, &join->identity);

	if (r >= 0)
		r = identity_mesh_key(join->files.credentials, &private_key);
	if (r < 0) {
		failure_set(
			&join->failure, FAILURE_FAILED, "see the previous message for the reason",
			"cannot create the keys of this machine in %s", join->files.credentials);
		return JOIN_FAILED;
	}
	wireguard_key_public(&private_key, &public_key);
	wireguard_key_clear(&private_key);
	join->public_key = wireguard_key_text(&public_key);
	sign_request(join);
	return JOIN_DONE;
}

/* --- the handshake with the inviting machine */

/* Whether this machine has a route to the endpoint; WireGuard does not report a missing route. */
static bool has_route(const char *endpoint)
{
	struct address address;
	bool found;
	int fd;

	if (address_parse(endpoint, 0, &address) < 0)
		return false;
	fd = socket(address.socket.ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	found = fd >= 0 &&
		connect(fd, (const struct sockaddr *)&address.socket, address.length) == 0;
	if (fd >= 0)
		close(fd);
	return found;
}

/* Re-adding a peer starts its handshake at once; otherwise WireGuard would retry only after 5 s. */
static int replace_peer(struct join *join)
{
	const struct wireguard_device none = { .private_key = join->peer.private_key };
	struct wireguard_changes changes;
	int r;

	/* Do not reset the peer on the first attempt: WireGuard would treat a second handshake
	 * within 20 ms as a flood. */
	wireguard_compare(&none, &join->peer, &changes);
	r = join->attempt > 1 ? join->device.ops->set(JOIN_DEVICE, &changes) : 0;
	wireguard_changes_clear(&changes);
	if (r < 0)
		return r;
	set_peer(join);
	wireguard_compare(&join->peer, &none, &changes);
	r = join->device.ops->set(JOIN_DEVICE, &changes);
	wireguard_changes_clear(&changes);
	return r;
}

static enum join_result refuse_handshake(struct join *join)
{
	_cleanup_free_ char *endpoints = strv_join(join->token->endpoints, " or ");

	failure_set(
		&join->failure, FAILURE_UNREACHABLE,
		"check that no firewall blocks that UDP port, or create another token with "
		"`ployzctl machine invite`; if that machine is behind NAT, give its public address "
		"to that command or to `machine add` with --endpoint",
		"cannot reach the inviting machine at %s: it does not answer, or the token is no "
		"longer valid",
		endpoints);
	return JOIN_FAILED;
}

static enum join_result start_handshake(struct join *join)
{
	uint64_t usec;
	int r;

	do {
		if (!join_attempt(strv_count(join->token->endpoints), join->attempt++,
				  &join->endpoint, &usec))
			return refuse_handshake(join);
	} while (!has_route(join->token->endpoints[join->endpoint]));
	expire_in(join, usec);
	r = replace_peer(join);
	if (r >= 0)
		return JOIN_WAIT;
	failure_set(&join->failure, FAILURE_FAILED, REPEAT, "cannot change the peer of %s: %s",
		    JOIN_DEVICE, strerror(-r));
	return JOIN_FAILED;
}

static enum join_result poll_handshake(struct join *join)
{
	_cleanup_(wireguard_device_clear) struct wireguard_device actual = { .port = 0 };

	if (join->device.ops->get(JOIN_DEVICE, &actual) >= 0 && actual.n_peers &&
	    actual.peers[0].handshake)
		return JOIN_DONE;
	return is_expired(join) ? start_handshake(join) : JOIN_WAIT;
}

/* --- the temporary nats-server */

/* Returns a loopback port that is currently free, or 0. */
static unsigned free_port(void)
{
	struct sockaddr_in address = { .sin_family = AF_INET,
				       .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
	socklen_t size = sizeof(address);
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	bool found = fd >= 0 && bind(fd, (const struct sockaddr *)&address, size) == 0 &&
		     getsockname(fd, (struct sockaddr *)&address, &size) == 0;

	if (fd >= 0)
		close(fd);
	return found ? ntohs(address.sin_port) : 0;
}

/* Returns where the inviting machine's store accepts leaf links. The caller owns the result. */
static char *store_address(const struct join *join)
{
	_cleanup_free_ char *overlay = overlay_of_key(join->token->public_key);

	return xasprintf("[%s]:%d", overlay, STORE_PORT);
}

/* The server is named after the invite's id, because the guest's permissions refer to that name. */
static int write_config(struct join *join, const char *path)
{
	_cleanup_free_ char *store = store_address(join);
	_cleanup_free_ char *listen = xasprintf("127.0.0.1:%u", free_port());
	struct render_user user = { .name = (char *)GUEST_USER, .password = join->password };
	char *const stores[] = { store, NULL };
	char *seed = token_bus_seed(join->token->secret);
	const struct render_bus bus = {
		.machine = join->token->invite,
		.listen = listen,
		.users = &user,
		.n_users = 1,
		.stores = stores,
		.seed = seed,
	};
	_cleanup_(secret_text_freep) char *text = render_guest(&bus);

	free_wiped(seed);
	join->url = xasprintf("nats://%s", listen);
	return file_write_atomic(path, text, strlen(text), 0600);
}

static enum join_result start_nats(struct join *join)
{
	_cleanup_free_ char *path = xasprintf("%s/nats.conf", join->files.directory);
	char *const argv[] = { join->config->nats_server, (char *)"-c", path, NULL };
	int r;

	join->password = hex_random(PASSWORD_BYTES);
	r = write_config(join, path);
	if (r < 0)
		failure_set(&join->failure, FAILURE_FAILED, failure_write_hint(r),
			    "cannot write %s: %s", path, strerror(-r));
	else
		r = child_start(&join->nats, argv, join->files.directory, &join->failure);
	return r < 0 ? JOIN_FAILED : JOIN_DONE;
}

static enum join_result await_nats(struct join *join)
{
	expire_in(join, JOIN_PROGRAM_USEC);
	return JOIN_WAIT;
}

static enum join_result poll_nats(struct join *join)
{
	const struct bus_options options = {
		.url = join->url,
		.name = "join",
		.user = GUEST_USER,
		.password = join->password,
		.connect_usec = CONNECT_USEC,
	};

	if (child_check(&join->nats, &join->failure) < 0)
		return JOIN_FAILED;
	if (bus_open(join->daemon->loop, &options, &join->bus, &join->failure) < 0)
		return is_expired(join) ? JOIN_FAILED : JOIN_WAIT;
	return JOIN_DONE;
}

/* --- the admission */

static void on_answer(const struct failure *failure, void *answer, void *userdata)
{
	struct join *join = userdata;

	join->asking = NULL;
	if (!failure)
		join->admitted = codec_copy(&admitted_schema, answer);
	else if (!failure_is_transient(failure))
		failure_copy(&join->failure, failure);
	else if (failure->code != FAILURE_UNREACHABLE)
		join->asked = true;
	timer_arm(join->timer, failure ? JOIN_POLL_USEC : 0);
}

static enum join_result start_admission(struct join *join)
{
	expire_in(join, JOIN_ADMISSION_USEC);
	return JOIN_WAIT;
}

static enum join_result refuse_unanswered(struct join *join)
{
	if (join->asked)
		failure_set(
			&join->failure, FAILURE_UNKNOWN,
			"check that ployz-meshd is running there, and create another token with "
			"`ployzctl machine invite`; if this machine was admitted, the cluster will "
			"remove it in 10 min",
			"cannot join the cluster: the inviting machine did not answer the request");
	else
		failure_set(&join->failure, FAILURE_UNREACHABLE,
			    "check that ployz-store and ployz-meshd are running there, and create "
			    "another token with `ployzctl machine invite`",
			    "cannot join the cluster: the inviting machine answers, but its store "
			    "or meshd does not");
	return JOIN_FAILED;
}

/* If the answer was lost or the store did not finish, the request is repeated with the same keys,
 * and the admission resumes where it stopped. */
static enum join_result poll_admission(struct join *join)
{
	if (join->admitted)
		return JOIN_DONE;
	if (failure_is_set(&join->failure) || child_check(&join->nats, &join->failure) < 0)
		return JOIN_FAILED;
	if (join->asking)
		return JOIN_WAIT;
	if (is_expired(join))
		return refuse_unanswered(join);
	bus_ask(join->bus, SUBJECT_ADMIT, join->token->machine, &join->request, JOIN_ANSWER_USEC,
		on_answer, join, &join->asking);
	return JOIN_WAIT;
}

/* --- persistent state */

static enum join_result keep(struct join *join)
{
	const struct admitted *admitted = join->admitted;
	_cleanup_free_ char *now = time_format(time_now_usec());
	const struct marker marker = {
		.cluster = admitted->cluster,
		.store = admitted->store,
		.generation = admitted->generation,
		.since = now,
	};
	_cleanup_(mesh_peers_freep) struct mesh_peers *peers =
		join_peers(admitted, join->token, &join->request,
			   join->token->endpoints[join->endpoint], &join->failure);

	return peers &&
			       operator_key_renew(join->files.credentials, join->identity.machine,
						  &join->failure) >= 0 &&
			       join_files_keep(&join->files, peers, &marker, &join->failure) >= 0 &&
			       choice_record(join->config, &join->failure) >= 0 &&
			       choice_record_subnet(join->config, peers->subnet, &join->failure) >=
				       0
		       ? JOIN_DONE
		       : JOIN_FAILED;
}

/* The store's greeting has its version, whichever release the inviting machine runs. Blocks for at
 * most JOIN_ANSWER_USEC. The machine is a member by now, so a failure does not fail the join. */
static enum join_result read_nats_version(struct join *join)
{
	_cleanup_free_ char *store = store_address(join);
	const int r = bus_server_version(store, JOIN_ANSWER_USEC, &join->nats_version, NULL);

	if (r < 0)
		log_errno(LOG_WARNING, r, "cannot read the version of the store's nats-server");
	return JOIN_DONE;
}

/* --- the sequence of phases */

/* Child processes are launched early, so that they start up while other phases run. */
static const struct {
	enum join_result (*start)(struct join *join);
	enum join_result (*poll)(struct join *join); /* NULL: `start` completes the phase */
} phases[] = {
	{ start_device, NULL },
	{ make_request, NULL },
	{ await_device, poll_device },
	{ start_nats, NULL },
	{ start_handshake, poll_handshake },
	{ await_nats, poll_nats },
	{ start_admission, poll_admission },
	{ keep, NULL },
	{ read_nats_version, NULL },
};

static void proceed(void *userdata)
{
	struct join *join = userdata;
	enum join_result result;

	do {
		result = join->started ? phases[join->phase].poll(join)
				       : phases[join->phase].start(join);
		join->started = result == JOIN_WAIT;
		if (result == JOIN_DONE)
			failure_clear(&join->failure);
	} while (result == JOIN_DONE && ++join->phase < ARRAY_SIZE(phases));
	if (result == JOIN_WAIT)
		timer_arm_within(join->timer, JOIN_POLL_USEC);
	else
		sd_event_exit(join->daemon->loop, 0);
}

/* A signal can end the loop before the last phase has completed. */
static int run(struct join *join)
{
	int r;

	join->timer = timer_new(join->daemon->loop, proceed, join);
	timer_arm(join->timer, 0);
	r = sd_event_loop(join->daemon->loop);
	if (join->phase < ARRAY_SIZE(phases) && !failure_is_set(&join->failure))
		failure_set(&join->failure, FAILURE_FAILED, REPEAT,
			    "cannot join the cluster: interrupted by a signal");
	return r;
}

/* --- entry point */

static int read_token(struct join *join)
{
	_cleanup_(secret_text_freep) char *text = NULL;
	int r = fd_read(STDIN_FILENO, TOKEN_MAX, &text, NULL);

	if (r < 0)
		return failure_set(&join->failure, FAILURE_INVALID,
				   "pass the token from `ployzctl machine invite` on stdin",
				   "cannot read the token: %s", strerror(-r));
	text[strcspn(text, " \t\r\n")] = '\0';
	return token_parse(text, &join->token, &join->failure);
}

static int check_machine(struct join *join)
{
	const struct meshd_config *config = join->config;
	_cleanup_(marker_freep) struct marker *marker = NULL;
	_cleanup_(init_request_freep) struct init_request *request = NULL;
	int r = marker_read(config->daemon.state, &marker, &join->failure);

	if (r >= 0)
		r = init_request_read(config->daemon.state, &request, &join->failure);
	if (r >= 0)
		r = join_check(marker, request, config->daemon.state, &join->failure);
	if (r >= 0 && wireguard_mode_parse(config->wireguard) == WIREGUARD_NONE)
		r = failure_set(&join->failure, FAILURE_REFUSED,
				"set `wireguard = auto` in that file",
				"cannot join a cluster: %s does not enable the mesh",
				config->daemon.config);
	return r < 0 ? r : bus_program_check(config->nats_server, &join->failure);
}

static void report(const struct join *join)
{
	const struct member *member = join->admitted->member;
	_cleanup_json_ json_t *json = json_pack(
		"{s:s, s:s, s:s*, s:s*, s:s, s:I, s:s*}", "machine", member->id, "name",
		member->name, "subnet", member->subnet, "cluster", join->admitted->cluster,
		"issuer", join->token->machine, "machines",
		(json_int_t)join->admitted->n_members + 1, "nats_version", join->nats_version);
	_cleanup_free_ char *text = json_text(json);

	puts(text);
}

static void clear(struct join *join)
{
	_cleanup_(links_clear) struct links links = { .device = NULL };

	bus_request_cancelp(&join->asking);
	bus_free(join->bus);
	timer_free(join->timer);
	child_end(&join->nats);
	child_end(&join->wireguard);
	if (join->device.name && links_read(JOIN_DEVICE, &links) >= 0 && links.device)
		link_remove(links.device->index);
	device_clear(&join->device);
	wireguard_device_clear(&join->peer);
	join_files_close(&join->files);
	identity_clear(&join->identity);
	admitted_free(join->admitted);
	token_free(join->token);
	free(join->request.name);
	free(join->request.signature);
	free(join->public_key);
	free(join->url);
	free(join->nats_version);
	secret_text_free(join->password);
}

int meshd_join(struct daemon *daemon, const struct meshd_config *config)
{
	struct join join = { .daemon = daemon, .config = config, .files = { .lock = -1 } };
	int code, r;

	umask(022);
	r = read_token(&join);
	if (r >= 0)
		r = check_machine(&join);
	if (r >= 0)
		r = join_files_open(config, &join.files, &join.failure);
	if (r >= 0)
		r = run(&join);
	if (failure_is_set(&join.failure))
		log_failure(&join.failure);
	else if (r >= 0)
		report(&join);
	code = failure_is_set(&join.failure) ? failure_exit((enum failure_code)join.failure.code)
					     : r;
	clear(&join);
	failure_clear(&join.failure);
	return code;
}
