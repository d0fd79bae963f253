/* crowd: plays a large cluster for one placerd. It stores members and committed namespaces, prints
 * `ready`, and then answers the probes of all machines.
 *
 *   crowd URL MACHINES MANIFEST…
 *
 * The slots of the manifests are spread over the machines in turn. Every machine has every image.
 * A volume has a standby on the next machine. Each probe of the first machine prints `probed`.
 * The answers to the last request are kept, so that a repeated request costs little. */
#include "lib/ployz.h"

#define DEPLOY "d0123456789abcdefghi"
#define TIME "2026-01-01T00:00:00.000000000Z"

struct machine {
	char *id;
	struct agent_listed listed;
	struct volume_listed copies;
	char *request, *answer;
};

static struct bus *bus;
static struct machine *machines;
static size_t n_machines, n_slots, appending;

static void die(const char *what, const char *why)
{
	fprintf(stderr, "cannot %s: %s\n", what, why);
	exit(1);
}

static void on_stored(enum stream_outcome outcome, _unused_ uint64_t sequence,
		      const struct failure *failure, _unused_ void *userdata)
{
	if (outcome != STREAM_DONE)
		die("append an entry", failure->message);
	if (--appending)
		return;
	puts("ready");
	fflush(stdout);
}

static void store(enum subject_id id, const char *name, const struct codec_schema *schema,
		  const void *object)
{
	_cleanup_free_ char *subject = subject_make(id, name, NULL);
	_cleanup_free_ char *text = codec_print(schema, object);
	const struct stream_append append = { subject, text, strlen(text), STREAM_ANY, 120000000 };

	appending++;
	stream_append(bus, &append, on_stored, NULL, NULL);
}

/* The tag of an image is a number, which is also its id. */
static char *digest_of(const char *image)
{
	return xasprintf("sha256:%064ld", strtol(strchr(image, ':') + 1, NULL, 10));
}

static void add_slot(char *ns, const struct service *spec, struct head_service *service)
{
	const size_t at = n_slots++ % n_machines;
	const int64_t number = (int64_t)service->n_slots;
	struct agent_listed *listed = &machines[at].listed;
	const struct slot slot = {
		.slot = number,
		.instance = instance_id(ns, spec->name, number, DEPLOY),
		.machine = xstrdup(machines[at].id),
		.address = xasprintf("10.210.%zu.%zu", at, listed->n_instances + 2),
		.deploy = xstrdup(DEPLOY),
		.hash = number ? xstrdup(service->slots[0].hash)
			       : service_hash(spec, service->digest),
	};
	const struct instance instance = {
		.id = slot.instance,
		.container = strchr(service->digest, ':') + 1,
		.ns = ns,
		.service = spec->name,
		.slot = number,
		.deploy = slot.deploy,
		.state = INSTANCE_READY,
		.address = slot.address,
		.ports = spec->ports,
		.n_ports = spec->n_ports,
		.image = spec->image,
		.digest = service->digest,
		.hash = slot.hash,
		.exit_code = -1,
		.started = TIME,
		.since = TIME,
	};

	*array_add(service->slots, service->n_slots) = slot;
	codec_copy_into(&instance_schema, array_add(listed->instances, listed->n_instances),
			&instance);
}

/* Call it after adding the slot that mounts the volume. */
static void add_volume(struct head *head, char *name)
{
	struct volume_listed *next = &machines[n_slots % n_machines].copies;
	struct capture capture = { .kind = CAPTURE_STANDBY,
				   .name = STANDBY_NAME,
				   .taken = TIME,
				   .epoch = 2,
				   .source = 1 };
	const struct volume_copy standby = { .ns = head->ns,
					     .volume = name,
					     .generation = 2,
					     .state = COPY_KEPT,
					     .capture = &capture,
					     .driver = VOLUME_DIR };

	*array_add(head->volumes, head->n_volumes) =
		(struct head_volume){ .name = xstrdup(name),
				      .machine = xstrdup(machines[(n_slots - 1) % n_machines].id),
				      .driver = VOLUME_DIR,
				      .generation = 1 };
	codec_copy_into(&volume_copy_schema, array_add(next->copies, next->n_copies), &standby);
}

/* The store is new, so the manifests get their sequences in order. */
static void commit(const char *path, int64_t sequence)
{
	_cleanup_(head_freep) struct head *head = codec_new(&head_schema);
	_cleanup_(manifest_freep) struct manifest *manifest = NULL;
	_cleanup_free_ char *text = NULL;
	char **errors = NULL;
	size_t size;
	int r = file_read(path, MANIFEST_MAX_BYTES, &text, &size);

	if (r < 0 || manifest_parse(path, text, size, &manifest, &errors) < 0)
		die("read a manifest", errors ? errors[0] : strerror(-r));
	head->ns = xstrdup(manifest->ns);
	head->revision = 1;
	head->deploy = xstrdup(DEPLOY);
	head->hash = manifest_hash(manifest);
	head->release = sequence;
	store(SUBJECT_MANIFEST, head->ns, &release_schema,
	      &(struct release){
		      .ns = head->ns, .revision = 1, .number = 1, .manifest = manifest });
	head_take_routes(head, manifest);
	for (size_t i = 0; i < manifest->n_services; i++) {
		const struct service *spec = &manifest->services[i];
		struct head_service *service = array_add(head->services, head->n_services);

		service->name = xstrdup(spec->name);
		service->digest = digest_of(spec->image);
		for (int64_t j = 0; j < spec->replicas; j++)
			add_slot(head->ns, spec, service);
		for (size_t j = 0; j < spec->n_mounts; j++)
			add_volume(head, spec->mounts[j].volume);
	}
	store(SUBJECT_NAMESPACE, head->ns, &head_schema, head);
}

static char *answer_make(const struct machine *machine, const struct probe_request *request)
{
	struct agent_listed *listed = codec_copy(&agent_listed_schema, &machine->listed);
	_cleanup_free_ char *text = NULL;

	agent_listed_focus(listed, request->focus);
	for (char **image = request->images; image && *image; image++)
		*array_add(listed->images, listed->n_images) = (struct image_seen){
			.image = xstrdup(*image),
			.digest = digest_of(*image),
			.content = digest_of(*image),
			.arch = xstrdup("amd64"),
			.built_ms = 1,
		};
	text = codec_print(&probe_schema, &(struct probe){
						  .machine = machine->id,
						  .cores = 64,
						  .memory = 256ULL << 30,
						  .memory_free = 200ULL << 30,
						  .engine = true,
						  .arch = "x86_64",
						  .instances = listed->instances,
						  .n_instances = listed->n_instances,
						  .others = listed->others,
						  .other_addresses = listed->other_addresses,
						  .images = listed->images,
						  .n_images = listed->n_images,
					  });
	codec_destroy(&agent_listed_schema, listed);
	return xasprintf("{\"ok\":%s}", text);
}

static void on_probe(const struct bus_message *message, void *userdata)
{
	struct machine *machine = userdata;
	_cleanup_free_ char *text = xstrndup(message->data, message->size);
	struct failure failure = FAILURE_INIT;
	void *request;

	if (machine == machines) {
		puts("probed");
		fflush(stdout);
	}
	if (!streq(text, machine->request)) {
		if (codec_parse(&probe_request_schema, text, message->size, CODEC_LENIENT, &request,
				&failure) < 0)
			die("decode a request", failure.message);
		free(machine->request);
		free(machine->answer);
		machine->request = steal(text);
		machine->answer = answer_make(machine, request);
		probe_request_free(request);
	}
	if (bus_publish(bus, message->reply, NULL, NULL, machine->answer, strlen(machine->answer)) <
	    0)
		die("answer a probe", "the bus does not take the answer");
}

static void on_copies(const struct bus_message *message, void *userdata)
{
	const struct machine *machine = userdata;
	_cleanup_free_ char *text = codec_print(&volume_listed_schema, &machine->copies);
	_cleanup_free_ char *answer = xasprintf("{\"ok\":%s}", text);

	if (bus_publish(bus, message->reply, NULL, NULL, answer, strlen(answer)) < 0)
		die("list the copies", "the bus does not take the answer");
}

static void add_machine(struct machine *machine, size_t number)
{
	_cleanup_(member_freep) struct member *member = codec_new(&member_schema);
	_cleanup_free_ char *subject = NULL, *copies = NULL;
	struct bus_subscription *subscription;

	machine->id = xasprintf("m%03zu", number);
	subject = subject_make(SUBJECT_PROBE, machine->id, NULL);
	if (bus_subscribe(bus, subject, on_probe, machine, &subscription) < 0)
		die("subscribe", subject);
	machine->copies.free_bytes = 1LL << 40;
	copies = subject_make(SUBJECT_COPY_LIST, machine->id, NULL);
	if (bus_subscribe(bus, copies, on_copies, machine, &subscription) < 0)
		die("subscribe", copies);
	member->id = xstrdup(machine->id);
	member->life_cycle = MACHINE_ACTIVE;
	member->zone = xasprintf("z%zu", number % 4);
	store(SUBJECT_MEMBER, member->id, &member_schema, member);
}

int main(int argc, char **argv)
{
	struct failure failure = FAILURE_INIT;
	sd_event *loop;
	int64_t count;

	if (argc < 3 || int_parse(argv[2], 1, 255, &count) < 0) {
		fputs("usage: crowd URL MACHINES MANIFEST…\n", stderr);
		return 2;
	}
	log_open("crowd");
	if (loop_new(&loop) < 0)
		return 1;
	if (bus_open(loop, &(struct bus_options){ .name = "crowd", .url = argv[1] }, &bus,
		     &failure) < 0)
		die("connect", failure.message);
	n_machines = (size_t)count;
	machines = xcalloc(n_machines, sizeof(*machines));
	for (size_t i = 0; i < n_machines; i++)
		add_machine(&machines[i], i);
	for (int i = 3; i < argc; i++)
		commit(argv[i], i - 2);
	return sd_event_loop(loop) < 0;
}
