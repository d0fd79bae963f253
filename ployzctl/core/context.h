/* Context files, and the connection to a cluster through ssh.
 *
 * ssh runs `ployzctl context serve` on a machine. The workstation sends one line of JSON, and the
 * machine answers with one, after TUNNEL_MARK. The stream then carries the frames of multiplex.c.
 *
 * Unless noted, an int function returns 0, or a negative errno and sets `failure`, and the caller
 * owns a returned string. */
#ifndef PLOYZ_PLOYZCTL_CONTEXT_H
#define PLOYZ_PLOYZCTL_CONTEXT_H

#include "lib/model/cluster/machine.h"
#include "lib/model/problem/problem.h"
#include "ployzctl/core/core.h"

#define CONTEXT_SCHEME "ssh://"
#define CONTEXT_DEFAULT "default" /* the cluster of this machine, unless a file has this name */
#define CONTEXT_MAX_BYTES ((size_t)256 << 10) /* size limit of a context file */
#define CONTEXT_LAST_HOST ".last" /* suffix of the file that names the host to try first */
#define CONTEXT_BY_KEY "key"
#define TUNNEL_MARK "ployz-tunnel-1 "
#define TUNNEL_LINE_MAX 65536

/* --- context.c */
extern const struct config_row context_rows[];
void context_clear(struct context *context);
/* Returns -ENOENT without a failure. No message quotes the file. */
int context_read(struct context *context, const char *path, struct failure *failure);
/* Refuses a file without text, which context_read() accepts. Returns 0 or -EINVAL. */
int context_check_filled(const struct context *context, const char *path, struct failure *failure);
bool context_uses_key(const struct context *context);
char *context_path(const char *name);
/* Returns the default path of a cluster's recovery file, which is beside the contexts. */
char *context_recovery_path(const char *cluster);
/* Refuses that default on an installed machine, with which the file could be lost or stolen. */
int context_check_recovery_place(const struct context *context, struct failure *failure);
bool context_exists(const char *name);
/* Returns the names of the saved contexts, sorted. */
char **context_names(void);
/* Returns the name of the first saved context that lists the host, or NULL. */
char *context_with_host(const char *host);
/* Sets *ret to the name that `context use` has chosen, or to NULL. */
int context_current(char **ret, struct failure *failure);
/* NULL withdraws the choice. */
int context_use(const char *name, struct failure *failure);
/* Checks the form ssh://[USER@]HOST[:PORT]. */
int context_check_host(const char *host, struct failure *failure);
/* Turns any text into a valid name, with room for a suffix. */
char *context_name_from(const char *text);
/* Returns the contents of the file; free it with signature_key_free(). */
char *context_text(const struct context *context);
int context_make_directory(struct failure *failure);
[[nodiscard]] int context_save(const char *name, const struct context *context,
			       struct failure *failure);
/* Appends the options with which a child reaches this command's cluster with its rights, also after
 * a later `context use`. Returns 0, or an exit code after printing an error. */
int context_pin(const struct global_options *options, char ***argv);
/* Returns the name of the invoking user, who becomes the first operator of a new cluster. The
 * caller owns the result. */
char *context_user_name(void);

/* --- ssh.c */
struct ssh {
	pid_t relay; /* parent of ssh, which ends it when `control` is closed; 0: not running */
	int control; /* becomes readable when the relay has exited */
	int stream;  /* standard input and output of ssh */
	int errors;  /* file with the standard error of ssh */
};
#define SSH_INIT { 0, -1, -1, -1 }
#define SSH_FAILED 255 /* exit status for ssh's own errors */
/* The functions of this file return a negative errno after a failure. */
int ssh_start(struct ssh *ssh, char *const *argv);
/* Leaves the stream to the relay. Returns a port on 127.0.0.1 that leads to the machine's bus. */
int ssh_forward_bus(const struct ssh *ssh);
/* Returns a TCP socket that leads to a target of multiplex.h, without waiting for the machine. */
int ssh_connect(const struct ssh *ssh, const char *target);
/* Returns the last lines that ssh and the remote command have printed, as one line. */
char *ssh_errors(const struct ssh *ssh);
/* Ends ssh, and returns its exit status. */
int ssh_stop(struct ssh *ssh);
void ssh_clear(struct ssh *ssh);

/* --- ssh-keep.c */
#define SSH_KEEP_IDLE "60" /* seconds for which ssh keeps an unused connection */
/* The connections that a command may use. A socket need not exist yet, and each may be NULL. */
struct ssh_keep {
	char *socket;	   /* of the connection that ployzctl keeps */
	char *user_socket; /* the ControlPath of the user's configuration */
	int lock;	   /* reserves `socket` */
};
#define SSH_KEEP_INIT { NULL, NULL, -1 }
/* `settings` is the output of `ssh -G` for the host. */
void ssh_keep_find(const char *settings, struct ssh_keep *ret);
void ssh_keep_clear(struct ssh_keep *keep);

/* --- tunnel.c */
struct tunnel {
	sd_event_source *watch; /* for the end of ssh; may be NULL */
	struct ssh ssh;
	struct ssh_keep keep;
	char *host; /* ssh://…, which ssh accepts as a destination */
	json_t *answer;
	const char *version; /* of the machine's ployzctl; borrowed from `answer` */
};
/* Connects to the first host of ctl->context that works. Sets ctl->tunnel, and the context's bus,
 * machine and login. */
int tunnel_open(struct ployzctl *ctl, struct failure *failure);
/* Generates the context's key, has a host add it as an operator, and saves the context. Without
 * `namespaces`, the operator gets the scopes of the machine's own. */
int tunnel_enrol(const char *name, struct context *context, const char *namespaces,
		 struct failure *failure);
/* Returns the `login` values for the hosts of the open session, and warns of each host that gives
 * none. */
char **tunnel_logins(const struct ployzctl *ctl);
/* Returns the name or address to which ssh connects for the open session, or NULL if it is not
 * known. The caller frees it. */
char *tunnel_hostname(const struct ployzctl *ctl);
/* Adds the problems of the installation on the host, for `status` and `doctor`. Does nothing
 * without a tunnel. */
void tunnel_problems(const struct ployzctl *ctl, struct problem_list *list);
void tunnel_free(struct tunnel *tunnel);
DEFINE_CLEANUP(struct tunnel, tunnel_free);

#endif
