/* Listen: opens the sockets on the configured addresses and on the bridge. */
#include "dnsd/dnsd.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <systemd/sd-daemon.h>
#include <unistd.h>

struct listener {
	struct dnsd *dnsd; /* borrowed */
	uint64_t id;
	struct address address;
	bool bridge;
	bool enabled; /* of the bridge: its queries are read */
	int udp, tcp;
	sd_event_source *udp_source, *tcp_source;
};

static void listener_free(struct listener *listener)
{
	if (!listener)
		return;
	sd_event_source_disable_unref(listener->udp_source);
	sd_event_source_disable_unref(listener->tcp_source);
	if (listener->udp >= 0)
		close(listener->udp);
	if (listener->tcp >= 0)
		close(listener->tcp);
	free(listener);
}
DEFINE_CLEANUP(struct listener, listener_free);

static int on_udp(sd_event_source *source _unused_, int fd, uint32_t events _unused_,
		  void *userdata)
{
	struct listener *listener = userdata;

	udp_read(listener->dnsd, listener->id, fd);
	return 0;
}

static int on_tcp(sd_event_source *source _unused_, int fd, uint32_t events _unused_,
		  void *userdata)
{
	struct listener *listener = userdata;

	tcp_accept(listener->dnsd, fd);
	return 0;
}

/* Returns the inherited socket for this address, or a new socket, or a negative errno. */
static int socket_open(const struct dnsd *dnsd, int type, const struct address *address,
		       bool bridge)
{
	for (int fd = SD_LISTEN_FDS_START; fd < SD_LISTEN_FDS_START + dnsd->n_inherited; fd++)
		if (sd_is_socket_sockaddr(fd, type, (const struct sockaddr *)&address->socket,
					  address->length, -1) > 0) {
			int copy = fcntl(fd, F_DUPFD_CLOEXEC, 0);

			return copy < 0 ? -errno : copy;
		}
	/* The container engine creates the bridge, so its address may not exist yet. */
	return type == SOCK_DGRAM ? udp_open(address, bridge) : tcp_open(address, bridge);
}

/* The service manager keeps the bridge's sockets open while dnsd is restarted, so that queries are
 * queued for the new process instead of being refused. */
static void sockets_store(struct dnsd *dnsd, const struct listener *listener)
{
	const int fds[] = { listener->udp, listener->tcp };
	int r = sd_notify(false, "FDSTOREREMOVE=1\nFDNAME=bridge");

	if (r > 0)
		r = sd_pid_notify_with_fds(0, false, "FDSTORE=1\nFDNAME=bridge", fds,
					   ARRAY_SIZE(fds));
	if (r < 0)
		log_errno(LOG_WARNING, r,
			  "cannot pass the bridge's sockets to the service manager");
	while (dnsd->n_inherited > 0)
		close(SD_LISTEN_FDS_START + --dnsd->n_inherited);
}

static int listener_add(struct dnsd *dnsd, const struct address *address, bool bridge)
{
	_cleanup_(listener_freep) struct listener *listener = xcalloc(1, sizeof(*listener));
	int r;

	listener->dnsd = dnsd;
	listener->id = dnsd->next_id++;
	listener->address = *address;
	listener->bridge = bridge;
	listener->tcp = -1;
	listener->udp = socket_open(dnsd, SOCK_DGRAM, address, bridge);
	if (listener->udp < 0)
		return listener->udp;
	listener->tcp = socket_open(dnsd, SOCK_STREAM, address, bridge);
	if (listener->tcp < 0)
		return listener->tcp;
	r = sd_event_add_io(dnsd->loop, &listener->udp_source, listener->udp, EPOLLIN, on_udp,
			    listener);
	if (r >= 0)
		r = sd_event_add_io(dnsd->loop, &listener->tcp_source, listener->tcp, EPOLLIN,
				    on_tcp, listener);
	if (r < 0)
		return r;
	if (bridge)
		sockets_store(dnsd, listener);
	*array_add(dnsd->listeners, dnsd->n_listeners) = steal(listener);
	return 0;
}

static void listen_error(const char *address, int error, struct failure *failure)
{
	const char *reason = strerror(-error), *hint = NULL;

	switch (-error) {
	case EADDRINUSE:
		reason = "another process is using this port";
		hint = "stop that process, or set another address with dns-listen";
		break;
	case EADDRNOTAVAIL:
		reason = "this machine has no such address";
		hint = "set dns-listen to a local address";
		break;
	case EACCES:
	case EPERM:
		reason = "ports below 1024 need CAP_NET_BIND_SERVICE";
		hint = "start dnsd through its systemd unit, or set a higher port with dns-listen";
		break;
	default:
		break;
	}
	failure_set(failure, FAILURE_FAILED, hint, "cannot listen on %s: %s", address, reason);
}

/* Containers query port 53 of the bridge, regardless of dns-listen. */
static void bridge_error(const char *address, int error, struct failure *failure)
{
	listen_error(address, error, failure);
	if (error != -EADDRINUSE)
		return;
	free(failure->hint);
	failure->hint = xstrdup("find the process with `ss -lntup sport = 53`, then stop it or "
				"bind it to other addresses");
}

int listen_parse(const char *text, struct address *ret)
{
	if (address_parse(text, DNSD_PORT, ret) >= 0 && !address_is_wildcard(ret))
		return 0;
	log_error(
		"cannot listen on '%s': not a specific IP address; set dns-listen to a value such "
		"as 127.0.0.1:53 or [::1]:53",
		text);
	return -EINVAL;
}

int listen_start(struct dnsd *dnsd, const struct listen_ops *ops)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	dnsd->listen_ops = ops;
	dnsd->n_inherited = sd_listen_fds(true);
	if (dnsd->n_inherited < 0)
		return log_errno(LOG_ERR, dnsd->n_inherited,
				 "cannot receive sockets from the service manager");
	for (char **text = dnsd->config->listen; text && *text; text++) {
		_cleanup_free_ char *formatted = NULL, *message = NULL;
		struct address address;
		int r = listen_parse(*text, &address);

		if (r < 0)
			return r;
		r = listener_add(dnsd, &address, false);
		formatted = address_format(&address);
		if (r < 0) {
			listen_error(formatted, r, &failure);
			message = next_append(failure.message, failure.hint);
			log_error("%s", message);
			return r;
		}
		log_info("listening on %s", formatted);
	}
	return 0;
}

static void on_bind_timer(void *userdata)
{
	listen_bridge(userdata);
}

static void close_bridge(struct dnsd *dnsd)
{
	for (size_t i = 0; i < dnsd->n_listeners; i++) {
		if (!dnsd->listeners[i]->bridge)
			continue;
		listener_free(dnsd->listeners[i]);
		dnsd->listeners[i] = dnsd->listeners[--dnsd->n_listeners];
		dnsd->listeners[dnsd->n_listeners] = NULL;
		break;
	}
	dnsd->bridge = 0;
	memo_clear(dnsd->memo);
}

/* Leaves the queries in the bridge's sockets until a zone is served. */
static void enable_bridge(const struct dnsd *dnsd)
{
	bool served = served_zone(dnsd) != NULL;

	for (size_t i = 0; i < dnsd->n_listeners; i++) {
		struct listener *listener = dnsd->listeners[i];
		_cleanup_free_ char *formatted = NULL;

		if (!listener->bridge || listener->enabled)
			continue;
		listener->enabled = served;
		sd_event_source_set_enabled(listener->udp_source,
					    served ? SD_EVENT_ON : SD_EVENT_OFF);
		sd_event_source_set_enabled(listener->tcp_source,
					    served ? SD_EVENT_ON : SD_EVENT_OFF);
		formatted = address_format(&listener->address);
		if (served)
			log_info("listening on %s", formatted);
	}
}

/* Until a zone is served, the address comes from the stored view: after a boot, containers may
 * already be running, and a query to a closed port would fail at once. */
static bool find_bridge(const struct dnsd *dnsd, uint32_t *ret)
{
	const struct zone *zone = served_zone(dnsd);
	_cleanup_free_ char *subject = NULL;
	_cleanup_(zone_freep) struct zone *stored = NULL;
	const struct stored_entry *member;

	if (zone || !dnsd->saved || !dnsd->machine)
		return zone && zone_bridge(zone, dnsd->machine, ret);
	subject = subject_make(SUBJECT_MEMBER, dnsd->machine, NULL);
	member = stored_view_get(dnsd->saved, subject);
	stored = zone_new();
	return member && zone_entry(stored, subject, 0, member->data, member->size) > 0 &&
	       zone_bridge(stored, dnsd->machine, ret);
}

void listen_bridge(struct dnsd *dnsd)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct address address = { .length = sizeof(struct sockaddr_in) };
	struct sockaddr_in *v4 = (struct sockaddr_in *)&address.socket;
	_cleanup_free_ char *formatted = NULL, *message = NULL;
	uint32_t bridge;
	int r;

	enable_bridge(dnsd);
	if (!find_bridge(dnsd, &bridge) || bridge == dnsd->bridge)
		return;
	close_bridge(dnsd);
	v4->sin_family = AF_INET;
	v4->sin_port = htons(DNSD_PORT);
	v4->sin_addr.s_addr = htonl(bridge);
	formatted = address_format(&address);
	r = listen_is_own(dnsd, &address) ? 0 : listener_add(dnsd, &address, true);
	if (r == 0) {
		dnsd->bridge = bridge;
		enable_bridge(dnsd);
		failure_clear(&dnsd->bridge_error);
		return;
	}
	bridge_error(formatted, r, &failure);
	message = next_append(failure.message, failure.hint);
	if (!streq(failure.message, dnsd->bridge_error.message))
		log_error("%s; retrying every %llu s", message, BIND_RETRY_USEC / 1000000);
	failure_move(&dnsd->bridge_error, &failure);
	if (!dnsd->bind_timer)
		dnsd->bind_timer = timer_new(dnsd->loop, on_bind_timer, dnsd);
	timer_arm(dnsd->bind_timer, BIND_RETRY_USEC);
}

int listen_socket(const struct dnsd *dnsd, uint64_t id)
{
	for (size_t i = 0; i < dnsd->n_listeners; i++)
		if (dnsd->listeners[i]->id == id)
			return dnsd->listeners[i]->udp;
	return -1;
}

bool listen_is_own(const struct dnsd *dnsd, const struct address *address)
{
	for (size_t i = 0; i < dnsd->n_listeners; i++)
		if (address_equal(&dnsd->listeners[i]->address, address))
			return true;
	return false;
}

json_t *listen_status(const struct dnsd *dnsd)
{
	json_t *list = json_array();

	for (size_t i = 0; i < dnsd->n_listeners; i++) {
		_cleanup_free_ char *text = address_format(&dnsd->listeners[i]->address);

		json_array_append_new(list, json_string(text));
	}
	return list;
}

void listen_free(struct dnsd *dnsd)
{
	for (size_t i = 0; i < dnsd->n_listeners; i++)
		listener_free(dnsd->listeners[i]);
	free(steal(dnsd->listeners));
	dnsd->n_listeners = 0;
	timer_free(steal(dnsd->bind_timer));
	failure_clear(&dnsd->bridge_error);
}
