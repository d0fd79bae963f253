/* The client of the container engine, and the formats that it exchanges with the engine: container
 * configurations, inspections, output and archives. It may use lib/. */
#ifndef PLOYZ_AGENTD_ENGINE_H
#define PLOYZ_AGENTD_ENGINE_H

#include <sys/queue.h>

#include "agentd/engine/copy-memory.h"
#include "lib/codec/tar.h"
#include "lib/model/rules/engine-api.h"
#include "lib/ployz.h"

#define PODMAN_API "/v4.0.0" /* API version of Podman's native /libpod paths */
/* Request timeout; a busy engine can take seconds to create a container. */
#define ENGINE_USEC (60 * 1000000ull)
/* Timeout for quick queries; a running engine reports its version well within this time. */
#define ENGINE_INFO_USEC (5 * 1000000ull)
/* When agentd is stopped, it waits this long for the engine to finish creating containers, so that
 * it can record their ids. */
#define ENGINE_CREATING_USEC (15 * 1000000ull)
/* After this time, the sender of a request learns that it waits for the engine. */
#define ENGINE_NOTICE_USEC 1500000ULL
#define ENGINE_RETRY_USEC 250000ull /* delay before reconnecting to the engine */
/* Maximum size of an engine answer, in bytes; enough to list several hundred containers. */
#define ENGINE_ANSWER_MAX (16 * 1024 * 1024)
#define LINE_MAX_BYTES (16 * 1024) /* longer output lines are truncated and marked */
#define LOG_FILES 2		   /* number of log files that Docker keeps for a container */

struct agentd;

/* --- engine.c: the connection to the container engine */
struct engine_answer {
	int error;	    /* negative errno: the engine did not answer; its state is unknown */
	int status;	    /* HTTP status; 0 if `error` is set */
	const json_t *json; /* the parsed body, or NULL */
	/* The engine's error message, or the reason it did not answer; never NULL. */
	const char *message;
	const char *body; /* the raw body */
	size_t size;
};
static inline bool engine_ok(const struct engine_answer *answer)
{
	return answer->error == 0 && answer->status >= 200 && answer->status < 400;
}
/* Whether the request failed for a reason other than that agentd stopped reading the answer. */
static inline bool engine_unreachable(const struct engine_answer *answer)
{
	return answer->error < 0 && answer->error != -EFBIG && answer->error != -ECANCELED;
}
/* Whether a create request failed because the name is in use. Podman 4 reports this with status
 * 500. */
static inline bool engine_name_taken(const struct engine_answer *answer)
{
	return answer->status == 409 ||
	       (answer->status == 500 && strstr(answer->message, "is already in use"));
}
typedef void (*engine_fn)(const struct engine_answer *answer, void *userdata);
struct engine_request;
TAILQ_HEAD(engine_requests, engine_request);
struct engine_ops {
	/* The engine has become reachable, and its event stream is open. */
	void (*up)(struct agentd *agentd);
	/* The engine has become unreachable. */
	void (*down)(struct agentd *agentd);
	/* The engine has stayed reachable, but its event stream had to be opened again. */
	void (*missed_events)(struct agentd *agentd);
	/* An event about one of this machine's containers; `event` is borrowed. */
	void (*event)(struct agentd *agentd, const json_t *event);
	/* A request has ended, and no container or network is being created. */
	void (*idle)(struct agentd *agentd);
};
struct engine {
	struct agentd *agentd;
	const struct engine_ops *ops;
	char *socket;
	bool up;	/* the engine is reachable, and its event stream is open */
	bool timed_out; /* why it is not `up` */
	bool tried;	/* at least one connection attempt has completed */
	bool podman;
	struct engine_request *reloads; /* the events of the engine itself */
	bool stops_containers;		/* when it is restarted; Docker without `live-restore` */
	bool in_swarm;			/* such a Docker does not start with `live-restore` */
	bool apparmor;
	bool remaps;	 /* Docker with userns-remap */
	bool containerd; /* Docker with containerd's image store, whose ids are not configurations
			  */
	struct engine_api api;
	char *unsupported; /* the next step if there is no common API version, otherwise NULL */
	char *version;
	char *arch;
	char *root;	   /* the engine's data directory */
	char *images;	   /* containerd's directory if that is on another disk, otherwise NULL */
	bool seeks_images; /* no container has shown that directory yet */
	char *error;	   /* why the engine is unreachable */
	uint64_t memory;   /* total memory of the machine, bytes */
	int64_t cpus;
	bool limits_memory, limits_pids; /* the kernel supports these limits */
	bool systemd;			 /* it has systemd manage its cgroups */
	char **unenforced;		 /* keys of `resources` that the kernel cannot enforce */
	char **cdi_directories;		 /* NULL: it cannot use CDI devices */
	struct engine_request *info;
	/* It stays open after a timeout, to show whether the engine's process ends. */
	struct engine_request *events;
	uint64_t events_usec; /* when `events` was opened; boot-time clock */
	unsigned breaks;      /* failures other than timeouts, which may have ended other streams */
	uint64_t lost_usec;   /* when `up` was last cleared; boot-time clock */
	struct http_request *ping;
	uint64_t silent_usec;	   /* since when it has answered nothing; boot-time clock, or 0 */
	unsigned unanswered_polls; /* health polls since the engine last answered */
	size_t creating;	   /* pending requests that create a container or a network */
	/* Requests that could not be sent; they fail in the next loop iteration. */
	struct engine_requests unsent;
	struct deferred *answer_unsent;
	/* Called if a request gets no answer while the engine is `up`. */
	void (*take_failure)(struct engine *engine, const struct engine_answer *answer);
	struct strbuf line; /* incomplete last line of the event stream */
	struct timer *timer;
};
int engine_new(struct agentd *agentd, const char *address, const struct engine_ops *ops,
	       struct engine **ret, struct failure *failure);
/* Returns 0, or a negative errno with `failure` set. */
int engine_check_address(const char *address, struct failure *failure);
void engine_free(struct engine *engine);
/* Marks the engine as unreachable and starts to reconnect. */
void engine_lost(struct engine *engine, const char *why);
/* Whether the engine is not `up`, but is expected to be in a moment: it is only slow, or its
 * connection has just been closed. */
bool engine_is_returning(const struct engine *engine);
/* Sends a ping, or increments `unanswered_polls` if the previous ping is still pending. */
void engine_ping(struct engine *engine);
json_t *engine_status(const struct engine *engine);

/* --- engine-request.c: requests to the container engine */
/* Sends a request; `path` may omit the API version. Unless the request is cancelled, `fn` is called
 * once, after this function has returned. `body` is borrowed. */
void engine_ask(struct engine *engine, const char *method, const char *path, const json_t *body,
		uint64_t usec, engine_fn fn, void *userdata, struct engine_request **ret);
void engine_cancel(struct engine_request *request);
/* Asks for the disk space of the images and the build cache, as engine_ask() does. */
void engine_ask_usage(struct engine *engine, engine_fn fn, void *userdata,
		      struct engine_request **ret);
/* Sends a request without a callback; a failure is only logged. */
void engine_ask_detached(struct engine *engine, const char *method, const char *path,
			 uint64_t usec);
/* Sends a request with a streamed answer (see lib/base/http.h); `done` is called under the same
 * rules as `fn` in engine_ask. */
void engine_stream(struct engine *engine, const char *method, const char *path, const json_t *body,
		   http_body_fn on_body, http_done_fn done, void *userdata,
		   struct engine_request **ret);
void engine_resume(struct engine_request *request);
/* Sends a request as described by `options`. If `fn` is not NULL, it receives the answer as in
 * engine_ask, and `options->done` is not used. */
void engine_http(struct engine *engine, const char *path, const struct http_options *options,
		 engine_fn fn, struct engine_request **ret);
/* POSTs the first `size` bytes of a tar archive. The caller owns `file` and keeps it open. */
void engine_upload(struct engine *engine, const char *path, int file, uint64_t size, uint64_t usec,
		   engine_fn fn, void *userdata, struct engine_request **ret);
/* Returns the URL of a path, with the API version that it needs. The caller frees the result. */
char *engine_url(const struct engine *engine, const char *path);
/* The callback of `answer_unsent`. It completes an unsent request with an HTTP error rather than a
 * connection error, because the engine may still be reachable. */
void engine_answer_unsent(void *userdata);
/* Takes ownership of `message`, an engine error. If the error is a full disk, adds the machine's
 * name and a hint. The caller owns the result. */
char *engine_disk_message(const struct engine *engine, char *message);
#define NEXT_FREE_SPACE "free up space on that disk, then " NEXT_DEPLOY
/* Returns that step if the reason (may be NULL) quotes ENOSPC from the engine or libc, or else
 * NULL. */
const char *engine_disk_hint(const char *reason);

/* --- image-ids.c: the engine's own ids of images that the cluster knows by another id */
struct image_ids {
	char *path;
	/* The cluster's id, after `NS/` if only that namespace has vouched for it → the engine's
	 * id; the oldest entry first. */
	struct map local;
};
/* Reads the file in the state directory. Returns 0, or a negative errno after logging the reason.
 */
int image_ids_load(struct image_ids *ids, const char *state);
void image_ids_clear(struct image_ids *ids);
/* Returns the engine's id (borrowed), or else `id` itself, which may be NULL or a name. If `ns` is
 * NULL, only the entries for all namespaces count. */
const char *image_ids_local(const struct image_ids *ids, const char *ns, const char *id);
/* Records and saves the engine's id for `ns`, or for all if that is NULL. Returns 0 or a negative
 * errno. */
int image_ids_set(struct image_ids *ids, const char *ns, const char *id, const char *local);
/* Returns the ids under which any namespace knows the engine's image. The caller owns the list. */
char **image_ids_aliases(const struct image_ids *ids, const char *local);

/* --- container.c (pure): builds the engine's container configuration for a service */
/* The volumes listed in a start or pre_deploy request; all are borrowed. */
struct volume_set {
	const struct volume *items;
	size_t count;
	char *const *created;		 /* names of the volumes that the deploy creates */
	const struct pairs *generations; /* volume → generation to mount; absent: 1 */
	char *const *paths;		 /* host paths that the deploy creates */
	const char *digest;		 /* of the service's image, or NULL */
	char *const *filled;		 /* those of `created` that have the images' files */
};
#define VOLUME_SET(order)                                                                        \
	(&(const struct volume_set){ (order)->volumes, (order)->n_volumes, (order)->new_volumes, \
				     &(order)->generations, (order)->new_paths, (order)->digest, \
				     (order)->filled })
/* Returns the limit that the manifest sets, in bytes, or 0. `service` may be NULL. */
static inline uint64_t service_memory_limit(const struct service *service)
{
	return service ? MAX2(service->resources.memory, service->resources.memory_limit) : 0;
}
/* Returns a new JSON array. */
json_t *container_strings(char *const *v);
/* Whether container_config() needs the description of the image for this service. */
bool container_needs_image(const struct service *service);
struct container_context {
	const json_t *image; /* image inspection; see container_needs_image() */
	const char *machine;
	const char *network;
	const char *bridge_address; /* address of the resolver */
	const char *publish_address;
	const char *address;	      /* the container's address; NULL: it uses the host network */
	const char *files;	      /* directory of this instance's files */
	const char *secrets;	      /* directory of this instance's secret files */
	const char *resolver;	      /* path of resolv.conf; NULL: the engine's default */
	const char *machine_resolver; /* text of the machine's resolv.conf; may be NULL */
	const struct pairs *opened;   /* decrypted secret variables, or NULL */
	char *const *migrated;	      /* see container_volume() */
	bool podman;
	bool limits_memory, limits_pids; /* the engine supports these limits */
	char *const *unenforced;	 /* as in struct engine */
	const struct image_ids *ids;	 /* may be NULL */
	uint64_t memory;		 /* total memory of the machine, bytes; 0: unknown */
	int64_t cpus;			 /* of the machine; 0: unknown */
	/* This process's hard limits; the engine may be unable to grant higher ones. */
	uint64_t nofile, nproc;
	const char *hostname;		/* as in struct agent_start */
	const struct copy_memory *copy; /* NULL unless the namespace is a copy */
};
/* Whether the service's host name is kept from Docker's resolver. The container then mounts the
 * files `hostname` and `hosts` of context->files. */
bool container_hides_hostname(const struct service *service,
			      const struct container_context *context);
/* Returns the text of that `hosts`, which the caller frees. */
char *container_hosts_text(const struct service *service, const struct container_context *context);
/* Sets the host name and `extra_hosts` in a body that has its variables. */
void container_set_names(const struct service *service, const struct container_context *context,
			 json_t *body);
/* Validates the service as it would be validated in a manifest. Returns 0, or -EINVAL with
 * `failure`. The functions below run the same check. */
int container_permit(const char *ns, const struct service *service, const struct volume *volumes,
		     size_t n_volumes, struct failure *failure);
/* Builds the body of /containers/create. Returns 0 and a new reference, or -EINVAL with
 * `failure`. */
int container_config(const struct agent_start *order, const struct container_context *context,
		     json_t **ret, struct failure *failure);
/* Like container_config, for the one-shot container of a service's pre_deploy command. */
int container_run_config(const struct agent_run *order, const struct container_context *context,
			 json_t **ret, struct failure *failure);
/* Returns the name of a pre_deploy container, which is also its instance id; owned by the
 * caller. */
char *container_run_name(const struct agent_run *order);

/* --- container-mounts.c (pure): the names of volumes, and the mounts of a container */
/* Returns the name that the engine uses for a copy of a volume; the caller frees it. `migrated`
 * lists the namespaces from a store of format 1, and their recorded volumes as NS.VOLUME. */
char *container_volume(char *const *migrated, const char *ns, const char *volume,
		       int64_t generation);
/* The inverse of container_volume(). Returns false if no copy has this name. Otherwise it sets
 * `ns`, `volume` and `generation` in *ret, and the caller owns the strings. */
bool container_volume_parse(char *const *migrated, const char *name, struct volume_copy *ret);
/* Returns the second path at which Docker mounts mounts[index], or NULL. The caller frees it. */
char *container_second_target(const struct service *service, size_t index);
/* Adds a writable mount of an existing engine volume to the result of container_config(). */
void container_add_volume(json_t *body, const char *name, const char *target, bool podman);
/* Adds the mounts to the HostConfig `host`. Returns 0, or -EINVAL with `failure`. */
int container_set_mounts(const struct service *service, const char *ns,
			 const struct volume_set *volumes, const struct container_context *context,
			 json_t *host, struct failure *failure);

/* --- expand.c (pure): replaces $(KEY) in commands, for the keys in a service's `expand` */
bool expand_needed(char *const *words, const struct service *service);
/* Sets `key` of `body` to the expanded words, unless `words` is NULL. The values come from `Env` of
 * the container's `config`; if that is NULL, nothing is replaced. Returns 0, or -EINVAL with
 * `failure`. */
int expand_into(json_t *body, const char *key, char *const *words, const struct service *service,
		const json_t *config, struct failure *failure);
/* Returns the engine's error for a start, or a static text if that may quote an expanded word.
 * `service` may be NULL. */
const char *expand_hide(const struct service *service, const char *message);

/* --- container-read.c (pure): parses a container inspection or an item of /containers/json */
struct container_seen {
	char *id;		   /* container id */
	char *name;		   /* container name without the leading slash */
	char *machine;		   /* value of the label ployz.machine */
	struct instance *instance; /* built from labels and state; NULL: not an instance */
	struct service *service;   /* the service fields in the label ployz.spec; may be NULL */
	char *run;		   /* instance id of a pre_deploy container, otherwise NULL */
	struct instance *command;  /* set instead of `instance` for a pre_deploy container */
	bool running;
	bool paused;
	bool created;		      /* created but never started */
	bool engine_restarts;	      /* has a restart policy; set only by an inspection */
	bool restarting;	      /* exited, and about to be restarted by the engine */
	bool oom;		      /* the OOM killer has killed one of its processes */
	char *started_at;	      /* in the engine's format; NULL in a list item */
	char *address;		      /* IP address on the containers' network */
	int64_t exit_code;	      /* -1: the process has not exited */
	struct host_port *host_ports; /* their `owner` fields are not set */
	size_t n_host_ports;
	char **volumes; /* names of the engine volumes that it mounts */
};
void container_read(const json_t *json, const char *network, struct container_seen *ret);
void container_clear(struct container_seen *seen);

/* --- conflicts.c (pure): whether two services need the same exclusive host port or volume */
/* Returns NULL if `name` is NULL or unknown. */
const struct volume *volume_set_get(const struct volume_set *volumes, const char *name);
/* Returns the generation of a volume to mount, or 0 if it is not a valid number. */
int64_t volume_set_generation(const struct volume_set *volumes, const char *name);
/* Whether both need the same host port. Either may be NULL. */
bool conflicts_port(const struct service *a, const struct service *b);
/* The volumes that a container can write to, named as in the manifest. */
struct writer {
	char *ns;
	int64_t epoch; /* of the deploy that has created the container */
	char **volumes;
	char **exclusive; /* those that were exclusive for that deploy */
};
/* `volumes` is NULL for the service in a container's label, which names only exclusive volumes. The
 * caller passes *ret to conflicts_clear(). */
void conflicts_describe(const char *ns, int64_t epoch, const struct service *service,
			const struct volume_set *volumes, struct writer *ret);
void conflicts_clear(struct writer *writer);
/* Returns an exclusive volume (borrowed) that both can write to, or NULL. Every start of a
 * container is decided by this function. */
const char *conflicts_volume(const struct writer *a, const struct writer *b);
/* Removes the volumes that are not exclusive from the service's mounts, for a container's label. */
void conflicts_drop_shared(struct service *service, const struct volume_set *volumes);

/* --- user.c (pure): chooses the owner and mode of a volume */
struct file_access {
	int64_t uid, gid;
	int64_t mode; /* unused when the struct describes a user */
};
/* Resolves `USER[:GROUP]` with the contents of the image's /etc/passwd and /etc/group, either of
 * which may be NULL. Returns 0 or -ENOENT. */
int user_resolve(const char *user, const char *passwd, const char *group, struct file_access *ret);
/* Returns the owner and mode that the top directory of a volume should have. `user` is the
 * container's user if the volume is new, otherwise NULL. */
struct file_access user_volume(const struct volume *volume, const struct file_access *user,
			       struct file_access current);

/* --- tar.c (pure): archives of images */
struct tar_ops {
	/* Called at the start of a regular file, for each chunk, and at its end. Returning false
	 * aborts. */
	bool (*begin)(uint64_t size, void *userdata);
	bool (*data)(const void *data, size_t size, void *userdata);
	bool (*end)(void *userdata);
};
struct tar_reader {
	const struct tar_ops *ops;
	void *userdata;
	unsigned char header[TAR_BLOCK];
	size_t have;	  /* bytes of the header received */
	uint64_t left;	  /* remaining bytes of the member */
	uint64_t padding; /* remaining padding bytes after the member */
	bool regular, inside, ended;
};
/* Returns 0, -EINVAL for a malformed archive, or -ECANCELED if a function of `ops` returned
 * false. */
int tar_feed(struct tar_reader *reader, const void *data, size_t size);
/* Builds a tar header that sets the owner and mode of a directory. With the name `/`, that is the
 * directory into which it is extracted. `name` must be at most TAR_NAME_MAX bytes long. */
#define TAR_NAME_MAX 99
void tar_directory(const char *name, const struct file_access *access,
		   unsigned char ret[TAR_BLOCK]);
/* Whether the member that the reader is in has this name. */
bool tar_member_is(const struct tar_reader *reader, const char *name);
/* Reads the owner and mode of the directory that is an archive's first member. Returns 0, -EAGAIN
 * if more data is needed, or -EINVAL. */
int tar_read_directory(const void *data, size_t size, struct file_access *ret);
/* Parsing a larger file from an untrusted image would block the event loop for too long. */
#define TAR_TEXT_MAX (256 * 1024)
/* Returns the content of the regular file that is an archive's first member, or NULL if there is no
 * such file or it exceeds TAR_TEXT_MAX. The caller frees the result. */
char *tar_text(const void *data, size_t size);
/* Builds an extended header without records, which a reader passes over. */
void tar_filler(unsigned char ret[TAR_BLOCK]);

/* --- lines.c (pure): splits the engine's multiplexed output into lines */
typedef void (*line_fn)(const char *stream, const char *line, size_t size, bool cut,
			void *userdata);
struct lines {
	unsigned char header[8];
	size_t have; /* bytes of the frame header received */
	size_t left; /* remaining bytes of the frame */
	struct {
		char *text;
		size_t size;
		bool cut;      /* the rest of this line is dropped */
		bool flushed;  /* the start of this line was already passed to `fn` */
		uint64_t usec; /* the time of its first part */
	} streams[2];
	bool broken;  /* the input has no frames and is treated as plain text */
	bool timed;   /* each frame, or else each line, begins with its time and a space */
	bool stamped; /* that time has been read */
	char stamp[40];
	size_t stamp_size;
	uint64_t stamps; /* number of times read */
	uint64_t
		written_usec; /* inside `fn`: the line's time; a line without one keeps the value */
	line_fn fn;
	void *userdata;
};
void lines_feed(struct lines *lines, const char *data, size_t size);
/* Passes incomplete lines to `fn`. If such a line continues later, the rest is passed as a separate
 * line. */
void lines_flush(struct lines *lines);
void lines_clear(struct lines *lines);
/* Appends a frame from which a `timed` reader gets these values back. */
void lines_frame(struct strbuf *to, const char *stream, uint64_t usec, const char *line,
		 size_t size, bool cut);

/* --- address.c (pure): container addresses in the /24 that contains `bridge` */
struct address_use {
	bool taken[256]; /* indexed by the last byte of the address */
};
bool address_is_on(const char *bridge, const char *address);
/* Marks an address as taken; ignores addresses outside the bridge's subnet. */
void address_take(struct address_use *use, const char *bridge, const char *address);
/* Returns the next unused address after *last and updates *last, or returns NULL if all are taken.
 * The caller frees the result. Released addresses are reused as late as possible, because peers may
 * still cache them. */
char *address_choose(const struct address_use *use, const char *bridge, unsigned *last);
/* Returns the MAC address for a container with this IP address; owned by the caller. */
char *address_mac(const char *address);

/* --- stats.c */
void stats_ask(struct engine *engine, const char *container, uint64_t usec, engine_fn fn,
	       void *userdata, struct engine_request **ret);
/* Returns a new reference, or NULL if the answer is not JSON. */
json_t *stats_parse(const struct engine_answer *answer);
/* Returns 0 if the time is not accounted for, or `stats` is NULL. */
int64_t stats_cpu_usec(const json_t *stats);

#endif
