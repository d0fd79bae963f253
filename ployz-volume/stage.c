/* Exchanges the stages of a running job with agentd. */
#include <poll.h>
#include <sys/socket.h>

#include "ployz-volume/ployz-volume.h"

void stage_announce(const struct work *work, enum pass_stage stage)
{
	const struct volume_step step = { .state = VOLUME_STEP_RUNNING, .stage = stage };
	_cleanup_free_ char *text = codec_print(&volume_step_schema, &step);

	send(work->connection, text, strlen(text), MSG_NOSIGNAL);
}

enum pass_stage stage_await(const struct work *work, int timeout_ms)
{
	unsigned char stage = STAGE_LAPSED;

	if (poll(&(struct pollfd){ work->connection, POLLIN, 0 }, 1, timeout_ms) == 0)
		return STAGE_PREPARING;
	if (recv(work->connection, &stage, sizeof(stage), 0) != sizeof(stage))
		return STAGE_LAPSED;
	return (enum pass_stage)stage;
}
