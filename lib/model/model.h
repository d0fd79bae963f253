/* The objects of the bus and the store, each a struct with its schema. It may use base/, crypto/
 * and codec/.
 *
 * Its folders are layers, lowest first:
 *
 *   time/       cron expressions and time zones
 *   problem/    problems, warnings and next steps
 *   manifest/   the manifest, with its parser and its checks
 *   cluster/    machines, the store, operators, secrets, schedules and alerts
 *   namespace/  heads, releases, plans, deploys, instances, images and volumes
 *   gateway/    routes, certificates and traffic
 *   transfer/   streams to containers, uploads of images, and the jobs of ployz-volume
 *   recovery/   off-site backups, restores, and the cost of losing machines
 *   rules/      decisions that several programs must make in the same way; it has no schemas
 *
 * Nearly every file includes the models below. The model of a single feature is included by its
 * users, so that a change rebuilds only those. */
#ifndef PLOYZ_MODEL_MODEL_H
#define PLOYZ_MODEL_MODEL_H

#include "lib/model/cluster/machine.h"
#include "lib/model/cluster/mesh.h"
#include "lib/model/cluster/operator.h"
#include "lib/model/cluster/secret.h"
#include "lib/model/cluster/usage.h"
#include "lib/model/cluster/watermark.h"
#include "lib/model/gateway/route.h"
#include "lib/model/manifest/manifest.h"
#include "lib/model/manifest/privileges.h"
#include "lib/model/manifest/setting.h"
#include "lib/model/namespace/agent.h"
#include "lib/model/namespace/deploy.h"
#include "lib/model/namespace/image.h"
#include "lib/model/namespace/instance.h"
#include "lib/model/namespace/lease.h"
#include "lib/model/namespace/lineage.h"
#include "lib/model/namespace/namespace.h"
#include "lib/model/namespace/plan.h"
#include "lib/model/namespace/release.h"
#include "lib/model/namespace/volume.h"
#include "lib/model/problem/next.h"
#include "lib/model/problem/problem.h"
#include "lib/model/problem/warning.h"
#include "lib/model/time/times.h"

#endif
