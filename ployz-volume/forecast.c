/* Estimates how long a final pass reads, from the rate at which a busy file can be read now. */
#include <fcntl.h>

#include "ployz-volume/blocks.h"

#define SAMPLE_USEC 50000U
#define SAMPLE_MIN_BYTES ((int64_t)4 << 20) /* the time for less is mostly noise */
#define USUAL_BYTES_PER_USEC 1000.0
#define USEC_PER_MS 1000.0

struct sample {
	uint64_t begun_usec, usec;
	int64_t bytes;
};

static int on_block(const struct block *block, void *userdata)
{
	struct sample *sample = userdata;

	sample->bytes += (int64_t)block->size;
	sample->usec = boot_now_usec() - sample->begun_usec;
	return sample->usec >= SAMPLE_USEC && sample->bytes >= SAMPLE_MIN_BYTES ? -ETIME : 0;
}

/* An error only shortens the sample; a pass would report it. */
int64_t forecast_read_ms(const struct survey *survey)
{
	struct stat st;
	_cleanup_close_ int fd =
		survey->largest_busy ? extent_open(survey->largest_busy, O_RDONLY, &st) : -1;
	struct sample sample = { .begun_usec = boot_now_usec() };
	double bytes_per_usec = USUAL_BYTES_PER_USEC;

	/* A file of zeros would be read to its end, because none of its blocks is reported. */
	if (fd >= 0)
		extent_read(&(struct extent){ fd, 0, 0, MIN2(st.st_size, SAMPLE_MIN_BYTES << 5U),
					      on_block, &sample, false, NULL });
	if (sample.bytes >= SAMPLE_MIN_BYTES && sample.usec)
		bytes_per_usec = (double)sample.bytes / (double)sample.usec;
	return (int64_t)((double)survey->busy_bytes / bytes_per_usec / USEC_PER_MS);
}
