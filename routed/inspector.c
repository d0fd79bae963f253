/* Inspector: reads the certificates of the fallback, for the hosts that the gateway has passed to
 * it.
 *
 * HAProxy keeps those hosts for a minute. The inspector remembers the ones that have a certificate,
 * because scanners send arbitrary names. */
#include "routed/routed.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <sys/epoll.h>

#include "lib/base/address.h"

constexpr uint64_t SECOND = 1'000'000;
constexpr uint64_t TABLE_USEC = 2 * SECOND;
constexpr uint64_t ANSWER_USEC = 5 * SECOND;
constexpr uint64_t SOON_USEC = 10 * SECOND; /* between inspections, while a change is expected */
constexpr uint64_t LATER_USEC = 600 * SECOND;
constexpr int64_t DAY_S = 24 * 3600;
constexpr uint64_t FORGET_USEC = 30 * DAY_S * SECOND; /* after the last visit */
constexpr size_t HOSTS_MAX = 512;

struct passed_host {
	char **names; /* of its certificate; NULL: it has none */
	int64_t end_s, warn_s;
	uint64_t seen_usec, due_usec; /* boot-time clock */
};

struct inspector {
	struct routed *routed;
	struct map hosts; /* → struct passed_host, the least recently seen first; "": no name */
	struct timer *timer;
	struct session *session;
	char *host;		 /* of the handshake in progress */
	SSL *ssl;		 /* NULL until the socket is connected */
	sd_event_source *source; /* owns the socket */
};

static void host_free(void *value)
{
	struct passed_host *host = value;

	strv_free(host->names);
	free(host);
}

/* An ACME client renews when a third of the lifetime is left, which can be a few hours. */
static void take_certificate(struct passed_host *host, X509 *certificate)
{
	GENERAL_NAMES *names =
		X509_get_ext_d2i(certificate, NID_subject_alt_name, nullptr, nullptr);
	struct tm begin = {}, end = {};
	int64_t life_s = 0;

	for (int i = 0; i < sk_GENERAL_NAME_num(names); i++) {
		const GENERAL_NAME *name = sk_GENERAL_NAME_value(names, i);

		if (name->type == GEN_DNS)
			strv_push(&host->names,
				  str_valid(ASN1_STRING_get0_data(name->d.dNSName),
					    (size_t)ASN1_STRING_length(name->d.dNSName)));
	}
	GENERAL_NAMES_free(names);
	ASN1_TIME_to_tm(X509_get0_notBefore(certificate), &begin);
	ASN1_TIME_to_tm(X509_get0_notAfter(certificate), &end);
	host->end_s = timegm(&end);
	life_s = host->end_s - timegm(&begin);
	host->warn_s = host->end_s - (life_s <= 14 * DAY_S && X509_self_signed(certificate, 0) != 1
					      ? life_s / 4
					      : 14 * DAY_S);
}

static bool is_expiring(const struct passed_host *host)
{
	return host->names && (int64_t)(time_now_usec() / SECOND) > host->warn_s;
}

/* Keeps the previous result if the proxy has not answered; the greeter reports that. */
static void finish(struct inspector *inspector, bool is_answered)
{
	struct passed_host *host = map_get(&inspector->hosts, inspector->host);
	X509 *certificate = inspector->ssl ? SSL_get0_peer_certificate(inspector->ssl) : nullptr;
	const bool is_default = !*inspector->host;

	if (certificate || is_answered)
		strv_free(steal(host->names));
	if (certificate &&
	    (is_default || X509_check_host(certificate, inspector->host, 0, 0, nullptr) == 1))
		take_certificate(host, certificate);
	host->due_usec =
		boot_now_usec() +
		(is_expiring(host) || (!certificate && !is_answered) ? SOON_USEC : LATER_USEC);
	SSL_free(steal(inspector->ssl));
	ERR_clear_error();
	free(steal(inspector->host));
	inspector->source = sd_event_source_disable_unref(inspector->source);
	timer_arm(inspector->timer, TABLE_USEC / 20);
}

static bool greet(struct inspector *inspector, int fd)
{
	SSL_CTX *context = SSL_CTX_new(TLS_client_method());

	inspector->ssl = context ? SSL_new(context) : nullptr;
	SSL_CTX_free(context);
	return inspector->ssl && SSL_set_fd(inspector->ssl, fd) &&
	       (!*inspector->host || SSL_set_tlsext_host_name(inspector->ssl, inspector->host)) &&
	       (!inspector->routed->config->fallback.proxy_protocol ||
		send(fd, PROXY_HEADER, strlen(PROXY_HEADER), MSG_NOSIGNAL) > 0) &&
	       sd_event_source_set_io_events(inspector->source, EPOLLIN) >= 0;
}

static int on_io(_unused_ sd_event_source *source, int fd, _unused_ uint32_t events, void *userdata)
{
	struct inspector *inspector = userdata;
	const int error = inspector->ssl || greet(inspector, fd)
				  ? SSL_get_error(inspector->ssl, SSL_connect(inspector->ssl))
				  : SSL_ERROR_SYSCALL;

	/* An alert means that the proxy has no certificate for this name. */
	if (error != SSL_ERROR_WANT_READ)
		finish(inspector, ERR_GET_REASON(ERR_peek_error()) > SSL_AD_REASON_OFFSET);
	return 0;
}

static void inspect(struct inspector *inspector, const char *host)
{
	const struct routed *routed = inspector->routed;
	_cleanup_close_ int fd = -1;
	struct address address;

	inspector->host = xstrdup(host);
	if (address_parse(routed->config->fallback.https, ADDRESS_PORT_REQUIRED, &address) == 0)
		fd = address_connect(&address);
	if (fd < 0 ||
	    sd_event_add_io(routed->loop, &inspector->source, fd, EPOLLOUT, on_io, inspector) < 0) {
		finish(inspector, false);
		return;
	}
	sd_event_source_set_io_fd_own(inspector->source, true);
	fd = -1;
	timer_arm(inspector->timer, ANSWER_USEC);
}

static void see(struct inspector *inspector, const char *name)
{
	struct passed_host *host = map_remove(&inspector->hosts, name) ?: xcalloc(1, sizeof(*host));

	host->seen_usec = boot_now_usec();
	map_put(&inspector->hosts, name, host);
}

/* The table has a line `0x…: key=HOST …` for each host. */
static void on_table(int error, char *const *replies, void *userdata)
{
	struct inspector *inspector = userdata;
	_cleanup_(strv_freep) char **words = error ? nullptr : strv_split(replies[0], " \n");
	const uint64_t now = boot_now_usec();

	inspector->session = nullptr;
	for (char **word = words; word && *word; word++)
		if (str_starts(*word, "key=") && hostname_valid(*word + strlen("key=")))
			see(inspector, *word + strlen("key="));
	see(inspector, "");
	timer_arm(inspector->timer, TABLE_USEC);
	for (struct map_item *i = nullptr; (i = map_next(&inspector->hosts, i));) {
		const struct passed_host *host = i->value;

		if (inspector->hosts.count > HOSTS_MAX ||
		    now > host->seen_usec + (host->names ? FORGET_USEC : SOON_USEC) ||
		    options_know_host(inspector->routed->table, i->key))
			host_free(map_remove(&inspector->hosts, i->key));
		else if (!inspector->host && now >= host->due_usec)
			inspect(inspector, i->key);
	}
}

static void on_timer(void *userdata)
{
	struct inspector *inspector = userdata;

	if (inspector->host)
		finish(inspector, false);
	else
		haproxy_master(inspector->routed->loop, inspector->routed->master,
			       "@1 show table " FALLBACK_HOSTS, on_table, inspector,
			       &inspector->session);
}

struct inspector *inspector_new(struct routed *routed)
{
	struct inspector *inspector = xcalloc(1, sizeof(*inspector));

	inspector->routed = routed;
	inspector->timer = timer_new(routed->loop, on_timer, inspector);
	timer_arm(inspector->timer, 0);
	return inspector;
}

void inspector_free(struct inspector *inspector)
{
	if (!inspector)
		return;
	session_free(inspector->session);
	SSL_free(inspector->ssl);
	sd_event_source_disable_unref(inspector->source);
	timer_free(inspector->timer);
	map_clear(&inspector->hosts, host_free);
	free(inspector->host);
	free(inspector);
}

json_t *inspector_status(const struct inspector *inspector)
{
	_cleanup_(map_clear_borrowed) struct map listed = MAP_INIT;
	json_t *list = json_array();

	for (struct map_item *i = nullptr; inspector && (i = map_next(&inspector->hosts, i));) {
		const struct passed_host *host = i->value;
		_cleanup_free_ char *names = strv_join(host->names, " ");

		if (host->names && !map_put(&listed, names, list))
			json_array_append_new(list, json_string(names));
	}
	return list;
}

void inspector_check(const struct inspector *inspector, struct problem_list *list)
{
	for (struct map_item *i = nullptr; inspector && (i = map_next(&inspector->hosts, i));) {
		const struct passed_host *host = i->value;
		const bool has_ended = host->end_s < (int64_t)(time_now_usec() / SECOND);
		_cleanup_free_ char *date = nullptr;

		if (!*i->key || !is_expiring(host))
			continue;
		date = time_format((uint64_t)host->end_s * SECOND);
		problem_add(list, PROBLEM_FALLBACK_EXPIRING, OBJECT_OF(host->names[0]),
			    next_step_new("repair its renewal as the manual shows under \"Keep an "
					  "existing proxy\""),
			    "the certificate for %s of the proxy at %s %s on %.10s", host->names[0],
			    inspector->routed->config->fallback.https,
			    has_ended ? "expired" : "expires", date)
			->severity = has_ended;
	}
}
