/* Fuzzes the headers of refused packets, which the kernel reports and containers control.
 *
 * covers: agentd/network/filter-packet.c
 *
 * options: -max_len=128 */
#include "agentd/agentd.h"
#include "tests/unit/fuzz/fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct filter_packet packet;
	_cleanup_free_ char *text = NULL;

	if (!filter_packet_parse(data, size, &packet))
		return 0;
	HOLDS(packet.port >= -1 && packet.port <= UINT16_MAX);
	text = filter_packet_refusal(&packet, FILTER_MACHINE, NULL, NULL);
	HOLDS(str_starts(text, "refused ") && !strpbrk(text, "\n\x1b"));
	return 0;
}
