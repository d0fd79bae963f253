/* Prints JSON that has heads, after reading the manifest of each head from PLOYZ_MANIFESTS. */
#include "ployzctl/older.h"

/* Remains valid until the program exits. */
static struct {
	struct ployzctl *ctl;
	const char *domain;
	json_t *lines, *heads;
	size_t next; /* index into `heads` */
	int code;
} printing;

static void read_next(void);

static void print(void)
{
	for (size_t i = 0; i < json_array_size(printing.lines); i++)
		session_json_value(json_incref(json_array_get(printing.lines, i)));
	session_end(printing.ctl, printing.code);
}

static void on_release(const struct failure *failure, const struct stream_entry *entry,
		       _unused_ void *userdata)
{
	_cleanup_json_ json_t *release =
		entry ? json_bounded(entry->data, entry->size, 0, NULL) : NULL;

	if (failure) {
		session_refuse(FAILURE_FAILED, "leaving out the field `manifest`",
			       "cannot read the manifests: %s", failure->message);
		print();
		return;
	}
	older_manifest(json_array_get(printing.heads, printing.next++), release);
	read_next();
}

static void read_next(void)
{
	for (; printing.next < json_array_size(printing.heads); printing.next++) {
		const json_t *head = json_array_get(printing.heads, printing.next);
		json_int_t release = json_integer_value(json_object_get(head, "release"));

		if (release) {
			stream_at(printing.ctl->bus, printing.domain, STREAM_MANIFESTS,
				  (uint64_t)release, REQUEST_USEC, on_release, NULL, NULL);
			return;
		}
	}
	print();
}

void older_print(struct ployzctl *ctl, json_t *lines, json_t *heads, bool mirror, int code)
{
	assert(!printing.ctl);
	printing.ctl = ctl;
	printing.domain = mirror ? ctl->local : STORE_DOMAIN;
	printing.lines = json_incref(lines);
	printing.heads = json_incref(heads);
	printing.code = code;
	read_next();
}
