/* The objects of the bus and the store, each a struct with its schema. It may use base/, crypto/
 * and codec/. */
#ifndef PLOYZ_MODEL_MODEL_H
#define PLOYZ_MODEL_MODEL_H

#include "lib/model/agent.h"
#include "lib/model/attach.h"
#include "lib/model/backup.h"
#include "lib/model/deploy.h"
#include "lib/model/engine-api.h"
#include "lib/model/firewall.h"
#include "lib/model/image.h"
#include "lib/model/instance.h"
#include "lib/model/invite.h"
#include "lib/model/lease.h"
#include "lib/model/lineage.h"
#include "lib/model/lost.h"
#include "lib/model/machine.h"
#include "lib/model/manifest.h"
#include "lib/model/mesh.h"
#include "lib/model/move-check.h"
#include "lib/model/namespace.h"
#include "lib/model/operator.h"
#include "lib/model/pause.h"
#include "lib/model/plan.h"
#include "lib/model/policy.h"
#include "lib/model/quorum.h"
#include "lib/model/release.h"
#include "lib/model/route.h"
#include "lib/model/secret.h"
#include "lib/model/setting.h"
#include "lib/model/store.h"
#include "lib/model/support.h"
#include "lib/model/tls.h"
#include "lib/model/volume-job.h"
#include "lib/model/volume.h"
#include "lib/model/watermark.h"

#endif
