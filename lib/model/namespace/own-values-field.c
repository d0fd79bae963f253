/* Decodes and encodes OWN_VALUES_FIELD; `at` is the address of a `struct manifest *` (pure). */
#include "lib/model/namespace/own-values-field.h"

static int decode(const struct codec_value *value, void *)
{
	return json_is_array(value->json) ? 0 : codec_refuse(value, nullptr, "must be a list");
}

static void set_absent(void *at)
{
	struct manifest *manifest = *(struct manifest **)at;

	if (manifest)
		manifest->ignores_own_values = true;
}

static json_t *encode(const void *at)
{
	const struct manifest *manifest = *(struct manifest *const *)at;

	return manifest && !manifest->ignores_own_values ? json_array() : nullptr;
}

const struct codec_custom own_values_field_custom = {
	.type = "list of strings",
	.json_schema = "{\"type\":\"array\",\"items\":{\"type\":\"string\"}}",
	.decode = decode,
	.encode = encode,
	.set_default = set_absent,
};
