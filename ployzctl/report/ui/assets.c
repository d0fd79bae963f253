/* The files of the page, which the assembler puts into the program. */
#include "ployzctl/report/ui/ui.h"

#define ASSETS(X)        \
	X(index, html)   \
	X(style, css)    \
	X(icon, svg)     \
	X(main, js)      \
	X(store, js)     \
	X(model, js)     \
	X(dom, js)       \
	X(format, js)    \
	X(parts, js)     \
	X(plot, js)      \
	X(diagram, js)   \
	X(timeline, js)  \
	X(cluster, js)   \
	X(namespace, js) \
	X(deploys, js)   \
	X(data, js)      \
	X(logs, js)      \
	X(schedules, js) \
	X(certificates, js)

#define EMBED(name, extension)                                                                    \
	__asm__(".pushsection .rodata\n"                                                          \
		"asset_" #name ": .incbin \"ployzctl/report/ui/page/" #name "." #extension "\"\n" \
		".byte 0\n"                                                                       \
		".popsection");                                                                   \
	extern const char asset_##name[] __attribute__((visibility("hidden")));
ASSETS(EMBED)

#define ROW(name, extension) { "/" #name "." #extension, asset_##name },
static const struct asset assets[] = { ASSETS(ROW) };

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
