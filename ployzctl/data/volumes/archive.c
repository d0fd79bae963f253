/* `ployzctl volume export` and `import`: a volume as a tar archive. */
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "ployzctl/data/volumes/renewal.h"
#include "ployzctl/data/volumes/volumes.h"

#define ARCHIVE_POLL_USEC 100000ull

struct archive_options {
	char *snapshot;
	char *file;
	char *on;
};

/* --- export */

static const struct config_row export_rows[] = {
	{ "snapshot", CONFIG_STRING, offsetof(struct archive_options, snapshot), NULL, "NAME",
	  "export this snapshot instead of the current data", 0, 0 },
	OPTION_MAX_PAUSE,
	OPTION_WAIT,
	CONFIG_END,
};
const struct verb_options options_volume_export = { export_rows, sizeof(struct archive_options),
						    NULL };

struct download {
	const struct pump *options;
	pid_t pump; /* 0: none is running */
	bool connected, received;
};

static void download_clear(const struct download *download)
{
	pump_stop(&download->pump);
}

/* Returns 1 while the export continues, 0 at its end, or a negative errno with `failure`. */
static int advance(struct ployzctl *ctl, struct download *download, const struct volume_step *step,
		   struct failure *failure)
{
	/* A ticket that was asked for after the connection's end is that of a restarted agentd. */
	const bool restarted = download->received && step->ticket;
	int status = 0;

	if (step->ticket && !download->connected) {
		download->connected = true;
		download->pump = pump_start(ctl, step->ticket, download->options, failure);
		if (download->pump < 0)
			return download->pump;
	}
	if (download->pump && waitpid(download->pump, &status, WNOHANG) > 0) {
		download->pump = 0;
		download->received = true;
	}
	if (step->state == VOLUME_STEP_FAILED && status != W_EXITCODE(PUMP_FILE_ERROR, 0))
		return failure_set(failure, FAILURE_FAILED, step->hint, "%s",
				   step->reason ? step->reason : "no reason given");
	if (status != 0 || restarted || (!download->connected && step->state == VOLUME_STEP_DONE))
		return failure_set(failure, FAILURE_FAILED, NEXT_REPEAT,
				   "cannot export the volume: the archive is incomplete");
	return !(download->received && step->state == VOLUME_STEP_DONE);
}

int archive_receive(struct ployzctl *ctl, const char *machine, const struct volume_archive *request,
		    const struct pump *pump, struct failure *failure)
{
	_cleanup_(download_clear) struct download download = { .options = pump };
	int r = 1;

	while (r > 0) {
		_cleanup_(volume_step_freep) struct volume_step *step = NULL;

		r = await_machine(ctl, SUBJECT_COPY_EXPORT, machine, request, CHANGE_USEC, &step,
				  failure);
		if (r == 0)
			r = advance(ctl, &download, step, failure);
		if (r > 0 && await_pause(ctl, ARCHIVE_POLL_USEC) < 0)
			r = -EINTR;
	}
	return r;
}

static int download(struct ployzctl *ctl, const struct inventory_item *item, int output)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *id = id_new();
	const struct volume_archive request = { (char *)item->ns, (char *)item->volume,
						item->generation, id };
	const struct pump pump = { .direction = PUMP_RECEIVE, .fd = output };

	if (archive_receive(ctl, item->machine, &request, &pump, &failure) < 0)
		return await_report(ctl, &failure);
	return 0;
}

static int take_temporary(struct ployzctl *ctl, const char *ns, char *volume, char *name)
{
	_cleanup_(inventory_clear) struct inventory inventory = { 0 };
	char *volumes[] = { volume, NULL };
	struct capture_request capture = { .volumes = volumes,
					   .kind = CAPTURE_EXPORT,
					   .name = name };

	return lookup_snapshot(ctl, &inventory)
		       ?: capture_take(ctl, &inventory, ns, &capture, NULL);
}

void archive_warn_lacking(const struct inventory *inventory)
{
	for (size_t i = 0; i < inventory->n_machines; i++) {
		const struct volume_listed *listed = inventory->machines[i].listed;

		for (size_t j = 0; listed && j < listed->n_image_data; j++)
			if (listed->image_data[j].state == COPY_LIVE)
				terminal_line(
					stderr,
					"warning: the copy lacks the data of service %s in its "
					"image's VOLUME %s, which is in no volume",
					listed->image_data[j].service ?: "-",
					listed->image_data[j].target ?: "-");
	}
}

/* agentd removes a temporary snapshot by itself if this command cannot. */
static int export_volume(struct ployzctl *ctl, const char *ns, char *volume, const char *snapshot,
			 int output)
{
	_cleanup_(inventory_clear) struct inventory inventory = { 0 };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *id = id_new();
	_cleanup_free_ char *name = snapshot ? xstrdup(snapshot) : xasprintf("export-%s", id);
	const struct inventory_item *item;
	int code = snapshot ? 0 : take_temporary(ctl, ns, volume, name);

	if (!code && !snapshot)
		terminal_line(stderr,
			      "snapshot %s is removed after the export, or a minute after an "
			      "interruption",
			      name);
	if (!code)
		code = lookup_copies(ctl, ns, volume, INVENTORY_STATES, &inventory);
	if (code)
		return code;
	item = inventory_snapshot(&inventory, volume, name, NULL);
	if (!item)
		return lookup_no_snapshot(&inventory, ns, volume, name);
	if (snapshot)
		archive_warn_lacking(&inventory);
	code = download(ctl, item, output);
	if (!snapshot && code != EXIT_INTERRUPTED &&
	    deletion_remove_copy(ctl, item, &failure) < 0 && failure_is_set(&failure))
		terminal_line(stderr, "ployzctl: snapshot %s stays for another minute: %s", name,
			      failure.message);
	if (!code)
		terminal_line(stderr, "exported volume %s/%s as it was at %s", ns, volume,
			      item->copy->capture->taken ? item->copy->capture->taken : "-");
	return code;
}

int verb_volume_export(struct ployzctl *ctl, const struct command *command)
{
	const struct archive_options *options = command->options;
	_cleanup_free_ char *ns = NULL, *volume = NULL;
	_cleanup_close_ int output = -1;
	int code = lookup_argument(command->words[0], &ns, &volume);

	if (code)
		return code;
	if (isatty(STDOUT_FILENO))
		return session_refuse(FAILURE_INVALID, "redirect it to a file or a pipe",
				      "cannot export volume %s: standard output is a terminal",
				      command->words[0]);
	/* Everything else that the command prints goes to standard error. */
	output = fcntl(STDOUT_FILENO, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
	if (output < 0 || dup2(STDERR_FILENO, STDOUT_FILENO) < 0)
		return session_refuse(FAILURE_INVALID, NULL, "cannot use standard output: %s",
				      strerror(errno));
	setvbuf(stdout, NULL, _IOLBF, 0);
	return session_open(ctl) ?: export_volume(ctl, ns, volume, options->snapshot, output);
}

/* --- import */

static const struct config_row import_rows[] = {
	{ "file", CONFIG_STRING, offsetof(struct archive_options, file), NULL, "FILE",
	  "tar archive or directory (-f); by default, standard input", 0, 0 },
	{ "on", CONFIG_STRING, offsetof(struct archive_options, on), NULL, "MACHINE",
	  "machine that gets the volume; by default, the one that receives the command", 0, 0 },
	OPTION_DEPLOY_WHY,
	OPTION_WAIT,
	CONFIG_END,
};
static const struct short_option import_shorts[] = { { 'f', "file" }, { 0, NULL } };
const struct verb_options options_volume_import = { import_rows, sizeof(struct archive_options),
						    import_shorts };

/* Asks for the ticket while the deploy is followed. The deploy reports what agentd finds wrong. */
struct upload {
	struct ployzctl *ctl;
	const char *machine;
	struct volume_archive request;
	const struct pump *options;
	struct timer *timer;
	struct bus_request *asking;
	pid_t pump;
};

static void upload_clear(struct upload *upload)
{
	bus_request_cancel(upload->asking);
	timer_free(upload->timer);
	pump_stop(&upload->pump);
}

static void on_ticket(const struct failure *failure, void *answer, void *userdata)
{
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;
	const struct volume_step *step = answer;
	struct upload *upload = userdata;

	upload->asking = NULL;
	if (failure || !step->ticket) {
		timer_arm(upload->timer, failure ? POLL_USEC : ARCHIVE_POLL_USEC);
		return;
	}
	upload->pump = pump_start(upload->ctl, step->ticket, upload->options, &why);
	if (upload->pump >= 0)
		return;
	session_end(upload->ctl, session_report(&why));
	terminal_line(stderr,
		      "ployzctl: deploy %s waits for the data; run `ployzctl deploy cancel %s`",
		      upload->request.id, upload->request.id);
}

static void ask_ticket(void *userdata)
{
	struct upload *upload = userdata;

	bus_ask(upload->ctl->bus, SUBJECT_COPY_IMPORT, upload->machine, &upload->request,
		REQUEST_USEC, on_ticket, upload, &upload->asking);
}

/* The ticket belongs to the id of the deploy, so each attempt asks for its own. */
struct submitted archive_send(struct ployzctl *ctl, struct deploy_request *request,
			      const struct pump *pump)
{
	struct waiting waiting = { 0 };
	struct submitted submitted;

	do {
		_cleanup_free_ char *id = id_new();
		_cleanup_(upload_clear) struct upload upload = {
			.ctl = ctl,
			.machine = request->change->machine,
			.request = { .ns = request->ns,
				     .volume = request->change->volumes[0],
				     .id = id },
			.options = pump,
		};

		upload.timer = timer_new(ctl->loop, ask_ticket, &upload);
		timer_arm(upload.timer, ARCHIVE_POLL_USEC);
		request->deploy = id;
		submitted = submit_request(ctl, SUBJECT_VOLUME_IMPORT, request, &waiting);
	} while (waiting_repeats(ctl, &waiting));
	return submitted;
}

static int import_volume(struct ployzctl *ctl, char *ns, char *volume, const char *machine,
			 const struct pump *pump)
{
	_cleanup_(inventory_clear) struct inventory inventory = { 0 };
	char *volumes[] = { volume, NULL };
	struct volume_change change = { .volumes = volumes };
	struct deploy_request request = {
		.ns = ns, .why = ctl->options.why, .plan_seq = -1, .change = &change
	};
	const struct member *member;
	struct submitted submitted;
	int code = lookup_snapshot(ctl, &inventory);

	if (code)
		return code;
	member = snapshot_member(inventory.snapshot, machine);
	if (!member || member->life_cycle == MACHINE_REMOVED)
		return machine_unknown(machine);
	change.machine = member->id;
	submitted = archive_send(ctl, &request, pump);
	if (submitted.succeeded)
		renewal_run(ctl, ns, volumes);
	return submitted.code;
}

static int open_input(const char *file, struct pump *pump)
{
	bool standard = !file || streq(file, "-");
	struct stat st;

	if (standard && isatty(STDIN_FILENO))
		return session_refuse(FAILURE_INVALID, "name a tar archive or a directory with -f",
				      "cannot import a volume: standard input is a terminal");
	pump->fd = standard ? fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, 0)
			    : open(file, O_RDONLY | O_CLOEXEC);
	if (pump->fd < 0 || fstat(pump->fd, &st) < 0)
		return session_refuse(FAILURE_INVALID, "check the path", "cannot read %s: %s",
				      standard ? "standard input" : file, strerror(errno));
	pump->direction = S_ISDIR(st.st_mode) ? PUMP_SEND_DIRECTORY : PUMP_SEND;
	return 0;
}

int verb_volume_import(struct ployzctl *ctl, const struct command *command)
{
	const struct archive_options *options = command->options;
	_cleanup_free_ char *ns = NULL, *volume = NULL;
	struct pump pump = { .fd = -1 };
	int code = lookup_argument(command->words[0], &ns, &volume);

	if (!code && options->on)
		code = machine_argument(options->on);
	if (!code)
		code = open_input(options->file, &pump);
	if (!code)
		code = session_open(ctl);
	if (!code)
		code = import_volume(ctl, ns, volume, options->on ? options->on : ctl->machine,
				     &pump);
	closep(&pump.fd);
	return code;
}
