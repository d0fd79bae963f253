/* writer: appends to the store steadily, as the daemons do, and reads everything back before it
 * exits.
 *
 *   writer CREDENTIALS PREFIX PAUSE-MS FILE
 *
 * It writes to PREFIX-0, PREFIX-1, … for as long as FILE exists, and prints:
 *
 *   acked SENT ACKNOWLEDGED   for each entry, in ms of the boot-time clock
 *   read COUNT                after each entry that it has read back
 *   unread REASON             after each failed attempt at that
 *   lost COUNT                acknowledged entries that the store lacks at the end */
#include <stdio.h>
#include <unistd.h>

#include "lib/store/cas.h"
#include "lib/store/streams.h"
#include "tests/tool/signin.h"

struct writer {
	struct bus *bus;
	const char *prefix, *file;
	uint64_t pause_usec;
	unsigned long long sent_ms;
	struct timer *timer;
	struct cas *cas;
	size_t acked, read, lost;
	bool in_doubt; /* the previous attempt at this subject may have been stored */
};

static void on_written(enum cas_outcome outcome, _unused_ uint64_t sequence,
		       const struct failure *failure, void *userdata)
{
	struct writer *w = userdata;

	if (outcome != CAS_DONE && outcome != CAS_UNKNOWN &&
	    !(outcome == CAS_CONFLICT && w->in_doubt))
		errx(1, "%s", failure ? failure->message : "another writer uses the prefix");
	cas_free(steal(w->cas));
	timer_arm(w->timer, w->pause_usec);
	w->in_doubt = outcome == CAS_UNKNOWN;
	if (w->in_doubt)
		return;
	printf("acked %llu %llu\n", w->sent_ms, (unsigned long long)boot_now_usec() / 1000);
	w->acked++;
}

static void append(struct writer *w)
{
	_cleanup_free_ char *subject = xasprintf("%s-%zu", w->prefix, w->acked);
	_cleanup_free_ char *nonce = id_new(), *text = NULL;
	struct cas_options options = { .key = subject,
				       .nonce = nonce,
				       .deadline_usec = UINT64_MAX };

	w->sent_ms = boot_now_usec() / 1000;
	options.text = text = xasprintf("{\"sent_ms\":%llu,\"nonce\":\"%s\"}", w->sent_ms, nonce);
	w->cas = cas_append(w->bus, &options, on_written, NULL, w);
}

static void on_read(const struct failure *failure, const struct stream_entry *entry, void *userdata)
{
	struct writer *w = userdata;

	w->read += !failure;
	w->lost += !failure && !entry;
	if (failure)
		printf("unread %s\n", failure->message);
	else
		printf("read %zu\n", w->read);
	timer_arm(w->timer, failure ? CAS_REPEAT_USEC : 0);
}

static void proceed(void *userdata)
{
	struct writer *w = userdata;

	if (access(w->file, F_OK) == 0) {
		append(w);
	} else if (w->read < w->acked) {
		_cleanup_free_ char *subject = xasprintf("%s-%zu", w->prefix, w->read);

		stream_last(w->bus, STORE_DOMAIN, STREAM_INTENT, subject, CAS_STORE_USEC, on_read,
			    w, NULL);
	} else {
		printf("lost %zu\n", w->lost);
		sd_event_exit(bus_loop(w->bus), 0);
	}
}

int main(int argc, char **argv)
{
	static struct writer w;

	if (argc != 5)
		errx(2, "usage: writer CREDENTIALS PREFIX PAUSE-MS FILE");
	setlinebuf(stdout);
	w.bus = signin(argv[1]);
	w.prefix = argv[2];
	w.pause_usec = strtoull(argv[3], NULL, 10) * 1000;
	w.file = argv[4];
	w.timer = timer_new(bus_loop(w.bus), proceed, &w);
	timer_arm(w.timer, 0);
	return sd_event_loop(bus_loop(w.bus)) < 0;
}
