/* Translates devices and GPUs. A GPU becomes the CDI name that its vendor's tool generates. */
#include "ployzctl/client/compose/compose.h"

#include "lib/model/manifest/cdi.h"

#define GPUS_MAX 64
#define NEXT_CDI "write `devices: [VENDOR/CLASS=NAME]` directly in the service"

static void take_device(const struct compose_service *s, const struct node *device)
{
	const char *source = compose_text(device, "source") ?: "";
	const char *target = compose_text(device, "target") ?: source;
	const char *text = node_text(device);

	if (!text && cdi_name_valid(source) && streq(source, target))
		text = source;
	else if (!text)
		text = compose_print(s->compose, "%s:%s:%s", source, target,
				     compose_text(device, "permissions") ?: "rwm");
	node_add(node_make(s->to, "devices", NODE_LIST), node_string(device, text));
}

/* Returns what precedes an id in the name of a device, or NULL after an error. */
static const char *prefix_of(struct compose *c, const struct node *request)
{
	const char *driver = compose_text(request, "driver") ?: "";

	if (streq(driver, "cdi") && node_item(node_get(request, "device_ids"), 0))
		return "";
	if (streq(driver, "amd"))
		return "amd.com/gpu=";
	if (streq(driver, "nvidia") ||
	    (!*driver && !compose_has(node_get(request, "capabilities"), "tpu")))
		return "nvidia.com/gpu=";
	compose_error(c, request,
		      "cannot choose this device: it needs the driver nvidia or amd, or cdi with "
		      "`device_ids`; " NEXT_CDI);
	return NULL;
}

static void take_request(const struct compose_service *s, const struct node *request)
{
	struct compose *c = s->compose;
	const struct node *ids = node_get(request, "device_ids");
	const char *prefix = prefix_of(c, request), *given = compose_text(request, "count");
	int64_t count = -1;

	/* A variable without a value turns the request off. */
	if (!prefix || streq(given, ""))
		return;
	if (given && !streq(given, "all") && int_parse(given, -1, GPUS_MAX, &count) < 0)
		compose_error(c, node_get(request, "count"),
			      "`count` must be `all` or a number up to %d", GPUS_MAX);
	else if (count && given && node_item(ids, 0))
		compose_error(c, request, "`count` excludes `device_ids`; remove one of them");
	NODE_EACH (id, ids)
		compose_list(s->to, "devices", id, compose_print(c, "%s%s", prefix, id->text));
	if (count < 0 && !node_item(ids, 0))
		compose_list(s->to, "devices", request, compose_print(c, "%sall", prefix));
	for (int i = 0; i < count; i++)
		compose_list(s->to, "devices", request, compose_print(c, "%s%d", prefix, i));
}

void devices_translate(const struct compose_service *s)
{
	NODE_EACH (device, node_get(s->from, "devices"))
		take_device(s, device);
	NODE_EACH (request, node_get(s->from, "gpus"))
		take_request(s, request);
	NODE_EACH (request, compose_at(s->from, "deploy/resources/reservations/devices"))
		take_request(s, request);
}
