/* Tests that agentd deletes, keeps or promotes no copy of a volume after one of its checks has
 * refused. */
#include "tests/lib/fake-helper.h"

#define MANUAL ",'capture':{'kind':'manual','name':'own','revision':1}"
#define OF_DEPLOY(revision) ",'capture':{'kind':'deploy','name':'auto','revision':" #revision "}"
#define COPY "'namespace':'shop','volume':'data','generation':2"

/* Stores a snapshot as an earlier deploy would have left it. */
static void add_snapshot(int generation, const char *capture)
{
	_cleanup_free_ char *text =
		xasprintf("{'namespace':'shop','epoch':1,'deploy':'d0','generation':1,'opened':1,"
			  "'volume':'data','volume_generation':%d%s}",
			  generation, capture);
	_cleanup_json_ json_t *json = json_of(text);
	_cleanup_(volume_order_freep) struct volume_order *made = nullptr;

	HOLDS(codec_decode_new(&volume_order_schema, json, CODEC_LENIENT, (void **)&made,
			       nullptr) == 0);
	HOLDS(copies_receive(agentd->copies, made) == 0 &&
	      copies_keep(agentd->copies, made, 1, 1) == 0);
	strv_push(&engine.volumes, xasprintf(OLD ".%d", generation));
}

/* Checks which generations the engine has, and their states. */
static void has_copies(const char *expected, const char *name)
{
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;

	for (int generation = 2; generation < 10; generation++) {
		_cleanup_free_ char *volume = xasprintf(OLD ".%d", generation);

		if (strv_contains(engine.volumes, volume))
			strbuf_printf(&text, "%s%d:%s", text.size ? " " : "", generation,
				      state_of(generation));
	}
	if (!is(text.text ?: "", expected, name))
		tap_show("answer", answer.text ?: answer.failure.message);
}

/* The client never connects, so the export lasts until the time passes. */
static void begin_export(void)
{
	ask(SUBJECT_COPY_EXPORT, "{" COPY ",'id':'e1'}");
}

static void trim(const char *terms)
{
	for (int i = 0; i < 3; i++)
		order(SUBJECT_COPY_TRIM, 9, terms);
}

static void test_trimming(void)
{
	machine_begin();
	add_snapshot(2, OF_DEPLOY(1));
	add_snapshot(4, OF_DEPLOY(2));
	add_snapshot(5, OF_DEPLOY(2));
	add_snapshot(6, OF_DEPLOY(3));
	add_snapshot(7, MANUAL);
	const char *const all = "2:kept 4:kept 5:kept 6:kept 7:kept";

	trim(OF_DEPLOY(4));
	has_copies(all, "without a limit, no snapshot is trimmed");
	trim(OF_DEPLOY(4) ",'keep':3");
	has_copies(all, "nor within it, where the attempts to replace one revision count once");
	trim(OF_DEPLOY(4) ",'oldest':1");
	has_copies(all, "nor one of the oldest revision that is kept");
	trim(OF_DEPLOY(
		4) ",'keep':1,'record':{'name':'data','machine':'m1','gaps':[{'before':9}]}");
	has_copies(all, "nor those of an earlier volume with this name");
	begin_export();
	trim(OF_DEPLOY(4) ",'keep':2");
	has_copies(all, "nor one that is being exported");
	agentd_restart();
	take_lock(&d1);
	trim(OF_DEPLOY(4) ",'keep':2");
	has_copies("4:kept 5:kept 6:kept 7:kept", "only the surplus goes, and no manual snapshot");
	machine_end();
}

static void test_removal(void)
{
	machine_begin();
	add_snapshot(2, MANUAL);
	engine.refuse = "/containers/json";
	ask(SUBJECT_COPY_REMOVE, "{" COPY "}");
	has_copies("2:kept", "a copy stays while its users are unknown");
	engine.refuse = nullptr;
	begin_export();
	ask(SUBJECT_COPY_REMOVE, "{" COPY "}");
	has_copies("2:kept", "a copy stays during its export");
	agentd_restart();
	take_lock(&d1);
	order(SUBJECT_COPY_FREEZE, 2, "");
	ask(SUBJECT_COPY_REMOVE, "{" COPY "}");
	has_copies("2:kept", "a copy stays while the open deploy reads it");
	write_head(&d1, false, nullptr, "");
	ask_unlock(&d1);
	ask(SUBJECT_COPY_REMOVE, "{" COPY "}");
	has_copies("", "it is removed afterwards");
	machine_end();
}

static void test_keeping(void)
{
	machine_begin();
	order(SUBJECT_COPY_RECEIVE, 6, MANUAL);
	order(SUBJECT_COPY_KEEP, 6, MANUAL);
	has_copies("6:receiving", "a copy that was never compared does not become a snapshot");
	agentd_restart();
	take_lock(&d1);
	order(SUBJECT_COPY_ADOPT, 6, "");
	has_copies("6:receiving", "nor is it adopted");
	machine_end();
}

static void mount_snapshot(void)
{
	mount_by("foreign", OLD ".2", "running");
}

static void test_promotion(void)
{
	static const struct {
		void (*prepare)(void);
		const char *terms, *copies, *name;
	} rows[] = {
		{ settle, ",'promote':true", "2:confirmed", "a snapshot becomes the volume" },
		{ settle, "", "2:kept", "  not by a plain adoption" },
		{ begin_export, ",'promote':true", "2:kept", "  not during its export" },
		{ mount_snapshot, ",'promote':true", "2:kept", "  not while a container has it" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		machine_begin();
		add_snapshot(2, MANUAL);
		rows[i].prepare();
		order(SUBJECT_COPY_ADOPT, 2, rows[i].terms);
		has_copies(rows[i].copies, rows[i].name);
		machine_end();
	}
}

int main(void)
{
	test_trimming();
	test_removal();
	test_keeping();
	test_promotion();
	return tap_done();
}
