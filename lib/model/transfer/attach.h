/* Requests that attach an operator to an instance, and the frames of their streams. */
#ifndef PLOYZ_MODEL_ATTACH_H
#define PLOYZ_MODEL_ATTACH_H

#include "lib/model/namespace/deploy.h"

/* Each side sends a ping at this interval, and ends the stream after this much silence. */
#define ATTACH_PING_USEC (2 * 1000000ull)
#define ATTACH_SILENCE_USEC (30 * 1000000ull)
/* The most input that a client may have sent without getting credit for it. agentd can therefore
 * always read, so input that a process leaves unread delays neither a signal nor a ping. */
#define ATTACH_WINDOW_BYTES (1024 * 1024)
/* The longest `stop_grace` that a job gets when its run is ended early. */
#define ATTACH_JOB_GRACE_USEC (20 * 1000000ull)

/* The kinds of frames (lib/base/frames.h). Both sides ignore others. */
enum attach_frame {
	FRAME_INPUT,
	FRAME_STDOUT, /* this and the next have the numbers that the engines use */
	FRAME_STDERR,
	FRAME_INPUT_END,
	FRAME_CREDIT, /* a number: bytes of input that have left agentd */
	FRAME_RESIZE, /* a number: see attach_size() */
	FRAME_SIGNAL, /* a number: SIGINT, SIGQUIT or SIGTERM */
	FRAME_PING,
	FRAME_RESULT, /* struct attach_result; the client then closes the stream */
};
static inline uint32_t attach_size(uint16_t rows, uint16_t columns)
{
	return (uint32_t)rows << 16 | columns;
}

/* The first member of the next four requests. */
struct attach_target {
	char *ns;
	char *instance;
	char *operator_;
};
enum attach_volumes {
	ATTACH_VOLUMES_UNSET, /* like the next for the run of a schedule, and otherwise guarded */
	ATTACH_VOLUMES_NONE,
	ATTACH_VOLUMES_GUARDED, /* those of a running database are read-only */
	ATTACH_VOLUMES_WRITABLE,
};
struct attach_command { /* agentd.exec, agentd.spawn */
	struct attach_target target;
	char **command;
	char **env; /* KEY=VALUE */
	char *user;
	char *directory;
	bool input;
	bool terminal;
	bool with_entrypoint;
	bool probe; /* the command of the instance's health check replaces `command` */
	enum attach_volumes volumes;
	int64_t rows, columns;
};
struct attach_job { /* agentd.job */
	struct attach_target target;
};
struct attach_file { /* agentd.download, agentd.upload */
	struct attach_target target;
	char *path;
};
struct attach_port { /* agentd.forward; its stream has no frames */
	struct attach_target target;
	int64_t port;
};
#define PACKING_WINDOW_LOG 23 /* zstd's window, and thus agentd's memory for a stream, is 8 MiB */
struct image_packing {
	bool zstd;  /* the archive is one frame of zstd */
	char *base; /* it may lack the layers shared with the image of this id; or NULL */
};
struct image_load { /* agentd.image.load */
	char *image;
	char *operator_;
	struct image_packing packing;
};
struct image_upload { /* agentd.image.upload */
	char *ns;
	char *image; /* IMAGE_BUILT NS/SERVICE:TAG, where TAG is the beginning of its id */
	char *operator_;
	struct image_packing packing;
};
struct attached {
	struct ticket *ticket;
	bool directory; /* upload: the archive is extracted in `path`, and not in its parent */
};
struct attach_result {
	int64_t exit_code; /* -1: none */
	struct error *error;
};
DEFINE_MODEL(attach_command);
DEFINE_MODEL(attach_job);
DEFINE_MODEL(attach_file);
DEFINE_MODEL(attach_port);
DEFINE_MODEL(image_load);
DEFINE_MODEL(image_upload);
DEFINE_MODEL(attached);
DEFINE_MODEL(attach_result);

#endif
