/* Tests which CDI devices agentd reports for each engine. */
#include "agentd/engine/devices.h"

#include "lib/base/file.h"
#include "lib/base/str.h"
#include "lib/codec/codec.h"
#include "tests/tap.h"

static void directories(void)
{
	static const struct {
		const char *version, *info, *expected;
	} rows[] = {
		{ "26.1.5", "{}", "" },
		{ "28.1.0", "{\"CDISpecDirs\":[]}", "" },
		{ "28.2.2", "{\"CDISpecDirs\":[\"/a\",7,\"/b\"]}", "/a /b" },
		{ "podman 4.3.1", "{}", "" },
		{ "podman 5.3.2", "{}", "" },
		{ "podman 5.4.0", "{}", "/etc/cdi /var/run/cdi" },
		{ "podman 5.10.1", "{}", "/etc/cdi /var/run/cdi" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_json_ json_t *info = json_loads(rows[i].info, 0, NULL);
		_cleanup_(strv_freep) char **list = devices_directories(info, rows[i].version);
		_cleanup_free_ char *text = strv_join(list, " ");

		is(text, rows[i].expected, rows[i].version);
	}
}

static void files(void)
{
	static const char *const rows[][2] = {
		{ "a.yaml", "---\nkind: nvidia.com/gpu\ndevices:\n- name: \"0\"\n- name: 0:1\n"
			    "- name: all\n- name: a b\n- {}\n- x\n" },
		{ "b.json", "{\"kind\":\"a.test/b\",\"devices\":[{\"name\":\"c\"}]}" },
		{ "c.yaml.old", "{kind: a.test/b, devices: [{name: old}]}" },
		{ "d.yaml", "kind: [" },
		{ "e.yaml", "" },
		{ "f.yaml", "devices: [{name: x}]" },
	};
	char directory[] = "/tmp/ployz-cdi.XXXXXX";
	_cleanup_(strv_freep) char **list = NULL;
	_cleanup_free_ char *text = NULL;

	if (!mkdtemp(directory))
		abort();
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *path = xasprintf("%s/%s", directory, rows[i][0]);

		if (file_write_atomic(path, rows[i][1], strlen(rows[i][1]), 0644) < 0)
			abort();
	}
	list = devices_list((char *[]){ (char *)"/nonexistent", directory, directory, NULL });
	text = strv_join(list, " ");
	is(text, "a.test/b=c nvidia.com/gpu=0 nvidia.com/gpu=0:1 nvidia.com/gpu=all",
	   "the valid devices of the valid files");
	directory_remove(directory);
}

int main(void)
{
	directories();
	files();
	return tap_done();
}
