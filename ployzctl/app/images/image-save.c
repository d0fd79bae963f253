/* Reads an image with the user's own docker or podman, so their contexts and rootless stores apply.
 * The archive goes to a file, because only its last member states which of the others is which
 * layer.
 */
#include "ployzctl/app/images/image-archive.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/mman.h>

#define OUTPUT_MAX_BYTES ((size_t)1 << 20)
#define MEMORY_MAX_BYTES ((int64_t)256 << 20) /* a larger image goes to the disk */
#define PIPE_BYTES (1 << 20)
#define WAIT_MS 50
/* The export of a smaller image takes less time than the commands of a push. containerd's store
 * states the compressed size. */
#define PUSH_MIN_BYTES ((int64_t)16 << 20)
#define DESCRIPTION \
	"--format={{.Size}} arch={{.Architecture}} {{.ID}}{{range .RootFS.Layers}} {{.}}{{end}}"

/* The caller frees *ret, also after a failure. */
static int read_output(const char *const *argv, char **ret, struct failure *failure)
{
	_cleanup_(tool_clear) struct tool tool = { 0 };
	int r = tool_start(&tool, argv, STDOUT_FILENO, failure);

	if (r < 0)
		return r;
	r = fd_read(tool.fd, OUTPUT_MAX_BYTES, ret, NULL);
	if (r < 0)
		return failure_set(failure, FAILURE_FAILED, NEXT_REPEAT,
				   "cannot read the output of %s: %s", argv[0], strerror(-r));
	return tool_finish(&tool, failure);
}

/* A listing, unlike an inspection, succeeds for a missing image. */
int image_find_in(const char *engine, const char *image, char **ret_id, struct failure *failure)
{
	const char *const argv[] = { engine, "images", "--quiet", "--no-trunc", "--", image, NULL };
	_cleanup_free_ char *path = programs_find(engine), *ids = NULL;
	const int r = path ? read_output(argv, &ids, failure) : 0;

	if (r == 0 && ids && *ids)
		*ret_id = xstrndup(ids, strcspn(ids, "\n"));
	return r;
}

static int fail_to_keep(const struct image_save *save, int error, struct failure *failure)
{
	return failure_set(failure, FAILURE_FAILED, "set TMPDIR to a directory with room for it",
			   "cannot keep the archive of image %s on this host: %s", save->image,
			   strerror(-error));
}

/* Returns like open(2). */
static int open_file(int64_t bytes)
{
	_cleanup_free_ char *path =
		xasprintf("%s/ployz-image-XXXXXX", getenv("TMPDIR") ?: "/var/tmp");
	_cleanup_close_ int file = -1;

	if (bytes <= MEMORY_MAX_BYTES)
		return memfd_create("image", MFD_CLOEXEC);
	file = mkostemp(path, O_CLOEXEC);
	return file < 0 || unlink(path) < 0 ? -1 : fd_steal(&file);
}

static int reset_file(struct image_save *save, struct failure *failure)
{
	closep(&save->file);
	save->size = 0;
	save->file = open_file(save->image_bytes);
	return save->file < 0 ? fail_to_keep(save, -errno, failure) : 0;
}

static int begin_export(struct image_save *save, struct failure *failure)
{
	const char *const argv[] = { save->engine, "save", "--", save->image, NULL };
	const int r = reset_file(save, failure);

	return r < 0 ? r : tool_start(&save->tool, argv, STDOUT_FILENO, failure);
}

int image_save_start(struct image_save *save, struct failure *failure)
{
	const char *const inspect[] = { save->engine, "image",	   "inspect", DESCRIPTION,
					"--",	      save->image, NULL };
	_cleanup_(strv_freep) char **words = NULL;
	_cleanup_free_ char *text = NULL;
	const int r = read_output(inspect, &text, failure);

	if (r < 0)
		return r;
	words = strv_split(text, " \n");
	if (strv_count(words) < 3 || int_parse(words[0], 0, INT64_MAX, &save->image_bytes) < 0 ||
	    !str_starts(words[1], "arch="))
		return failure_set(failure, FAILURE_FAILED, "take the image from a registry",
				   "cannot read image %s: `%s image inspect` prints '%.80s'",
				   save->image, save->engine, text);
	save->arch = xstrdup(words[1] + strlen("arch="));
	save->id = xstrdup(words[2]);
	save->layers = strv_copy(words + 3);
	return save->image_bytes < PUSH_MIN_BYTES ? begin_export(save, failure) : 0;
}

/* Copies the engine's output for WAIT_MS. Returns 1 at its end, 0, or a negative errno. */
static int copy_output(struct image_save *save)
{
	const uint64_t end_usec = boot_now_usec() + WAIT_MS * 1000ULL;
	struct pollfd ready = { .fd = save->tool.fd, .events = POLLIN };

	while (boot_now_usec() < end_usec && poll(&ready, 1, WAIT_MS) > 0) {
		const ssize_t size = splice(ready.fd, NULL, save->file, NULL, PIPE_BYTES, 0);

		if (size <= 0)
			return size == 0 ? 1 : -errno;
		save->size += (uint64_t)size;
	}
	return 0;
}

static int await_export(struct ployzctl *ctl, struct image_save *save, struct image_meter *meter,
			struct failure *failure)
{
	int r = 0;

	/* If this fails, the copy is only slower. */
	fcntl(save->tool.fd, F_SETPIPE_SZ, PIPE_BYTES);
	while ((r = copy_output(save)) == 0) {
		image_meter_show(meter, "reading the image", 0, 0);
		if (await_pause(ctl, 1000) < 0)
			return -EINTR;
	}
	if (meter->drawn)
		image_meter_clear(meter);
	return r < 0 ? fail_to_keep(save, r, failure) : tool_finish(&save->tool, failure);
}

/* Returns 1 if the engine has pushed the image, or 0 if it has to export it. */
static int try_push(struct ployzctl *ctl, struct image_save *save, size_t omit,
		    struct image_meter *meter, struct failure *failure)
{
	int r = reset_file(save, failure);

	if (r < 0)
		return r;
	image_meter_show(meter, "reading the image", 0, 0);
	r = image_receive(ctl, save, omit);
	image_meter_clear(meter);
	if (r == 0 || r == -EINTR)
		return r == 0 ? 1 : r;
	if (r != -ENOTSUP)
		terminal_line(stderr,
			      "warning: cannot read only the new layers of image %s: %s; exporting "
			      "the whole image",
			      save->image, r == -ECHILD ? "its push has failed" : strerror(-r));
	return 0;
}

int image_save_await(struct ployzctl *ctl, struct image_save *save, size_t omit,
		     struct image_meter *meter, struct failure *failure)
{
	int r = 0;

	if (save->whole)
		return 0;
	if (!save->tool.pid && omit)
		r = try_push(ctl, save, omit, meter, failure);
	if (r != 0)
		return MIN2(r, 0);
	if (!save->tool.pid)
		r = begin_export(save, failure);
	if (r == 0)
		r = await_export(ctl, save, meter, failure);
	save->whole = r == 0;
	return r;
}

void image_save_clear(struct image_save *save)
{
	tool_clear(&save->tool);
	closep(&save->file);
	free(save->id);
	free(save->arch);
	strv_free(save->layers);
}
