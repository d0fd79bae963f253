/* Elements (pure): writes the sets and maps of the packet filter. */
#include "agentd/network/elements.h"

void elements_add(struct elements *elements, const char *format, ...)
{
	_cleanup_free_ char *text = NULL;
	va_list args;

	va_start(args, format);
	text = xvasprintf(format, args);
	va_end(args);
	strbuf_printf(&elements->text, "%s%s", elements->count++ ? ", " : "", text);
}

/* When the size is declared, the kernel chooses a fixed-size hash table, which is faster than a
 * resizable one. */
void elements_write(struct strbuf *rules, const char *kind, const char *name, const char *type,
		    struct elements *elements)
{
	strbuf_printf(rules, "\t%s %s {\n\t\ttype %s\n", kind, name, type);
	if (elements->count)
		strbuf_printf(rules, "\t\tsize %u\n\t\telements = { %s }\n", elements->count,
			      elements->text.text);
	strbuf_puts(rules, "\t}\n");
	strbuf_clear(&elements->text);
	elements->count = 0;
}
