/* Compares this machine's clock with those of a few others. The store's clock decides only a tie,
 * because the store's leader may be the machine whose clock is wrong. */
#include "timerd/timerd.h"

#include <sys/timerfd.h>

#define VOTERS_MAX 4 /* other machines */
#define ASK_USEC (SECOND_USEC / 2)
#define AGREES_USEC (60 * SECOND_USEC) /* for how long a verdict holds */
#define DIFFERS_USEC (15 * SECOND_USEC)

struct clock_vote {
	struct timerd *timerd;
	struct bus_scatter *scatter;
	struct bus_request *request;
	sd_event_source *setting;   /* of the wall clock */
	size_t agreeing, differing; /* other machines */
	enum clock_verdict verdict;
	uint64_t until_usec; /* boot-time clock */
	int64_t offset_usec; /* of the wall clock from the boot-time clock, at the vote */
};

static bool agrees(uint64_t other_usec)
{
	return llabs((int64_t)(other_usec - time_now_usec())) <= CHECK_CLOCK_USEC;
}

static void conclude(struct clock_vote *vote, enum clock_verdict verdict, uint64_t holds_usec)
{
	vote->verdict = verdict;
	vote->until_usec = boot_now_usec() + holds_usec;
	if (verdict == CLOCK_DIFFERS)
		health_changed(vote->timerd->daemon->health);
	deferred_schedule(vote->timerd->advance);
}

static void on_info(const struct failure *failure, const json_t *info, void *userdata)
{
	struct clock_vote *vote = userdata;
	const char *time = failure ? NULL : json_string_value(json_object_get(info, "ts"));
	uint64_t store_usec = 0;

	vote->request = NULL;
	if (!time || time_parse(time, &store_usec) < 0)
		conclude(vote, CLOCK_PENDING, RETRY_USEC);
	else if (agrees(store_usec))
		conclude(vote, CLOCK_AGREES, AGREES_USEC);
	else
		conclude(vote, CLOCK_DIFFERS, DIFFERS_USEC);
}

static void count(struct clock_vote *vote)
{
	if (vote->agreeing && vote->agreeing >= vote->differing)
		conclude(vote, CLOCK_AGREES, AGREES_USEC);
	else if (vote->differing > vote->agreeing + 1)
		conclude(vote, CLOCK_DIFFERS, DIFFERS_USEC);
	else
		stream_info(vote->timerd->daemon->bus, STORE_DOMAIN, STREAM_STATUS, CAS_STORE_USEC,
			    on_info, vote, &vote->request);
}

static void on_reading(const char *machine, const struct failure *failure, void *answer,
		       void *userdata)
{
	struct clock_vote *vote = userdata;
	const struct clock_reading *reading = answer;

	if (!machine) {
		vote->scatter = NULL;
		count(vote);
	} else if (!failure && agrees((uint64_t)reading->now_ms * 1000)) {
		vote->agreeing++;
	} else if (!failure) {
		vote->differing++;
	}
}

static void start(struct clock_vote *vote)
{
	const struct timerd *timerd = vote->timerd;
	_cleanup_(strv_freep) char **voters = NULL;

	vote->agreeing = vote->differing = 0;
	vote->offset_usec = clock_offset_usec();
	for (struct map_item *i = NULL; (i = map_next(&timerd->keyring.members, i));)
		if (!streq(i->key, timerd->machine) && strv_count(voters) < VOTERS_MAX)
			strv_push(&voters, xstrdup(i->key));
	if (voters)
		bus_scatter(timerd->daemon->bus, SUBJECT_TIMER_CLOCK, voters, NULL, ASK_USEC,
			    on_reading, vote, &vote->scatter);
	else
		count(vote);
}

static bool has_jumped(const struct clock_vote *vote)
{
	return llabs(clock_offset_usec() - vote->offset_usec) > (int64_t)SECOND_USEC;
}

enum clock_verdict clock_verdict(struct clock_vote *vote)
{
	if (vote->scatter || vote->request)
		return CLOCK_PENDING;
	if (boot_now_usec() < vote->until_usec && !has_jumped(vote))
		return vote->verdict;
	start(vote);
	return CLOCK_PENDING;
}

void clock_check(const struct clock_vote *vote, struct problem_list *list)
{
	if (vote->verdict == CLOCK_DIFFERS && !has_jumped(vote) &&
	    boot_now_usec() < vote->until_usec + AGREES_USEC)
		problem_raise(list, PROBLEM_SCHEDULES_CLOCK, NULL, next_local(NEXT_CLOCK),
			      "this machine runs no schedules: its clock differs from the others "
			      "by more than 30 s");
}

/* The timer never expires, but the kernel cancels it when the clock is set. */
static int arm_until_set(int fd)
{
	const struct itimerspec never = { .it_value = { .tv_sec = INT64_MAX } };

	if (timerfd_settime(fd, TFD_TIMER_ABSTIME | TFD_TIMER_CANCEL_ON_SET, &never, NULL) < 0 &&
	    errno != ECANCELED)
		return -errno;
	return 0;
}

static int on_set(_unused_ sd_event_source *source, int fd, _unused_ uint32_t revents,
		  void *userdata)
{
	const struct clock_vote *vote = userdata;
	const int r = arm_until_set(fd);

	deferred_schedule(vote->timerd->advance);
	return r < 0 ? log_errno(LOG_ERR, r, "cannot watch the wall clock") : 0;
}

int clock_watch(struct clock_vote *vote)
{
	_cleanup_close_ int fd = timerfd_create(CLOCK_REALTIME, TFD_NONBLOCK | TFD_CLOEXEC);
	int r = fd < 0 ? -errno : arm_until_set(fd);

	if (r >= 0)
		r = sd_event_add_io(vote->timerd->loop, &vote->setting, fd, EPOLLIN, on_set, vote);
	if (r < 0)
		return log_errno(LOG_ERR, r, "cannot watch the wall clock");
	sd_event_source_set_io_fd_own(vote->setting, true);
	fd = -1;
	return 0;
}

struct clock_vote *clock_new(struct timerd *timerd)
{
	struct clock_vote *vote = xcalloc(1, sizeof(*vote));

	vote->timerd = timerd;
	return vote;
}

void clock_free(struct clock_vote *vote)
{
	if (!vote)
		return;
	if (vote->scatter)
		bus_scatter_cancel(vote->scatter);
	bus_request_cancel(vote->request);
	sd_event_source_disable_unref(vote->setting);
	free(vote);
}
