/* Origin: gathers what origin-judge.c needs to know about the registry of a pull. */
#include "agentd/agentd.h"
#include "agentd/image/image.h"

#include <strings.h>

#include "lib/base/address.h"
#include "agentd/image/resolve.h"

#define LOCALHOST "localhost"

struct origin_check {
	struct agentd *agentd;
	struct origin origin;
	struct resolution *resolution;
	struct store_reading *reading;
	origin_fn fn;
	void *userdata;
};

void origin_check_free(struct origin_check *check)
{
	if (!check)
		return;
	resolution_free(check->resolution);
	store_reading_free(check->reading);
	keyring_clear(&check->origin.keyring);
	view_clear(&check->origin.view);
	strv_free(check->origin.gateway_https);
	free(check->origin.listeners);
	free(check->origin.addresses);
	free(check->origin.host);
	free(check->origin.registry);
	free(check);
}

static void fail(struct origin_check *check, const struct failure *failure)
{
	_cleanup_free_ char *reason = xasprintf("it is not known who answers at %s: %s",
						check->origin.registry, failure->message);

	check->fn(reason, check->userdata);
}

static void on_namespaces(const struct failure *failure, void *userdata)
{
	struct origin_check *check = userdata;
	_cleanup_free_ char *refusal = NULL;

	if (failure) {
		fail(check, failure);
		return;
	}
	view_apply(&check->origin.view, NULL);
	check->origin.listeners = listeners_all();
	refusal = origin_refusal(&check->origin);
	check->fn(refusal, check->userdata);
}

static void take(const struct stream_entry *entry, void *view)
{
	view_take(view, entry->subject, entry->sequence, entry->data, entry->size);
}

static void on_machines(const struct failure *failure, void *userdata)
{
	static const struct reading_source sources[] = {
		{ STREAM_INTENT, { SUBJECT_NAMESPACE, SUBJECT_POLICY, SUBJECT_COUNT } },
		{ STREAM_FACTS, { SUBJECT_INSTANCES, SUBJECT_COUNT } },
	};
	struct origin_check *check = userdata;
	const struct reading_order order = { sources, ARRAY_SIZE(sources), take,
					     &check->origin.view };

	store_reading_free(steal(check->reading));
	if (failure)
		fail(check, failure);
	else if (origin_is_in_cluster(&check->origin))
		check->reading =
			store_reading_new(check->agentd->daemon->bus, &order, on_namespaces, check);
	else
		check->fn(NULL, check->userdata);
}

static void add_address(struct origin *origin, const char *text)
{
	struct address address;

	if (address_parse(text, 0, &address) < 0)
		return;
	*array_add(origin->addresses, origin->n_addresses) = address;
	origin->local |=
		address_is_loopback(&address) || address_try_bind(&address, SOCK_DGRAM) >= 0;
}

/* The engine's resolver may know these names although the C library does not. */
static bool is_localhost(const char *host)
{
	const char *dot = strrchr(host, '.');

	return strcasecmp(dot ? dot + 1 : host, LOCALHOST) == 0;
}

/* A name that cannot be resolved here is left to the engine, which may have a proxy. */
static void on_resolved(char *const *addresses, void *userdata)
{
	struct origin_check *check = userdata;
	struct origin *origin = &check->origin;

	for (; addresses && *addresses; addresses++)
		add_address(origin, *addresses);
	if (is_localhost(origin->host))
		add_address(origin, "127.0.0.1");
	if (origin->n_addresses)
		check->reading = keyring_read(check->agentd->daemon->bus, KEYRING_MACHINES,
					      &origin->keyring, on_machines, check);
	else
		check->fn(NULL, check->userdata);
}

int origin_check_new(struct agentd *agentd, const char *image, origin_fn fn, void *userdata,
		     struct origin_check **ret)
{
	const struct agentd_config *config = agentd->config;
	struct origin_check *check = xmalloc(sizeof(*check));
	struct origin *origin = &check->origin;
	int r = 0;

	*check = (struct origin_check){ .agentd = agentd, .fn = fn, .userdata = userdata };
	origin->machine = config->daemon.machine;
	origin->gateway_http = config->gateway_http;
	origin->gateway_https =
		gateway_https_addresses(config->gateway_http, config->gateway_https);
	r = origin_take_name(origin, image);
	if (r >= 0)
		r = resolution_new(agentd->daemon->loop, origin->host, on_resolved, check,
				   &check->resolution);
	if (r < 0)
		origin_check_free(check);
	else
		*ret = check;
	return r;
}
