/* Tests the steps with which `failover` brings one namespace back from copies and backups. The
 * cluster and the repository are fakes. */
#include "ployzctl/data/failover/failover.h"
#include "tests/lib/parsed.h"
#include "tests/lib/words.h"

#define FILL(volume, more) \
	"{'volume':'" volume "','machine':'m1','from':'m1','generation':7," more "}"
#define STANDBY(volume) FILL(volume, "'snapshot':'standby'")
#define BACKUP(volume) FILL(volume, "'snapshot':'offsite-b1','temporary':true")
#define POOLED(volume) FILL(volume, "'snapshot':'offsite-b1','temporary':true,'driver':'btrfs'")
#define EMPTY(volume) FILL(volume, "'snapshot':'" RESTORATION_EMPTY "','temporary':true")
#define SERVICE(name, image, volume) \
	"'" name "':{'image':'" image "','mounts':[{'volume':'" volume "','target':'/v'}]}"
#define MANIFEST(image)                                                             \
	"{'namespace':'shop','volumes':{'data':{},'logs':{}},'services':{" SERVICE( \
		"db", image, "data") "," SERVICE("log", "l", "logs") ",'web':{'image':'w'}}}"

/* The operator has agreed to backups of second 30. The inputs are what goes wrong, and the fills of
 * the plan. A registry has the image of service web. */
static const struct row rows[] = {
	{ "standbys need no repository",
	  { "", STANDBY("data") "," STANDBY("logs") },
	  "plan deploy committed data=standby logs=standby" },
	{ "a namespace may have no volume", { "", "" }, "plan deploy committed" },
	{ "an adapted manifest is deployed", { "adapted", "" }, "plan deploy adapted" },
	{ "a plan of an earlier revision is stale", { "revision=4", STANDBY("data") }, "exit=5" },
	{ "so is one of a removed namespace", { "removed", STANDBY("data") }, "exit=5" },
	{ "nothing is deployed without the manifest",
	  { "fails=release", STANDBY("data") },
	  "exit=6" },
	{ "nor after a refused plan", { "fails=plan", STANDBY("data") }, "plan exit=6" },
	{ "a service that fails is left out",
	  { "fails=deploy service=db", STANDBY("data") },
	  "plan deploy committed data=standby skip=shop/db exit=6" },
	{ "another failure leaves out nothing",
	  { "fails=deploy", STANDBY("data") },
	  "plan deploy committed data=standby exit=6" },

	{ "a backup is downloaded, and deleted after the commit",
	  { "", BACKUP("data") "," STANDBY("logs") },
	  "open download=data@m1 plan deploy committed logs=standby data=offsite-b1 clean-up" },
	{ "the repository is opened once",
	  { "", BACKUP("data") "," POOLED("logs") },
	  "open download=data@m1 download=logs@m1,pool plan deploy committed data=offsite-b1 "
	  "logs=offsite-b1 clean-up" },
	{ "the download stays for the next attempt",
	  { "fails=deploy", BACKUP("data") },
	  "open download=data@m1 plan deploy committed data=offsite-b1 exit=6" },
	{ "which does not repeat it",
	  { "present=m1", BACKUP("data") },
	  "open plan deploy committed data=offsite-b1 clean-up" },
	{ "unless it is on another machine",
	  { "present=m3", BACKUP("data") },
	  "open download=data@m1 plan deploy committed data=offsite-b1 clean-up" },
	{ "an empty volume needs no repository",
	  { "", EMPTY("data") },
	  "empty=data@m1 plan deploy committed data=offsite-empty clean-up" },
	{ "an older backup than the agreed one is not used",
	  { "began=29", BACKUP("data") },
	  "open skip=shop/db exit=6" },
	{ "a closed repository leaves out the volume's services",
	  { "fails=open", STANDBY("data") "," BACKUP("logs") },
	  "open skip=shop/log exit=6" },
	{ "so does a backup that is not listed",
	  { "fails=list", BACKUP("data") "," BACKUP("logs") },
	  "open skip=shop/db exit=6" },
	{ "or a failed download",
	  { "fails=logs", BACKUP("data") "," BACKUP("logs") },
	  "open download=data@m1 download=logs@m1 skip=shop/log exit=6" },
	{ "not an interrupted one",
	  { "fails=data signal", BACKUP("data") },
	  "open download=data@m1 exit=130" },
	{ "nor a failure with an empty volume",
	  { "fails=data", EMPTY("data") },
	  "empty=data@m1 exit=6" },

	{ "images come from the backup", { "image=db", "" }, "open images plan deploy committed" },
	{ "a service is left out if only the backup has its image",
	  { "image=db fails=images", "" },
	  "open images skip=shop/db exit=6" },
	{ "not if a registry has it",
	  { "image=web fails=images", "" },
	  "open images plan deploy committed" },
	{ "a signal then still prevents the deploy",
	  { "image=web fails=images signal", "" },
	  "open images exit=130" },
};

static struct {
	const struct words *options;
	struct strbuf *result;
	struct catalogue catalogue;
} fake;

/* Returns the exit code of a step. */
static int step(const char *name)
{
	if (!streq(word(fake.options, "fails"), name))
		return 0;
	return word(fake.options, "signal") ? EXIT_INTERRUPTED : EXIT_FAILED;
}

static int noted_step(const char *name)
{
	put(fake.result, name);
	return step(name);
}

/* --- the fakes */

int lookup_copies(_unused_ struct ployzctl *ctl, const char *ns, _unused_ const char *volume,
		  _unused_ enum inventory_depth depth, struct inventory *ret)
{
	struct snapshot *snapshot = xcalloc(1, sizeof(*snapshot));

	ret->snapshot = ret->owned = snapshot;
	if (!word(fake.options, "removed"))
		*array_add(snapshot->heads, snapshot->n_heads) = (struct snapshot_head){
			.head = parsed(
				&head_schema,
				"{'namespace':'%s','revision':%d,'services':[{'name':'db','digest':"
				"'sha256:1'},{'name':'web','reference':'w@sha256:2'}]}",
				ns, (int)word_number(fake.options, "revision", 3)),
			.sequence = 30,
		};
	return 0;
}

const struct inventory_item *inventory_snapshot(_unused_ const struct inventory *inventory,
						_unused_ const char *volume, const char *name,
						const char *machine)
{
	static const struct inventory_item item;
	const char *holder = word(fake.options, "present");

	return holder && streq(name, "offsite-b1") && (!machine || streq(machine, holder)) ? &item
											   : NULL;
}

int filling_release(_unused_ struct ployzctl *ctl, _unused_ const struct head *head,
		    _unused_ const char *what, struct release **ret)
{
	*ret = codec_new(&release_schema);
	(*ret)->manifest = parsed(&manifest_schema, MANIFEST("committed"));
	return step("release");
}

int source_open(_unused_ struct ployzctl *ctl, _unused_ const struct source_options *options,
		_unused_ struct backup_source *ret)
{
	return noted_step("open");
}

int restoration_add_backup(_unused_ struct backup_source *source, struct restoration *restoration,
			   const struct fill *fill, struct failure *failure)
{
	static const struct part part;

	if (step("list"))
		return failure_set(failure, FAILURE_FAILED, NULL, "the backup is not listed");
	restoration->catalogue = &fake.catalogue;
	if (fill)
		*array_add(restoration->volumes, restoration->n_volumes) =
			(struct restored_volume){ .name = xstrdup(fill->volume),
						  .source = RESTORE_DATA_BACKUP,
						  .catalogue = &fake.catalogue,
						  .part = &part,
						  .label = xstrdup(fill->snapshot) };
	return 0;
}

int restoration_volumes(_unused_ const struct repository *repository,
			struct restoration *restoration)
{
	int code = 0;

	for (size_t i = 0; !code && i < restoration->n_volumes; i++) {
		struct restored_volume *volume = &restoration->volumes[i];

		if (volume->present)
			continue;
		put(fake.result, volume->source == RESTORE_DATA_EMPTY ? "empty" : "download");
		strbuf_printf(fake.result, "=%s@%s%s%s", volume->name, volume->machine,
			      volume->pooled ? ",pool" : "",
			      volume->arrival == ARRIVAL_IMPORT ? ",over the volume" : "");
		code = step(volume->name);
		volume->failed = code;
	}
	return code;
}

int layout_begin(_unused_ struct layout *layout, _unused_ const struct catalogue *catalogue,
		 _unused_ struct failure *failure)
{
	return 0;
}

int restoration_images(_unused_ const struct repository *repository,
		       _unused_ const struct layout *layout,
		       _unused_ struct restoration *restoration)
{
	return noted_step("images");
}

int restoration_fills(const struct restoration *restoration,
		      _unused_ const struct inventory *inventory, struct filling *filling)
{
	for (size_t i = 0; i < restoration->n_volumes; i++)
		*array_add(filling->task.fills, filling->task.n_fills) =
			(struct fill){ .volume = xstrdup(restoration->volumes[i].name),
				       .snapshot = xstrdup(restoration->volumes[i].label) };
	return 0;
}

int filling_plan(_unused_ struct filling *filling)
{
	return noted_step("plan");
}

int deploy_task_submit(struct deploy_task *task)
{
	const int code = noted_step("deploy");

	put(fake.result, task->manifest->services->image);
	for (size_t i = 0; i < task->n_fills; i++)
		strbuf_printf(fake.result, " %s=%s", task->fills[i].volume,
			      task->fills[i].snapshot);
	task->committed = !code;
	task->record = codec_new(&deploy_schema);
	task->record->failed_service = xstrdup(word(fake.options, "service"));
	return code;
}

void restoration_clean_up(_unused_ struct ployzctl *ctl,
			  _unused_ const struct restoration *restoration)
{
	put(fake.result, "clean-up");
}

#define AGREED(volume)                          \
	"{'namespace':'shop','volume':'" volume \
	"','machine':'m2','copy':'backup','to':'m1','taken':'1970-01-01T00:00:30Z'}"

static void decide(const struct words *options, const char *const *input, struct strbuf *result)
{
	struct ployzctl ctl = { .signalled = word(options, "signal") };
	_cleanup_(risk_freep) struct risk *agreed =
		parsed(&risk_schema,
		       "{'losses':[{'machines':['m2'],'volumes':[" AGREED("data") "," AGREED(
			       "logs") "],'deploys':[{'namespace':'shop','revision':3,'terms':{'"
				       "machines':['m2']},'fills':[%s]}]}]}",
		       input[1]);
	struct risk_deploy *deploy = agreed->losses->deploys;
	struct failover_task failover = { .ctl = &ctl, .agreed = agreed };
	struct saved_namespace saved = { .head = &(struct head){ .ns = "shop" } };
	int code = 0;

	fake.options = options;
	fake.result = result;
	fake.catalogue = (struct catalogue){ .began_s = word_number(options, "began", 30),
					     .namespaces = &saved,
					     .n_namespaces = 1 };
	if (word(options, "adapted"))
		deploy->manifest = parsed(&manifest_schema, MANIFEST("adapted"));
	if (word(options, "image"))
		strv_push(&deploy->images, xstrdup(word(options, "image")));
	code = failover_deploy(&failover, deploy);
	for (size_t i = 0; i < failover.request.skipped.count; i++)
		put_list(result,
			 "skip=", (char *[]){ failover.request.skipped.items[i].key, NULL });
	if (code)
		put_number(result, "exit=", code);
	pairs_free(&failover.request.skipped);
}

int main(void)
{
	ROWS_CHECK(rows, decide);
	return tap_done();
}
