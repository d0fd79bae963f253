/* A scripted ployz-volume in the test's process, and the commands that make agentd use it. */
#pragma once

#include "tests/lib/fake-ask.h"

#include <poll.h>
#include <signal.h>
#include <sys/un.h>

#define EVENT_MS 30000 /* reached only if the test fails */
#define OLD "ployz.shop.data"
#define NEW "ployz.shop.data.6"

/* A job that agentd has sent. */
struct taken {
	int fd, stream;
	char text[512];
};

static struct deploy_of d1;
static int helper = -1;
static char helper_path[64];

/* Runs agentd until it, or the test's `fd` (-1: none), has had an event. */
static void wait_event(int fd)
{
	struct pollfd fds[] = { { sd_event_get_fd(socket_loop), POLLIN, 0 }, { fd, POLLIN, 0 } };

	HOLDS(poll(fds, ARRAY_SIZE(fds), EVENT_MS) > 0);
	settle();
}

static bool is_readable(int fd)
{
	return poll(&(struct pollfd){ fd, POLLIN, 0 }, 1, 0) > 0;
}

static void helper_stop(void)
{
	closep(&helper);
	helper = -1;
	unlink(helper_path);
}

/* A machine with a helper and the volume `data`, locked by deploy d1. */
static void machine_begin(void)
{
	struct sockaddr_un address = { .sun_family = AF_UNIX };

	crypto_prepare();
	signal(SIGPIPE, SIG_IGN);
	HOLDS(sd_event_new(&socket_loop) >= 0);
	world_with_deploy(&d1);
	strv_push(&engine.volumes, xstrdup(OLD));
	snprintf(helper_path, sizeof(helper_path), "%s/helper", state_directory);
	memcpy(address.sun_path, helper_path, sizeof(helper_path));
	config_.volume_socket = helper_path;
	helper = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	HOLDS(bind(helper, (struct sockaddr *)&address, sizeof(address)) == 0);
	HOLDS(listen(helper, SOMAXCONN) == 0);
}

static void machine_end(void)
{
	helper_stop();
	world_end();
	sd_event_unref(steal(socket_loop));
}

/* Waits for the next job, whose text must contain `part`. */
static struct taken job_take(const char *part)
{
	_Alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof(int))];
	struct taken job = { .stream = -1 };
	struct msghdr message = { .msg_iov = &(struct iovec){ job.text, sizeof(job.text) - 1 },
				  .msg_iovlen = 1,
				  .msg_control = control,
				  .msg_controllen = sizeof(control) };

	for (settle(); !is_readable(helper);)
		wait_event(helper);
	job.fd = accept4(helper, NULL, NULL, SOCK_CLOEXEC);
	HOLDS(recvmsg(job.fd, &message, MSG_CMSG_CLOEXEC) > 0);
	if (CMSG_FIRSTHDR(&message))
		memcpy(&job.stream, CMSG_DATA(CMSG_FIRSTHDR(&message)), sizeof(int));
	if (!strstr(job.text, part)) {
		printf("Bail out! the job %s lacks %s\n", job.text, part);
		exit(1);
	}
	return job;
}

/* Sends a step, with ' for ". */
static void job_report(const struct taken *job, const char *step)
{
	_cleanup_json_ json_t *json = json_of(step);
	_cleanup_free_ char *text = json_text(json);

	HOLDS(send(job->fd, text, strlen(text), 0) > 0);
	settle();
}

/* Sends the final step, unless it is NULL, and closes the job. */
static void job_end(struct taken job, const char *step)
{
	if (step)
		job_report(&job, step);
	closep(&job.fd);
	closep(&job.stream);
	settle();
}

#define DONE "{'state':'done'}"
#define FULL "{'state':'failed','reason':'the disk is full','hint':'free up space'}"

/* Sends a command of d1 about a generation of `data`, and repeats it once if it is running. */
static void order(enum subject_id subject, int generation, const char *more)
{
	for (int i = 0; i == 0 || (i == 1 && answer.text && strstr(answer.text, "running")); i++)
		ask(subject, "{%s,'volume':'data','volume_generation':%d%s}", command(&d1),
		    generation, more);
}

/* Checks the state of the step in the last answer, and a part of its text (may be NULL). */
static void is_step(const char *state, const char *part, const char *name)
{
	_cleanup_free_ char *field = xasprintf("\"state\":\"%s\"", state);

	if (!ok(answer.text && strstr(answer.text, field) && (!part || strstr(answer.text, part)),
		"%s", name))
		tap_show("got", answer.text ? answer.text : answer.failure.message);
}

static const char *state_of(int generation)
{
	const struct volume_copy *copy = copies_get(agentd->copies, "shop", "data", generation);

	return copy ? copy_state_names[copy->state] : "none";
}

/* Stores a state as deploy `deploy` would. */
static void state_set(const char *deploy, int generation, enum copy_state state)
{
	const struct agent_command by = { (char *)"shop", d1.epoch, (char *)deploy, 1,
					  (int64_t)d1.opened };

	HOLDS((state == COPY_REPLACED
		       ? copies_settle(agentd->copies, "shop", "data", generation, state)
		       : copies_set(agentd->copies, &by, "data", generation, state)) == 0);
}

/* Adds a container that mounts an engine volume. */
static void mount_by(const char *container, const char *volume, const char *state)
{
	struct container *c = engine_make(container, NULL);

	c->state = state;
	c->body = json_pack("{s:{s:[{s:s, s:s}]}}", "HostConfig", "Mounts", "Type", "volume",
			    "Source", volume);
}
