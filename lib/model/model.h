/* The objects of the bus and the store, each a struct with its schema. It may use base/, crypto/
 * and codec/.
 *
 * Nearly every file includes the models below. The model of a single feature is included by its
 * users, so that a change rebuilds only those. */
#ifndef PLOYZ_MODEL_MODEL_H
#define PLOYZ_MODEL_MODEL_H

#include "lib/model/agent.h"
#include "lib/model/deploy.h"
#include "lib/model/image.h"
#include "lib/model/instance.h"
#include "lib/model/lease.h"
#include "lib/model/lineage.h"
#include "lib/model/machine.h"
#include "lib/model/manifest.h"
#include "lib/model/mesh.h"
#include "lib/model/namespace.h"
#include "lib/model/next.h"
#include "lib/model/operator.h"
#include "lib/model/plan.h"
#include "lib/model/privileges.h"
#include "lib/model/problem.h"
#include "lib/model/warning.h"
#include "lib/model/release.h"
#include "lib/model/route.h"
#include "lib/model/secret.h"
#include "lib/model/setting.h"
#include "lib/model/times.h"
#include "lib/model/usage.h"
#include "lib/model/volume.h"
#include "lib/model/watermark.h"

#endif
