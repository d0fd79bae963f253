/* Settling (pure): the transitions of a copy's state, by a deploy's commands and by heads. */
#include "agentd/volume/volume.h"

bool settling_permits(enum copy_state from, enum copy_state to, bool own)
{
	switch (to) {
	case COPY_RECEIVING:
	case COPY_SEALED:
		return from == COPY_LIVE;
	case COPY_CONFIRMED:
		/* A deploy confirms what it has received, or adopts a complete copy. */
		return own == (from == COPY_RECEIVING);
	case COPY_LIVE:
	case COPY_REPLACED:
		return false;
	}
	return false;
}
