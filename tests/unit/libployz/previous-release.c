/* Tests that the encoder sends the flags without which version 0.5.0 would not verify a copy. */
#include "lib/model/namespace/volume.h"

#include "tests/tap.h"

int main(void)
{
	static const char *const flags[] = { "verifies", "promotes", "marks", "resumes",
					     "continues" };
	const struct volume_step step = { .ticket = &(struct ticket){ .pass = 1 } };
	_cleanup_json_ json_t *listed =
		codec_encode(&volume_listed_schema, &(struct volume_listed){});
	_cleanup_json_ json_t *received = codec_encode(&volume_step_schema, &step);
	_cleanup_json_ json_t *sent = codec_encode(&volume_send_schema, &(struct volume_send){});

	for (size_t i = 0; i < ARRAY_SIZE(flags); i++)
		ok(json_is_true(json_object_get(listed, flags[i])), "a list has `%s`", flags[i]);
	ok(json_is_true(json_object_get(json_object_get(received, "ticket"), "blocks")),
	   "the ticket of a target has `blocks`");
	ok(json_is_true(json_object_get(json_object_get(sent, "ticket"), "blocks")),
	   "so has the ticket that leased passes to a source");
	return tap_done();
}
