/* Builds a cluster with copies of volumes from text, for the tests of placerd's recovery. */
#ifndef PLOYZ_TESTS_LIB_LOSSES_H
#define PLOYZ_TESTS_LIB_LOSSES_H

#include "tests/lib/move-rows.h"

#include "placerd/recovery/recovery.h"

#define THREE "m1; m2; m3"
#define DB(more) SHOP(SERVICE("db", MOUNTS("data") more), "'data':{}")
#define BOTH ",'mounts':[{'volume':'data','target':'/v'},{'volume':'logs','target':'/l'}]"
#define DB_LOGS(logs) SHOP(SERVICE("db", BOTH), "'data':{},'logs':{" logs "}")
#define TWO_DBS(more)                                                                 \
	SHOP(SERVICE("a", MOUNTS("data") more) "," SERVICE("b", MOUNTS("logs") more), \
	     "'data':{},'logs':{}")
#define MIB (1LL << 20)
#define MACHINES_MAX 8

/* All zero before loss_case_begin(). */
struct loss_case {
	struct world world;
	struct volume_listed listings[MACHINES_MAX];
	struct map policies;
	struct risk_request *request;
	struct recovery_input input;
};

static inline void loss_add_backup(struct risk_request *request, const char *volume, int64_t epoch)
{
	struct offsite_saved *saved = NULL;

	if (!request->offsite)
		request->offsite = from_text(
			&offsite_state_schema,
			"{'run':'r','saved':[{'namespace':'shop','images':['id-db:1']}]}");
	saved = request->offsite->saved;
	saved->at_s = saved->epoch = epoch;
	strv_push(&saved->volumes, xstrdup(volume));
	*array_add(saved->copies, saved->n_copies) = (struct offsite_volume){
		.name = xstrdup(volume), .at_s = epoch, .epoch = epoch, .bytes = 100 * MIB
	};
}

static inline void loss_add_copy(struct volume_listed *listed, const char *kind, const char *volume,
				 int64_t epoch)
{
	struct volume_copy *copy = array_add(listed->copies, listed->n_copies);

	*copy = (struct volume_copy){ .ns = xstrdup("shop"),
				      .volume = xstrdup(volume),
				      .generation = 2,
				      .state = COPY_LIVE,
				      .engine_name = xstrdup("copy"),
				      .driver = VOLUME_DIR,
				      .bytes = 100 * MIB };
	if (streq(kind, "old")) {
		copy->state = COPY_REPLACED;
		copy->generation = 1;
	} else if (!streq(kind, "live")) {
		copy->state = COPY_KEPT;
		copy->generation = epoch;
		copy->capture = codec_new(&capture_schema);
		*copy->capture = (struct capture){
			.kind = streq(kind, "snapshot") ? CAPTURE_MANUAL : CAPTURE_STANDBY,
			.name = xstrdup(streq(kind, "snapshot") ? "before" : STANDBY_NAME),
			.taken = offsite_time(epoch),
			.epoch = epoch,
			.source = 2
		};
		copy->error = streq(kind, "broken") ? xstrdup("it is damaged") : NULL;
	}
}

/* `copies` has words `KIND:VOLUME:MACHINE:EPOCH`. The kinds are live, old, standby, broken (a
 * standby), snapshot, and backup, which has no machine. Each copy has 100 MiB. Every machine has a
 * store. The other texts are those of tests/lib/world.h. */
static inline void loss_case_begin(struct loss_case *c, const char *machines, const char *manifest,
				   const char *running, const char *copies)
{
	struct world *world = &c->world;
	struct volume_listed *listings = c->listings;
	struct risk_request *request = c->request = codec_new(&risk_request_schema);
	_cleanup_(strv_freep) char **words = strv_split(copies, " ");
	struct head *head = NULL;

	make_world(world, machines);
	assert(world->n_machines && world->n_machines <= MACHINES_MAX);
	commit_other(world, manifest, running);
	head = world->other_heads[0];
	for (size_t i = 0; i < head->n_volumes; i++)
		head->volumes[i].unsaved =
			!manifest_volume(world->other_manifests[0], head->volumes[i].name)->backup;
	for (size_t i = 0; i < world->n_machines; i++) {
		listings[i] =
			(struct volume_listed){ .pool_bytes = -1,
						.free_bytes = (int64_t)world->probes[i]->disk_free
								      ?: 1024 * MIB };
		world->views[i].copies = &listings[i];
		for (size_t j = 0; j < head->n_services; j++)
			see_image(world->probes[i], head->services[j].digest,
				  head->services[j].digest);
		strv_push(&request->stores, xstrdup(world->members[i]->id));
	}
	for (char **word = words; word && *word; word++) {
		_cleanup_(strv_freep) char **parts = strv_split(*word, ":");
		const int64_t epoch = strtol(parts[3], NULL, 10);

		if (streq(parts[0], "backup"))
			loss_add_backup(request, parts[1], epoch);
		else
			loss_add_copy(&listings[machine_index(world, parts[2])], parts[0], parts[1],
				      epoch);
	}
	if (request->offsite)
		request->offsite->saved->hash = xstrdup(head->hash);
}

/* Returns the input (borrowed) for the present state of the case. */
static inline const struct recovery_input *loss_case_input(struct loss_case *c)
{
	c->input = (struct recovery_input){ input_of(&c->world, NULL), &c->policies, c->request };
	return &c->input;
}

static inline void loss_case_clear(struct loss_case *c)
{
	for (size_t i = 0; i < c->world.n_machines; i++)
		codec_clear(&volume_listed_schema, &c->listings[i]);
	risk_request_free(c->request);
	end_world(&c->world);
}

/* A service has its replicas after the loss and after the commands, and `!` counts the refused
 * copies of a volume. The caller owns the text. */
static inline char *loss_text(const struct risk_loss *loss)
{
	struct strbuf text = STRBUF_INIT;

	strbuf_puts(&text, loss->complete ? "complete" : "partial");
	for (size_t i = 0; i < loss->n_services; i++) {
		const struct risk_service *service = &loss->services[i];

		strbuf_printf(&text, "; %s %lld %lld", service->service, (long long)service->left,
			      (long long)service->recovered);
		if (service->needs)
			strbuf_printf(&text, " needs %s", service->needs);
	}
	for (size_t i = 0; i < loss->n_volumes; i++) {
		const struct risk_volume *volume = &loss->volumes[i];

		strbuf_printf(&text, "; %s %s", volume->volume, risk_copy_names[volume->copy]);
		if (volume->to)
			strbuf_printf(&text, " %s", volume->to);
		if (volume->refused)
			strbuf_printf(&text, " !%zu", strv_count(volume->refused));
	}
	for (char **command = loss->commands; command && *command; command++)
		strbuf_printf(&text, "; %s", *command + strlen("ployzctl "));
	return strbuf_steal(&text);
}

#endif
