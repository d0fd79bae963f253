/* Takes agentd's part in the passes that capture an instant, and compares every block of each copy
 * with what the volume had during the freeze.
 *
 *   instants SOCKET FROM TO COUNT [PAUSE_USEC]
 *
 * The copies TO/1 and TO/2 take turns. With PAUSE_USEC, all the writers of scribblers.h run, and
 * some passes are interrupted. SEED selects their choices. The last line has the totals. */
#include <ftw.h>
#include <limits.h>
#include <poll.h>
#include <sys/wait.h>

#include "tests/tool/scribblers.h"
#include "tests/tool/volume-job.h"

enum { OPEN_DIRECTORIES = 32, ATTRIBUTE_BYTES = 64 };

struct entry {
	char *metadata, *bytes;
	size_t size;
};
enum fate { FATE_CAPTURED, FATE_ROUND, FATE_LAPSED, FATE_KILLED };

static char *socket_path, *from;
static pid_t writers[KINDS];
static size_t n_writers;
static _Atomic long *in_flight;
static long unacknowledged[DEPTH];
static struct map *reading; /* path → struct entry; nftw() has no userdata */
static long n_freezes, n_lapsed, n_trusted, n_missed, n_audited, n_wrong;

/* --- the truth */

static void entry_free(void *p)
{
	struct entry *entry = p;

	free(entry->metadata);
	free(entry->bytes);
	free(entry);
}

static void tree_clear(struct map *tree)
{
	map_clear(tree, entry_free);
}

/* Half of the files leave the cache, so that the next pass has to read them from the disk. */
static int read_entry(const char *path, const struct stat *st, int, struct FTW *)
{
	struct entry *entry = xcalloc(1, sizeof(*entry));
	_cleanup_close_ int fd = S_ISREG(st->st_mode) ? must(open(path, O_RDONLY), path) : -1;
	char target[PATH_MAX] = {}, value[ATTRIBUTE_BYTES];

	if (fd >= 0)
		must(fd_read(fd, SSIZE_MAX, &entry->bytes, &entry->size), path);
	if (entry->size > DEPTH * PAGE && pick(2))
		posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
	try(S_ISLNK(st->st_mode) ? readlink(path, target, sizeof(target) - 1) : 0);
	entry->metadata =
		xasprintf("%o %u:%u %lld.%ld %zu links=%lu %zd %s", st->st_mode, st->st_uid,
			  st->st_gid, (long long)st->st_mtim.tv_sec, st->st_mtim.tv_nsec,
			  entry->size, S_ISDIR(st->st_mode) ? 0 : (unsigned long)st->st_nlink,
			  lgetxattr(path, "user.a", value, sizeof(value)), target);
	map_put(reading, path, entry);
	return 0;
}

static void read_tree(const char *top, struct map *tree)
{
	reading = tree;
	must(chdir(top), top);
	must(nftw(".", read_entry, OPEN_DIRECTORIES, FTW_PHYS), top);
}

/* A write that was in flight during the freeze is unacknowledged, so both states are right. */
static bool may_differ(const char *path, size_t offset)
{
	for (size_t i = 0; i < DEPTH; i++)
		if (streq(path, "./aio") && unacknowledged[i] == (long)offset)
			return true;
	return false;
}

static void wrong(const char *path, const char *what)
{
	printf("wrong in freeze %ld: %s: %s\n", n_freezes, path, what);
	n_wrong++;
}

static void compare(const struct map *truth, const char *to)
{
	_cleanup_(tree_clear) struct map copy = MAP_INIT;

	read_tree(to, &copy);
	if (copy.count != truth->count)
		wrong(".", "the number of entries");
	for (struct map_item *i = nullptr; (i = map_next(truth, i));) {
		const struct entry *wanted = i->value, *got = map_get(&copy, i->key);

		if (!got || !streq(got->metadata, wanted->metadata)) {
			_cleanup_free_ char *both =
				xasprintf("%s instead of %s", got ? got->metadata : "nothing",
					  wanted->metadata);

			wrong(i->key, both);
			continue;
		}
		for (size_t at = 0; at < wanted->size; at += PAGE)
			if (memcmp(got->bytes + at, wanted->bytes + at,
				   MIN2((size_t)PAGE, wanted->size - at)) != 0 &&
			    !may_differ(i->key, at))
				wrong(i->key, "a block");
	}
}

/* --- the jobs */

static void freeze(void)
{
	for (size_t i = 0; i < n_writers; i++)
		must(kill(writers[i], SIGSTOP), "kill");
	for (size_t i = 0; i < n_writers; i++) {
		int status = 0;

		must(waitpid(writers[i], &status, WUNTRACED), "waitpid");
		must(WIFSTOPPED(status) ? 0 : -1, kind_names[i]);
	}
	for (size_t i = 0; i < DEPTH; i++)
		unacknowledged[i] = in_flight[i];
}

static void thaw(void)
{
	for (size_t i = 0; i < n_writers; i++)
		must(kill(writers[i], SIGCONT), "kill");
}

static int start_job(struct volume_job job, int stream)
{
	_cleanup_free_ char *text = codec_print(&volume_job_schema, &job);

	return send_job(socket_path, text, stream);
}

/* Returns the next step that is final or has a stage. The caller frees it. */
static struct volume_step *await_step(int job)
{
	for (;;) {
		_cleanup_(volume_step_freep) struct volume_step *step = nullptr;
		char text[VOLUME_MESSAGE_MAX];
		const ssize_t size = recv(job, text, sizeof(text), 0);

		if (size < 0 && errno == ECONNRESET)
			continue;
		must(codec_parse(&volume_step_schema, text, (size_t)must((int)size, "recv"),
				 CODEC_STRICT, (void **)&step, nullptr),
		     "the answer");
		if (step->state != VOLUME_STEP_RUNNING || step->stage)
			return steal(step);
	}
}

static void tell(int job, enum pass_stage stage)
{
	send(job, &(unsigned char){ (unsigned char)stage }, 1, MSG_NOSIGNAL);
}

/* Returns the final step, which the caller frees, or nullptr if the pass must be killed. */
static struct volume_step *follow(int job, enum fate fate, struct map *truth)
{
	for (;;) {
		_cleanup_(volume_step_freep) struct volume_step *step = await_step(job);

		if (step->state != VOLUME_STEP_RUNNING)
			return steal(step);
		if (step->stage == STAGE_READY) {
			usleep((useconds_t)pick(30'000));
			freeze();
			tell(job, STAGE_FROZEN);
			continue;
		}
		if (step->stage == STAGE_CAPTURED && fate == FATE_CAPTURED)
			read_tree(from, truth);
		thaw();
		tell(job, fate == FATE_LAPSED ? STAGE_LAPSED : STAGE_THAWED);
		if (fate == FATE_KILLED) {
			usleep((useconds_t)pick(40'000));
			return nullptr;
		}
	}
}

static void compare_digests(char *listing, char *to, char *received)
{
	_cleanup_close_ int source = start_job(
		(struct volume_job){ JOB_DIGEST, from, .listing = listing, .instant = true }, -1);
	_cleanup_close_ int target =
		start_job((struct volume_job){ JOB_DIGEST, to, .listing = received }, -1);
	_cleanup_(volume_step_freep) struct volume_step *a = await_step(source),
							*b = await_step(target);

	if (!a->contents || !streq(a->digest, b->digest) || !streq(a->contents, b->contents))
		wrong(".", a->reason ?: b->reason ?: "the digests");
}

static void make_pass(const char *copies, long number, enum fate fate)
{
	_cleanup_free_ char *to = xasprintf("%s/%ld", copies, number);
	_cleanup_free_ char *listing = xasprintf("sent%ld", number),
			    *received = xasprintf("got%ld", number);
	_cleanup_(volume_step_freep) struct volume_step *sent = nullptr, *got = nullptr;
	_cleanup_(tree_clear) struct map truth = MAP_INIT;
	_cleanup_close_ int sender = -1, receiver = -1;
	int ends[2];

	mkdir(to, S_IRWXU);
	connect_ends(ends);
	sender = start_job((struct volume_job){ JOB_SEND, from, .listing = listing, .tracked = true,
						.instant = fate != FATE_ROUND },
			   ends[0]);
	receiver = start_job(
		(struct volume_job){ JOB_RECEIVE, to, .listing = received, .tracked = true },
		ends[1]);
	sent = follow(sender, fate, &truth);
	if (!sent)
		close(fd_steal(&sender));
	got = await_step(receiver);
	if (!sent)
		return;
	if (sent->reason || (got->reason && !sent->ended_early))
		wrong(sent->reason ?: "the sender has succeeded", got->reason ?: "");
	n_trusted += sent->trusted;
	n_missed += sent->missed != nullptr;
	n_audited += sent->audited != 0;
	n_lapsed += fate == FATE_CAPTURED && sent->stage != STAGE_THAWED;
	if (fate != FATE_CAPTURED || sent->stage != STAGE_THAWED)
		return;
	n_freezes++;
	compare(&truth, to);
	compare_digests(listing, to, received);
}

int main(int argc, char **argv)
{
	const long seed = strtol(getenv("SEED") ?: "1", nullptr, 10);
	const long count = argc > 4 ? strtol(argv[4], nullptr, 10) : 0;

	if (argc < 5 || argc > 6) {
		fputs("usage: instants SOCKET FROM TO COUNT [PAUSE_USEC]\n", stderr);
		return 2;
	}
	setlinebuf(stdout);
	socket_path = argv[1];
	from = argv[2];
	in_flight = mmap(nullptr, PAGE, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	must(chdir(from), from);
	srand48(seed);
	for (size_t i = 0; i < DEPTH; i++)
		in_flight[i] = -1;
	for (; argc == 6 && n_writers < KINDS; n_writers++)
		writers[n_writers] = must(scribbler_start((enum kind)n_writers, seed,
							  strtol(argv[5], nullptr, 10), in_flight),
					  "a writer");
	for (long turn = 0; n_freezes < count && n_lapsed < count + 10 && n_wrong < 10; turn++) {
		const enum fate fate =
			n_writers && !pick(5) ? 1 + pick(FATE_KILLED) : FATE_CAPTURED;

		make_pass(argv[3], 1 + (n_writers ? turn : n_freezes) % 2, fate);
	}
	printf("freezes=%ld lapsed=%ld trusted=%ld missed=%ld audited=%ld wrong=%ld\n", n_freezes,
	       n_lapsed, n_trusted, n_missed, n_audited, n_wrong);
	return n_wrong || n_freezes < count;
}
