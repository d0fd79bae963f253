/* Image probe (pure): derives a readiness probe from an image's HEALTHCHECK or exposed ports. */
#include "agentd/instance/instance.h"

#define GUESS_PORT_USEC (60 * 1000000ull)
#define GUESS_COMMAND_USEC (20 * 1000000ull)
#define INTERVAL_MIN_USEC 100000ull
/* The engines' defaults. */
#define HEALTHCHECK_TIMEOUT_USEC (30 * 1000000ull)
#define HEALTHCHECK_INTERVAL_USEC (30 * 1000000ull)
#define HEALTHCHECK_RETRIES 3

static void add_words(char ***words, const json_t *list, size_t first)
{
	for (size_t i = first; i < json_array_size(list); i++)
		strv_push(words, xstrdup(json_string_value(json_array_get(list, i)) ?: ""));
}

static char **command_of(const json_t *test, const json_t *shell)
{
	const char *kind = json_string_value(json_array_get(test, 0));
	char **words = NULL;

	if (json_array_size(test) < 2)
		return NULL;
	if (streq(kind, "CMD-SHELL") && json_array_size(shell))
		add_words(&words, shell, 0);
	else if (streq(kind, "CMD-SHELL"))
		words = strv_split("/bin/sh -c", " ");
	else if (!streq(kind, "CMD"))
		return NULL;
	add_words(&words, test, 1);
	return words;
}

static uint64_t usec_of(const json_t *check, const char *key)
{
	json_int_t nanoseconds = json_integer_value(json_object_get(check, key));

	return nanoseconds > 0 ? MIN2((uint64_t)nanoseconds / 1000, READY_IMAGE_MAX_USEC) : 0;
}

static void take_checks(const json_t *check, struct ready *ready)
{
	const uint64_t interval = usec_of(check, "Interval") ?: HEALTHCHECK_INTERVAL_USEC;
	const json_int_t retries = json_integer_value(json_object_get(check, "Retries"));

	if (!ready->check_interval)
		ready->check_interval = MAX2(interval, INTERVAL_MIN_USEC);
	if (!ready->check_retries)
		ready->check_retries = retries > 0 ? retries : HEALTHCHECK_RETRIES;
}

static void add_ports(struct image_probe *probe, json_t *exposed)
{
	const char *key;
	json_t *value;

	json_object_foreach (exposed, key, value) {
		char *rest = NULL;
		long port = strtol(key, &rest, 10);

		if (port > 0 && port <= UINT16_MAX && (!*rest || streq(rest, "/tcp")) &&
		    probe->n_ports < ARRAY_SIZE(probe->ports))
			probe->ports[probe->n_ports++] = (uint16_t)port;
	}
}

void image_probe_read(const json_t *image, const struct service *service, struct ready *ready,
		      struct image_probe *ret)
{
	const json_t *config = json_object_get(image, "Config");
	/* Podman has the key at the top. */
	const json_t *check =
		json_object_get(config, "Healthcheck") ?: json_object_get(image, "Healthcheck");
	bool overridden = service->command || service->entrypoint;

	*ret = (struct image_probe){ .exec = command_of(json_object_get(check, "Test"),
							json_object_get(config, "Shell")) };
	if (ret->exec) {
		ret->source = "the image's HEALTHCHECK";
		ret->guess_usec = overridden && !service->n_ports ? GUESS_COMMAND_USEC : 0;
		ready->exec = ret->exec;
		ready->tcp = NULL;
		ready->timeout = usec_of(check, "Timeout") ?: HEALTHCHECK_TIMEOUT_USEC;
		ready->start_period += usec_of(check, "StartPeriod");
		if (ready->check_from_image)
			take_checks(check, ready);
	} else if (ready->tcp) {
		ret->source = ready->any_port ? "the service's TCP ports"
					      : "the service's first TCP port";
	} else if (!overridden && service->network != NETWORK_NONE) {
		add_ports(ret, json_object_get(config, "ExposedPorts"));
		ret->source = "the image's EXPOSE";
		ret->guess_usec = GUESS_PORT_USEC;
	}
}
