/* Chooses the version of Docker's API (pure). */
#include "lib/model/rules/engine-api.h"

#include "lib/base/str.h"

#define NEXT_ENGINE "install Docker 20.10 or newer, or Podman 4 or newer"

static int minor_of(const json_t *version, const char *key, int otherwise)
{
	const char *text = json_string_value(json_object_get(version, key));
	int64_t minor;

	if (!text)
		return otherwise;
	if (str_starts(text, "1.") && int_parse(text + 2, 0, INT16_MAX, &minor) == 0)
		return (int)minor;
	return INT16_MAX;
}

int engine_api_choose(const json_t *version, struct engine_api *ret, struct failure *failure)
{
	int oldest = minor_of(version, "MinAPIVersion", ENGINE_API_OLDEST);
	int newest = minor_of(version, "ApiVersion", ENGINE_API_OLDEST);

	if (!json_is_string(json_object_get(version, "Version")))
		return failure_set(failure, FAILURE_REFUSED, NEXT_ENGINE,
				   "it does not provide Docker's API");
	if (newest < ENGINE_API_OLDEST)
		return failure_set(failure, FAILURE_REFUSED, NEXT_ENGINE,
				   "its API version is 1.%d, and Ployz needs 1.%d or newer", newest,
				   ENGINE_API_OLDEST);
	if (oldest > ENGINE_API_NEWEST)
		return failure_set(
			failure, FAILURE_REFUSED,
			"upgrade Ployz, or start dockerd with DOCKER_MIN_API_VERSION=1.44",
			"it accepts no API version up to 1.%d, the newest that Ployz knows",
			ENGINE_API_NEWEST);
	*ret = (struct engine_api){ .used = MAX2(oldest, ENGINE_API_OLDEST), .newest = newest };
	return 0;
}

bool engine_api_remaps(const json_t *info)
{
	const json_t *options = json_object_get(info, "SecurityOptions");

	for (size_t i = 0; i < json_array_size(options); i++)
		if (streq(json_string_value(json_array_get(options, i)), "name=userns"))
			return true;
	return false;
}
