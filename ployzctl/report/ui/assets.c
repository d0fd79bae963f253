/* The files of the page, embedded in the program as strings. */
#include "ployzctl/report/ui/ui.h"

/* clang-format off */
static const struct asset assets[] = {
	{ "/index.html", (const char[]){
#embed "page/index.html" suffix(, 0)
	} },
	{ "/style.css", (const char[]){
#embed "page/style.css" suffix(, 0)
	} },
	{ "/icon.svg", (const char[]){
#embed "page/icon.svg" suffix(, 0)
	} },
	{ "/main.js", (const char[]){
#embed "page/main.js" suffix(, 0)
	} },
	{ "/store.js", (const char[]){
#embed "page/store.js" suffix(, 0)
	} },
	{ "/model.js", (const char[]){
#embed "page/model.js" suffix(, 0)
	} },
	{ "/dom.js", (const char[]){
#embed "page/dom.js" suffix(, 0)
	} },
	{ "/format.js", (const char[]){
#embed "page/format.js" suffix(, 0)
	} },
	{ "/parts.js", (const char[]){
#embed "page/parts.js" suffix(, 0)
	} },
	{ "/plot.js", (const char[]){
#embed "page/plot.js" suffix(, 0)
	} },
	{ "/diagram.js", (const char[]){
#embed "page/diagram.js" suffix(, 0)
	} },
	{ "/timeline.js", (const char[]){
#embed "page/timeline.js" suffix(, 0)
	} },
	{ "/cluster.js", (const char[]){
#embed "page/cluster.js" suffix(, 0)
	} },
	{ "/namespace.js", (const char[]){
#embed "page/namespace.js" suffix(, 0)
	} },
	{ "/deploys.js", (const char[]){
#embed "page/deploys.js" suffix(, 0)
	} },
	{ "/data.js", (const char[]){
#embed "page/data.js" suffix(, 0)
	} },
	{ "/logs.js", (const char[]){
#embed "page/logs.js" suffix(, 0)
	} },
	{ "/schedules.js", (const char[]){
#embed "page/schedules.js" suffix(, 0)
	} },
	{ "/certificates.js", (const char[]){
#embed "page/certificates.js" suffix(, 0)
	} },
};
/* clang-format on */

const struct asset *assets_find(const char *path)
{
	for (size_t i = 0; i < ARRAY_SIZE(assets); i++)
		if (streq(assets[i].name, streq(path, "/") ? "/index.html" : path))
			return &assets[i];
	return NULL;
}

const char *assets_type(const struct asset *asset)
{
	const char *extension = strrchr(asset->name, '.');

	if (streq(extension, ".html"))
		return "text/html; charset=utf-8";
	if (streq(extension, ".css"))
		return "text/css; charset=utf-8";
	return streq(extension, ".svg") ? "image/svg+xml" : "text/javascript; charset=utf-8";
}
