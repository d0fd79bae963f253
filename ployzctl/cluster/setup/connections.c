/* Keeps one ssh connection to each host, for all sessions of a command. A firewall may limit the
 * connections: `ufw limit` refuses the sixth within 30 seconds. */
#include "ployzctl/cluster/setup/remote.h"
#include "ployzctl/cluster/setup/setup.h"

/* The path of a socket is limited to 107 bytes, so $TMPDIR may be too long. */
#define SOCKETS "/tmp/ployzctl-XXXXXX"
#define SOCKET_POLL_USEC 20000ull
#define MASTER_USEC (7ull * 24 * 3600 * 1000000)

/* What ssh would do for a host, according to its configuration and the options. */
struct ssh_settings {
	char *socket;
	bool asks; /* about the key of a host that it does not know */
};

static void settings_read(const struct remote *remote, const struct host *host,
			  struct ssh_settings *ret)
{
	static const char key[] = "controlpath ";
	_cleanup_(strv_freep) char **argv =
		remote_ssh(remote, ARGV("-G", remote->sharing), host->destination);
	const struct process_options options = { .argv = (const char *const *)argv,
						 .timeout_usec = REMOTE_PROBE_USEC };
	_cleanup_(process_freep) struct process *ssh = process_run(remote->ctl, &options);
	_cleanup_(strv_freep) char **lines = strv_split(ssh->output, "\n");

	ret->asks = strv_contains(lines, "stricthostkeychecking ask");
	for (char **line = lines; line && *line && !ret->socket; line++)
		if (str_starts(*line, key))
			ret->socket = xstrdup(*line + strlen(key));
}

static void start_master(struct remote *remote, struct host *host, bool asks)
{
	_cleanup_(strv_freep) char **argv =
		remote_ssh(remote,
			   ARGV(remote->sharing, "-oControlMaster=yes", "-oControlPersist=no",
				"-oClearAllForwardings=yes", "-oForkAfterAuthentication=no", "-N",
				asks ? REMOTE_ACCEPT_KEY : NULL),
			   host->destination);

	host->master = process_start(remote->ctl, &(struct process_options){
							  .argv = (const char *const *)argv,
							  .timeout_usec = MASTER_USEC,
							  .ends_with_parent = true,
						  });
}

/* ssh creates the socket when it has logged in. */
static void await_master(struct remote *remote, struct host *host, const char *socket,
			 uint64_t end_usec)
{
	while (!host->master->ended && (!socket || access(socket, F_OK) < 0) &&
	       boot_now_usec() < end_usec && !remote->ctl->signalled)
		if (await_pause(remote->ctl, SOCKET_POLL_USEC) < 0)
			return;
	host->stage = "connect";
	host->doing = "reach";
	if (host->master->ended)
		remote_failure(host, host->master, &host->failure);
}

int connections_open(struct remote *remote)
{
	_cleanup_free_ struct ssh_settings *all = xcalloc(remote->n_hosts, sizeof(*all));
	_cleanup_(strv_freep) char **opened = NULL;
	char directory[] = SOCKETS;
	uint64_t end_usec = 0;

	if (!mkdtemp(directory))
		return session_refuse(FAILURE_FAILED, failure_write_hint(-errno),
				      "cannot create a directory in /tmp: %s", strerror(errno));
	remote->sockets = xstrdup(directory);
	remote->sharing = xasprintf("-oControlPath=%s/%%C", directory);
	for (size_t i = 0; i < remote->n_hosts; i++) {
		settings_read(remote, &remote->hosts[i], &all[i]);
		if (all[i].socket && strv_contains(opened, all[i].socket))
			continue;
		if (all[i].socket)
			strv_push(&opened, xstrdup(all[i].socket));
		start_master(remote, &remote->hosts[i], all[i].asks);
	}
	end_usec = boot_now_usec() + REMOTE_PROBE_USEC;
	for (size_t i = 0; i < remote->n_hosts; i++) {
		if (remote->hosts[i].master)
			await_master(remote, &remote->hosts[i], all[i].socket, end_usec);
		free(all[i].socket);
	}
	return 0;
}

void connections_accept_keys(struct remote *remote)
{
	for (size_t i = 0; i < remote->n_hosts; i++) {
		struct ssh_settings settings = { 0 };

		settings_read(remote, &remote->hosts[i], &settings);
		remote->hosts[i].accepts_key = settings.asks;
		free(settings.socket);
	}
}
