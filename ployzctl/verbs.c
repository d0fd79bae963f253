/* The verb table, which drives dispatch, help and completion. */
#include "ployzctl/app/containers/containers.h"
#include "ployzctl/app/images/images.h"
#include "ployzctl/app/namespaces/namespaces.h"
#include "ployzctl/app/project/project.h"
#include "ployzctl/app/routes/routes.h"
#include "ployzctl/automation/alerts/alerts.h"
#include "ployzctl/automation/protect/protect.h"
#include "ployzctl/automation/schedules/schedules.h"
#include "ployzctl/client/compose/shorthand.h"
#include "ployzctl/client/copies/copies.h"
#include "ployzctl/client/deploy/deploy.h"
#include "ployzctl/client/gateway/gateway.h"
#include "ployzctl/cluster/access/access.h"
#include "ployzctl/cluster/machines/machines.h"
#include "ployzctl/cluster/machines/risk.h"
#include "ployzctl/cluster/setup/setup.h"
#include "ployzctl/cluster/store/store.h"
#include "ployzctl/core/screen.h"
#include "ployzctl/data/failover/failover.h"
#include "ployzctl/data/redeploy/redeploy.h"
#include "ployzctl/data/redeploy/rehearsal.h"
#include "ployzctl/data/volumes/volumes.h"
#include "ployzctl/dev/dev.h"
#include "ployzctl/meta/completion/completion.h"
#include "ployzctl/meta/mcp/mcp.h"
#include "ployzctl/meta/schema/schema.h"
#include "ployzctl/ployzctl.h"
#include "ployzctl/report/inspect/inspect.h"
#include "ployzctl/report/inspect/trace.h"
#include "ployzctl/report/monitor/monitor.h"
#include "ployzctl/report/overview/overview.h"
#include "ployzctl/report/ui/ui.h"

static const struct config_row yes_rows[] = { OPTION_YES(""), CONFIG_END };
static const struct verb_options options_yes = { yes_rows, 0, NULL };

static int run_plan(struct ployzctl *ctl, const struct command *command)
{
	return verb_plan(ctl, command, rehearsal_run);
}

static int run_deploy(struct ployzctl *ctl, const struct command *command)
{
	return verb_deploy(ctl, command, rehearsal_run);
}

const struct verb verbs[] = {
	{ "status", "[-v]", "Show the problems, the machines and the namespaces", verb_status, 0, 0,
	  NULL, &options_status, VERB_READS, 0, VERBS_DAILY, "-v" },
	{ "describe", "[NS]", "Summarise the cluster for one reading, in at most 16 KB",
	  verb_describe, 0, 1, NULL, NULL, VERB_READS, 0, VERBS_DAILY, "shop" },
	{ "ui", "[--port PORT]", "Serve a read-only page that shows the cluster", verb_ui, 0, 0,
	  NULL, &options_ui, VERB_READS, 0, VERBS_DAILY, "--port 9743" },
	{ "ps", "[NS[/SERVICE]]", "List the instances of all machines", verb_ps, 0, 1, NULL, NULL,
	  VERB_READS, 0, VERBS_DAILY, "shop" },
	{ "top", "[NS[/SERVICE]] [--once]",
	  "Show the CPU, memory and network use of instances and machines", verb_top, 0, 1, NULL,
	  &options_top, VERB_READS, 0, VERBS_DAILY, "shop" },
	{ "logs",
	  "[-f] [-t] [--since WHEN] [--until WHEN] [--grep TEXT]... [--tail N] [--raw] "
	  "[--previous] [--deploy ID] [--gateway] [TARGET]...",
	  "Show the output of services or namespaces, such as web, shop/web or shop", verb_logs, 0,
	  SIZE_MAX, NULL, &options_logs, VERB_READS, VERB_LOG, VERBS_DAILY,
	  "-f --since 10m shop/web" },
	{ "plan",
	  "[-f FILE]... [--namespace NS] [--env-file FILE]... [--profile NAME]... [--no-build]",
	  "Show what a deploy would do, and why; exit with 1 if there are changes", run_plan, 0, 0,
	  NULL, &options_plan, VERB_READS, 0, VERBS_DAILY, "-f shop.yaml" },
	{ "deploy",
	  "[-f FILE]... [--namespace NS] [--env-file FILE]... [--profile NAME]... [--build] "
	  "[--no-build] [--approved DIGEST] [--yes] [--plan-seq N] [--dry-run] [--why TEXT] [-v] "
	  "[--pull] [SERVICE]...",
	  "Deploy a namespace and show its progress", run_deploy, 0, SIZE_MAX, NULL,
	  &options_deploy, VERB_WRITES, 0, VERBS_DAILY, "-f shop.yaml --why 'new checkout page'" },
	{ "rollback", "NS [--to N] [--current] [--with-data] [--yes] [--dry-run] [--why TEXT] [-v]",
	  "Redeploy an earlier revision with its original images", verb_rollback, 1, 1,
	  namespace_argument, &options_rollback, VERB_WRITES, 0, VERBS_DAILY, "shop --to 3" },
	{ "restart", "NS[/SERVICE]... [--pre-deploy] [--dry-run] [--why TEXT] [-v]",
	  "Replace instances with new ones", verb_restart, 1, SIZE_MAX, NULL, &options_restart,
	  VERB_WRITES, 0, VERBS_DAILY, "shop/web" },
	{ "scale", "NS/SERVICE=N... [--dry-run] [--why TEXT] [-v]", "Set the number of replicas",
	  verb_scale, 1, SIZE_MAX, NULL, &options_scale, VERB_WRITES, 0, VERBS_DAILY,
	  "shop/web=5" },
	{ "exec", "[-i] [-t] [OPTION]... NS/SERVICE[/SLOT] -- COMMAND [ARGUMENT]...",
	  "Run a command in an instance", verb_exec, 2, SIZE_MAX, NULL, &options_exec, VERB_CHANGES,
	  VERB_COMMAND, VERBS_DAILY, "-i -t shop/db -- psql" },
	{ "run", "[-i] [-t] [OPTION]... NS/SERVICE[/SLOT] -- COMMAND [ARGUMENT]...",
	  "Run a command in a new container of a service", verb_exec, 2, SIZE_MAX, NULL,
	  &options_run, VERB_CHANGES, VERB_COMMAND, VERBS_DAILY, "shop/web -- rake db:migrate" },
	{ "schedule job", "NS/SERVICE", "Run a job to its end, for timerd", verb_schedule_job, 1, 1,
	  NULL, NULL, VERB_CHANGES, VERB_HIDDEN, VERBS_DAILY, NULL },
	{ "cp", "SOURCE DESTINATION", "Copy files to or from NS/SERVICE[/SLOT]:PATH", verb_cp, 2, 2,
	  NULL, NULL, VERB_CHANGES, 0, VERBS_DAILY, "shop/web:/tmp/report.csv ." },
	{ "port-forward", "NS/SERVICE[/SLOT] [LOCAL:]PORT...",
	  "Reach a service's ports from this host", verb_port_forward, 2, SIZE_MAX, NULL, NULL,
	  VERB_CHANGES, 0, VERBS_DAILY, "shop/db 15432:5432" },
	{ "doctor", "", "List every problem, when it began, and the next step", verb_doctor, 0, 0,
	  NULL, &options_doctor, VERB_READS, 0, VERBS_DAILY, "" },
	{ "events", "[-f] [--since WHEN] [NS]", "Show the log: who changed what, and from where",
	  verb_events, 0, 1, NULL, &options_events, VERB_READS, 0, VERBS_DAILY, "-f shop" },
	{ "metrics", "[--listen ADDRESS]", "Print or serve metrics for Prometheus", verb_metrics, 0,
	  0, NULL, &options_metrics, VERB_READS, 0, VERBS_DAILY, "--listen 127.0.0.1:9742" },

	{ "ns ls", "", "List namespaces", verb_ns_ls, 0, 0, NULL, NULL, VERB_READS, 0,
	  VERBS_DEPLOYS, "" },
	{ "ns show", "NS", "Show a namespace: services, slots, routes, volumes", verb_ns_show, 1, 1,
	  NULL, NULL, VERB_READS, 0, VERBS_DEPLOYS, "shop" },
	{ "ns history", "NS", "List the revisions of a namespace", verb_ns_history, 1, 1, NULL,
	  NULL, VERB_READS, 0, VERBS_DEPLOYS, "shop" },
	{ "ns manifest", "NS [REVISION]", "Print the manifest of a revision", verb_ns_manifest, 1,
	  2, NULL, NULL, VERB_READS, 0, VERBS_DEPLOYS, "shop >committed.yaml" },
	{ "ns policy", "NS [KEY=VALUE]... [--why TEXT]",
	  "Show or set what a namespace may use: instances, memory, cpus, log, secrets, ports",
	  verb_ns_policy, 1, 1 + POLICY_KEYS, namespace_argument, &options_ns_policy, VERB_CHANGES,
	  0, VERBS_DEPLOYS, "shop instances=20 memory=4G" },
	{ "ns rm", "NS [--volumes] [--yes] [--why TEXT] [-v]",
	  "Remove a namespace's services, routes and logs", verb_ns_rm, 1, 1, namespace_argument,
	  &options_ns_rm, VERB_WRITES, 0, VERBS_DEPLOYS, "shop-test --volumes" },
	{ "convert", "[-f FILE]... [--namespace NS] [--env-file FILE]... [--profile NAME]...",
	  "Print the manifest that a Compose file becomes", verb_convert, 0, 0, NULL, &options_file,
	  VERB_READS, VERB_LOCAL, VERBS_DEPLOYS, "-f compose.yaml" },
	{ "diff", "NS A [B]", "Compare two revisions, or show what a failed deploy would change",
	  verb_diff, 2, 3, NULL, NULL, VERB_READS, 0, VERBS_DEPLOYS, "shop 3 4" },
	{ "deploy ls", "[NS] [-v]", "List deploys, oldest first", verb_deploy_ls, 0, 1, NULL,
	  &options_deploy_ls, VERB_READS, 0, VERBS_DEPLOYS, "shop" },
	{ "deploy show", "ID", "Show a deploy's phases and outcome", verb_deploy_show, 1, 1,
	  deploy_argument, NULL, VERB_READS, 0, VERBS_DEPLOYS, "cuj2f6vljwtz" },
	{ "deploy attach", "ID [-v]", "Follow a deploy to its end, and resolve an unknown outcome",
	  verb_deploy_attach, 1, 1, deploy_argument, &options_control, VERB_CHANGES, 0,
	  VERBS_DEPLOYS, "cuj2f6vljwtz" },
	{ "deploy cancel", "ID [-v]", "Stop a deploy that has not committed", verb_deploy_cancel, 1,
	  1, deploy_argument, &options_control, VERB_CHANGES, 0, VERBS_DEPLOYS, "cuj2f6vljwtz" },
	{ "deploy sweep", "[NS] [-v]", "Finish pending clean-ups", verb_deploy_sweep, 0, 1,
	  namespace_argument, &options_sweep, VERB_WRITES, 0, VERBS_DEPLOYS, "shop" },
	{ "lease ls", "", "List the holders of leases", verb_lease_ls, 0, 0, NULL, NULL, VERB_READS,
	  0, VERBS_DEPLOYS, "" },
	{ "lease show", "NS", "Show a namespace's lease: holder, verb, age, expiry",
	  verb_lease_show, 1, 1, NULL, NULL, VERB_READS, 0, VERBS_DEPLOYS, "shop" },
	{ "lease break", "NS [--yes] [--why TEXT]", "Revoke a namespace's lease", verb_lease_break,
	  1, 1, namespace_argument, &options_lease_break, VERB_CHANGES, 0, VERBS_DEPLOYS,
	  "shop --why 'the deploy hangs'" },

	{ "secret set", "NS/NAME [-f FILE] [--raw] [--in FILE]",
	  "Store a secret or a variable; the value comes from standard input", verb_secret_set, 1,
	  1, NULL, &options_secret_set, VERB_WRITES, 0, VERBS_IMAGES,
	  "shop/db-password -f password.txt" },
	{ "secret ls", "[NS]", "List secrets and variables, without their values", verb_secret_ls,
	  0, 1, NULL, NULL, VERB_READS, 0, VERBS_IMAGES, "shop" },
	{ "secret seal", "[NS/NAME]", "Seal stored secrets to every machine", verb_secret_seal, 0,
	  1, NULL, NULL, VERB_WRITES, 0, VERBS_IMAGES, "shop/db-password" },
	{ "secret rm", "NS/NAME [--in FILE] [--yes]", "Remove a secret or a variable",
	  verb_secret_rm, 1, 1, NULL, &options_secret_rm, VERB_WRITES, 0, VERBS_IMAGES,
	  "shop/db-password" },
	{ "registry login", "NS/HOST [-u USER] [-f FILE]",
	  "Store the credentials for pulling private images", verb_registry_login, 1, 1, NULL,
	  &options_registry_login, VERB_WRITES, 0, VERBS_IMAGES,
	  "shop/registry.example.com -u ada" },
	{ "registry logout", "NS/HOST", "Remove the credentials for a registry",
	  verb_registry_logout, 1, 1, NULL, NULL, VERB_WRITES, 0, VERBS_IMAGES,
	  "shop/registry.example.com" },
	{ "registry ls", "[NS]", "List the registries that have credentials", verb_registry_ls, 0,
	  1, NULL, NULL, VERB_READS, 0, VERBS_IMAGES, "shop" },
	{ "image ls", "", "List the images of all machines", verb_image_ls, 0, 0, NULL, NULL,
	  VERB_READS, 0, VERBS_IMAGES, "" },
	{ "image prune", "[--keep N] [--dry-run] [--yes]",
	  "Delete images that no recent revision uses", verb_image_prune, 0, 0, NULL,
	  &options_image_prune, VERB_CHANGES, 0, VERBS_IMAGES, "--keep 5 --dry-run" },
	{ "image push", "IMAGE [--to MACHINE]...",
	  "Copy an image to machines that lack it, without a registry", verb_image_push, 1, 1, NULL,
	  &options_image_push, VERB_CHANGES, 0, VERBS_IMAGES, "shop-web:2 --to m2" },

	{ "route ls", "", "List routes and published ports", verb_route_ls, 0, 0, NULL, NULL,
	  VERB_READS, 0, VERBS_ROUTES, "" },
	{ "route trace", "URL", "Find the step at which a request fails", verb_route_trace, 1, 1,
	  NULL, NULL, VERB_READS, 0, VERBS_ROUTES, "https://shop.example.com/cart" },
	{ "route pause", "NS [--message TEXT]", "Show a maintenance page instead of a namespace",
	  verb_route_pause, 1, 1, namespace_argument, &options_route_pause, VERB_WRITES, 0,
	  VERBS_ROUTES, "shop --message 'Back at 14:00'" },
	{ "route resume", "NS", "End the pause of a namespace's routes", verb_route_resume, 1, 1,
	  namespace_argument, NULL, VERB_WRITES, 0, VERBS_ROUTES, "shop" },
	{ "route trust", "[NETWORK]... [--proxy-protocol] [--header NAME]... [--none] [--yes]",
	  "Show or set the proxies that all gateways trust", verb_route_trust, 0, SIZE_MAX, NULL,
	  &options_route_trust, VERB_WRITES, 0, VERBS_ROUTES, "192.0.2.0/24" },
	{ "acme set", "--email ADDRESS [--directory URL] [--dns PROVIDER] [OPTION]...",
	  "Name the CA that issues certificates for tls: auto", verb_acme_set, 0, 0, NULL,
	  &options_acme_set, VERB_WRITES, 0, VERBS_ROUTES, "--email ada@example.com" },
	{ "cert ls", "[NS]", "List certificates", verb_cert_ls, 0, 1, NULL, NULL, VERB_READS, 0,
	  VERBS_ROUTES, "shop" },
	{ "cert renew", "HOST [--no-check]", "Obtain a new certificate now", verb_cert_renew, 1, 1,
	  NULL, &options_cert_renew, VERB_WRITES, 0, VERBS_ROUTES, "shop.example.com" },
	/* The first request creates the CA. */
	{ "cert ca", "", "Print the certificate of the cluster's own CA", verb_cert_ca, 0, 0, NULL,
	  NULL, VERB_CHANGES, 0, VERBS_ROUTES, ">ca.pem" },
	{ "cert rotate", "[--yes]", "Replace every key that a removed machine knew",
	  verb_cert_rotate, 0, 0, NULL, &options_yes, VERB_WRITES, 0, VERBS_ROUTES, "" },
	{ "dns query", "NAME [--as NS] [--type TYPE]",
	  "Show what the resolver would answer, and why", verb_dns_query, 1, 1, NULL,
	  &options_dns_query, VERB_READS, 0, VERBS_ROUTES, "db --as shop" },

	{ "volume ls", "[NS]", "List volumes and their copies", verb_volume_ls, 0, 1, NULL, NULL,
	  VERB_READS, 0, VERBS_VOLUMES, "shop" },
	{ "volume show", "NS/VOLUME", "Show a volume's copies, and the evidence of its moves",
	  verb_volume_show, 1, 1, NULL, NULL, VERB_READS, 0, VERBS_VOLUMES, "shop/data" },
	{ "volume snapshot", "NS[/VOLUME] [--name NAME]", "Keep the current data of volumes",
	  verb_volume_snapshot, 1, 1, NULL, &options_volume_snapshot, VERB_WRITES, 0, VERBS_VOLUMES,
	  "shop/data --name before-upgrade" },
	{ "volume restore", "NS[/VOLUME] [SNAPSHOT] [--at TIME] [--yes] [OPTION]...",
	  "Return volumes to a snapshot or a time", verb_volume_restore, 1, 2, NULL,
	  &options_volume_restore, VERB_WRITES, 0, VERBS_VOLUMES, "shop/data before-upgrade" },
	{ "volume accept", "NS[/VOLUME] [--yes]",
	  "Keep the older data of a disk that went back in time", verb_volume_accept, 1, 1, NULL,
	  &options_volume_accept, VERB_WRITES, 0, VERBS_VOLUMES, "shop/data" },
	{ "volume standby", "[NS[/VOLUME]] [--all] [--on MACHINE] [--rate R]",
	  "Make or refresh a copy on another machine", verb_volume_standby, 0, 1, NULL,
	  &options_volume_standby, VERB_WRITES, 0, VERBS_VOLUMES, "shop/data --on m3" },
	{ "volume export", "NS/VOLUME [--snapshot NAME]",
	  "Write a volume to standard output, as a tar archive", verb_volume_export, 1, 1, NULL,
	  &options_volume_export, VERB_WRITES, 0, VERBS_VOLUMES, "shop/data >data.tar" },
	{ "volume import", "NS/VOLUME [-f FILE] [--on MACHINE] [--why TEXT]",
	  "Fill a new volume from a tar archive or a directory", verb_volume_import, 1, 1, NULL,
	  &options_volume_import, VERB_WRITES, 0, VERBS_VOLUMES, "shop/data -f data.tar --on m2" },
	{ "volume adopt", "NS/VOLUME --on MACHINE [--from ENGINE-VOLUME] [--why TEXT]",
	  "Record data that a machine already has as a volume", verb_volume_adopt, 1, 1, NULL,
	  &options_volume_adopt, VERB_WRITES, 0, VERBS_VOLUMES, "shop/data --on m2 --from pgdata" },
	{ "volume prune", "[NS] [--older-than DURATION] [--yes]",
	  "Delete snapshots and replaced copies", verb_volume_prune, 0, 1, namespace_argument,
	  &options_volume_prune, VERB_CHANGES, 0, VERBS_VOLUMES, "shop" },
	{ "volume rm", "NS/VOLUME [SNAPSHOT] [--on MACHINE] [--generation N] [--yes] [--why TEXT]",
	  "Delete a volume's record and data, or one snapshot", verb_volume_rm, 1, 2, NULL,
	  &options_volume_rm, VERB_WRITES, 0, VERBS_VOLUMES, "shop/data before-upgrade" },
	{ "migrate",
	  "NS/SERVICE[/SLOT] [--to MACHINE] [--from-standby] [--yes] [--dry-run] [--rate R] [--why "
	  "TEXT] [-v]",
	  "Move a service and its volumes to another machine", verb_migrate, 1, 1, NULL,
	  &options_migrate, VERB_WRITES, 0, VERBS_VOLUMES, "shop/db --to m2" },
	{ "branch",
	  "SOURCE NEW [--at TIME] [--volumes copy|fresh] [--host OLD=NEW]... [--yes] [OPTION]...",
	  "Copy a namespace with its data", verb_branch, 2, 2, namespace_argument, &options_branch,
	  VERB_WRITES, 0, VERBS_VOLUMES,
	  "shop shop-test --host shop.example.com=test.example.com" },
	{ "promote", "BRANCH SOURCE [--dry-run] [--why TEXT] [-v]",
	  "Deploy the images of a branch to its source", verb_promote, 2, 2, namespace_argument,
	  &options_promote, VERB_WRITES, 0, VERBS_VOLUMES, "shop-test shop --dry-run" },

	{ "machine ls", "[--all]", "List machines", verb_machine_ls, 0, 0, NULL,
	  &options_machine_ls, VERB_READS, 0, VERBS_MACHINES, "" },
	{ "machine inspect", "MACHINE", "Show a machine: state, labels, size, instances",
	  verb_machine_inspect, 1, 1, machine_argument, NULL, VERB_READS, 0, VERBS_MACHINES, "m2" },
	{ "machine rtt", "[MACHINE]", "Show the round-trip times between machines",
	  verb_machine_rtt, 0, 1, NULL, NULL, VERB_READS, 0, VERBS_MACHINES, "m2" },
	{ "machine label", "MACHINE [--region REGION] [--zone ZONE] [KEY=VALUE]...",
	  "Set a machine's labels, region and zone", verb_machine_label, 1, 1 + 64, NULL,
	  &options_machine_label, VERB_CHANGES, 0, VERBS_MACHINES, "m2 --zone b disk=ssd" },
	{ "machine rename", "MACHINE NAME", "Rename a machine", verb_machine_rename, 2, 2, NULL,
	  NULL, VERB_CHANGES, 0, VERBS_MACHINES, "m2 db-1" },
	{ "machine endpoint", "MACHINE ADDRESS", "Look for a machine at a new address",
	  verb_machine_endpoint, 2, 2, NULL, NULL, VERB_CHANGES, 0, VERBS_MACHINES,
	  "m2 192.0.2.12" },
	{ "machine drain", "MACHINE [--all] [--yes] [--no-move] [--rate R] [--why TEXT]",
	  "Move the slots off a machine, and with --all its volumes", verb_machine_drain, 1, 1,
	  machine_argument, &options_drain, VERB_CHANGES, 0, VERBS_MACHINES, "m2 --all" },
	{ "machine standby", "MACHINE [--why TEXT]", "Hold a drained machine in reserve",
	  verb_machine_standby, 1, 1, machine_argument, &options_machine_state, VERB_CHANGES, 0,
	  VERBS_MACHINES, "m2" },
	{ "machine activate", "MACHINE [--why TEXT]", "Let deploys use a machine",
	  verb_machine_activate, 1, 1, machine_argument, &options_machine_state, VERB_CHANGES, 0,
	  VERBS_MACHINES, "m2" },
	{ "machine rm",
	  "MACHINE [--force] [--with MACHINE] [--wiped] [--dismiss] [--yes] [--why TEXT]",
	  "Remove a machine from the cluster", verb_machine_rm, 1, 1, machine_argument,
	  &options_machine_rm, VERB_CHANGES, 0, VERBS_MACHINES, "m2" },
	{ "rebalance", "[NS] [--dry-run]", "Spread slots again after a machine returns or joins",
	  verb_rebalance, 0, 1, namespace_argument, &options_rebalance, VERB_WRITES, 0,
	  VERBS_MACHINES, "shop --dry-run" },
	{ "risk", "[MACHINE] [--zone ZONE] [--region REGION] [--all]",
	  "Show what the loss of machines would cost, and the recovery", verb_risk, 0, 1,
	  machine_argument, &options_risk, VERB_READS, 0, VERBS_MACHINES, "m2" },
	{ "failover", "MACHINE... [--dry-run] [--yes] [--no-backup] [--leave-paths] [--why TEXT]",
	  "Bring back the volumes and replicas of dead machines", verb_failover, 1, SIZE_MAX,
	  machine_argument, &options_failover, VERB_WRITES, VERB_DECRYPTS | VERB_SLOW,
	  VERBS_MACHINES, "m2" },
	{ "heal", "[--unreachable-for DURATION] [--dry-run] [--why TEXT]",
	  "Replace the replicas of unreachable machines", verb_heal, 0, 0, NULL, &options_heal,
	  VERB_WRITES, 0, VERBS_MACHINES, "--unreachable-for 5m" },
	{ "region ls", "", "List regions and their roles", verb_region_ls, 0, 0, NULL, NULL,
	  VERB_READS, 0, VERBS_MACHINES, "" },
	{ "region set", "NAME ROLE [--all] [--yes] [--no-move] [--rate R] [--why TEXT]",
	  "Set a region's role in placement, or drain it", verb_region_set, 2, 2, region_argument,
	  &options_drain, VERB_CHANGES, 0, VERBS_MACHINES, "us compute" },
	{ "region rm", "NAME", "Remove a region that has no machines", verb_region_rm, 1, 1,
	  region_argument, NULL, VERB_CHANGES, 0, VERBS_MACHINES, "us" },

	{ "init", "NAME [--engine ENGINE] [OPTION]... [ssh://HOST]...",
	  "Create a cluster on these hosts, or on this machine", verb_init, 1, SIZE_MAX, NULL,
	  &options_init, VERB_CHANGES, VERB_LOCAL, VERBS_SETUP, "prod ssh://root@a.example.com" },
	{ "machine add", "[--package FILE]... [OPTION]... USER@HOST...",
	  "Install Ployz on machines over ssh, and make them members", verb_machine_add, 1,
	  SIZE_MAX, NULL, &options_machine_add, VERB_CHANGES, 0, VERBS_SETUP,
	  "--package ployz.deb root@192.0.2.12" },
	{ "machine invite",
	  "[--lifetime DURATION] [--region REGION] [--zone ZONE] [--keep-store] [--no-operator] "
	  "[--endpoint ADDR]",
	  "Print a join token for a new machine", verb_machine_invite, 0, 0, NULL,
	  &options_machine_invite, VERB_CHANGES, 0, VERBS_SETUP, "--lifetime 1h" },
	{ "join", "[--engine ENGINE] [--gateway ADDR] [OPTION]... TOKEN",
	  "Make this machine a member of a cluster", verb_join, 1, 1, NULL, &options_join,
	  VERB_CHANGES, VERB_LOCAL, VERBS_SETUP, "\"$TOKEN\"" },
	{ "upgrade plan", "", "Show the order in which machines can be upgraded", verb_upgrade_plan,
	  0, 0, NULL, NULL, VERB_READS, 0, VERBS_SETUP, "" },
	{ "upgrade run", "[--package FILE]... [OPTION]... [MACHINE[=DESTINATION]]...",
	  "Upgrade the package over ssh, one machine at a time", verb_upgrade_run, 0, SIZE_MAX,
	  NULL, &options_upgrade_run, VERB_CHANGES, 0, VERBS_SETUP, "--package ployz.deb" },
	{ "uninit", "[--keep-containers] [--keep-state] [--dry-run] [--yes]",
	  "Remove the cluster from this machine", verb_uninit, 0, 0, NULL, &options_uninit,
	  VERB_CHANGES, VERB_LOCAL, VERBS_SETUP, "--dry-run" },

	{ "context add", "NAME ssh://USER@HOST... [OPTION]...", "Reach a cluster over ssh",
	  verb_context_add, 2, SIZE_MAX, NULL, &options_context_add, VERB_CHANGES, VERB_LOCAL,
	  VERBS_ACCESS, "prod ssh://root@m1.example.org ssh://root@m2.example.org" },
	{ "context ls", "", "List contexts", verb_context_ls, 0, 0, NULL, NULL, VERB_READS,
	  VERB_LOCAL, VERBS_ACCESS, "" },
	{ "context use", "NAME", "Choose the context of later commands", verb_context_use, 1, 1,
	  NULL, NULL, VERB_CHANGES, VERB_LOCAL, VERBS_ACCESS, "prod" },
	{ "context rm", "NAME [--yes]", "Remove a context and its keys", verb_context_rm, 1, 1,
	  NULL, &options_yes, VERB_CHANGES, VERB_LOCAL, VERBS_ACCESS, "prod" },
	{ "context serve", "[ARGUMENT]...", "Answer a workstation over ssh", verb_context_serve, 0,
	  0, NULL, NULL, VERB_CHANGES, VERB_LOCAL | VERB_HIDDEN, VERBS_ACCESS, NULL },
	{ "mcp", "[--allow-changes] [--directory DIR] [--timeout DURATION]",
	  "Serve tools to an agent over the Model Context Protocol", verb_mcp, 0, 0, NULL,
	  &options_mcp, VERB_CHANGES, VERB_LOG, VERBS_ACCESS,
	  "--allow-changes --directory ~/shop" },
	{ "operator add",
	  "NAME [--namespaces LIST] [--read-only] [--branch-from LIST] [--system] [--cluster] "
	  "[--key KEY] [--file FILE]",
	  "Add an operator, or change an operator's permissions", verb_operator_add, 1, 1,
	  operator_argument, &options_operator_add, VERB_CHANGES, 0, VERBS_ACCESS,
	  "ci --namespaces shop --file ci.conf" },
	{ "operator grant", "MACHINE...", "Give root on these machines your scopes and the secrets",
	  verb_operator_grant, 1, SIZE_MAX, machine_argument, NULL, VERB_CHANGES, 0, VERBS_ACCESS,
	  "m2 m3" },
	{ "operator ls", "", "List operators and their permissions", verb_operator_ls, 0, 0, NULL,
	  NULL, VERB_READS, 0, VERBS_ACCESS, "" },
	{ "operator rm", "NAME [--keep-backups]", "Remove an operator", verb_operator_rm, 1, 1,
	  operator_argument, &options_operator_rm, VERB_CHANGES, 0, VERBS_ACCESS, "ci" },
	{ "operator rotate", "[--dry-run] [--yes]",
	  "Replace the bus password that older contexts have", verb_operator_rotate, 0, 0, NULL,
	  &options_operator_rotate, VERB_CHANGES, 0, VERBS_ACCESS, "--dry-run" },
	{ "operator prune", "", "Remove the operators of removed machines", verb_operator_prune, 0,
	  0, NULL, NULL, VERB_CHANGES, 0, VERBS_ACCESS, "" },
	{ "token ls", "", "List the join tokens that can still be used", verb_token_ls, 0, 0, NULL,
	  NULL, VERB_READS, 0, VERBS_ACCESS, "" },
	{ "token rm", "TOKEN-ID", "Revoke a join token", verb_token_rm, 1, 1, NULL, NULL,
	  VERB_CHANGES, 0, VERBS_ACCESS, "k3v9x2m7q4" },

	{ "quorum show", "", "Show the stores, their replicas, and the candidates",
	  verb_quorum_show, 0, 0, NULL, NULL, VERB_READS, 0, VERBS_STORE, "" },
	{ "quorum plan", "N [--with MACHINE]... [--force]",
	  "Show what `quorum set` would do; exit with 1 if there are changes", verb_quorum_plan, 1,
	  1, NULL, &options_quorum_seat, VERB_READS, 0, VERBS_STORE, "3" },
	{ "quorum set", "N [--with MACHINE]... [--force]", "Run the store on 1, 3 or 5 machines",
	  verb_quorum_set, 1, 1, NULL, &options_quorum_seat, VERB_CHANGES, 0, VERBS_STORE,
	  "3 --with m2 --with m3" },
	{ "quorum replace", "MACHINE [--with MACHINE]... [--force]",
	  "Move a machine's store to another machine", verb_quorum_replace, 1, 1, machine_argument,
	  &options_quorum_seat, VERB_CHANGES, 0, VERBS_STORE, "m2 --with m4" },
	{ "quorum step-down", "MACHINE", "Transfer a store's leadership to the other stores",
	  verb_quorum_step_down, 1, 1, machine_argument, NULL, VERB_CHANGES, 0, VERBS_STORE, "m2" },
	{ "store usage", "", "Show the size of each stream and namespace", verb_store_usage, 0, 0,
	  NULL, NULL, VERB_READS, 0, VERBS_STORE, "" },
	{ "store compact", "[--keep N] [--yes]", "Drop old entries and revisions",
	  verb_store_compact, 0, 0, NULL, &options_store_compact, VERB_CHANGES, 0, VERBS_STORE,
	  "--keep 20" },
	{ "store accept", "[--force] [--yes] [--why TEXT]", "Accept a store that has lost entries",
	  verb_store_accept, 0, 0, NULL, &options_store_accept, VERB_CHANGES, 0, VERBS_STORE,
	  "--why 'the disk was restored'" },
	{ "store repair", "MACHINE", "Rebuild a damaged store from the other stores",
	  verb_store_repair, 1, 1, machine_argument, NULL, VERB_CHANGES, 0, VERBS_STORE, "m3" },
	{ "store dismiss", "", "List the entries that a recovery has lost, and end their report",
	  verb_store_dismiss, 0, 0, NULL, NULL, VERB_CHANGES, 0, VERBS_STORE, "" },
	{ "backup", "FILE --to KEY",
	  "Save the store, without volumes; `offsite backup` saves those too", verb_backup, 1, 1,
	  NULL, &options_backup, VERB_CHANGES, VERB_DECRYPTS, VERBS_STORE,
	  "cluster.backup --to \"$PUBLIC_KEY\"" },
	{ "backup key", "FILE", "Create a private key for backups, and print its public key",
	  verb_backup_key, 1, 1, NULL, NULL, VERB_CHANGES, VERB_LOCAL, VERBS_STORE, "backup.key" },
	{ "backup show", "FILE --key FILE", "Verify a backup, and show what it contains",
	  verb_backup_show, 1, 1, NULL, &options_backup_show, VERB_READS, VERB_LOCAL, VERBS_STORE,
	  "cluster.backup --key backup.key" },
	{ "restore", "FILE --key FILE [--yes]",
	  "Restore the store, without volumes; `offsite restore` has those too", verb_restore, 1, 1,
	  NULL, &options_restore, VERB_CHANGES, 0, VERBS_STORE, "cluster.backup --key backup.key" },
	{ "recover", "[--from MACHINE] [--yes]",
	  "Create a new store from the mirrors when the quorum is lost", verb_recover, 0, 0, NULL,
	  &options_recover, VERB_CHANGES, 0, VERBS_STORE, "--from m2" },

	{ "protect", "[--dry-run] [--off] [--yes] [OPTION]...",
	  "Heal replicas and keep standbys in the whole cluster", verb_protect, 0, 0, NULL,
	  &options_protect, VERB_WRITES, VERB_DECRYPTS | VERB_SLOW, VERBS_UNATTENDED, "--dry-run" },
	{ "schedule add", "NAME (--cron EXPR | --every DURATION) [OPTION]... -- VERB [ARGUMENT]...",
	  "Run a command at given times", verb_schedule_add, 2, SIZE_MAX, schedule_argument,
	  &options_schedule_add, VERB_WRITES, 0, VERBS_UNATTENDED,
	  "standby --every 15m -- volume standby shop" },
	{ "schedule ls", "", "List the schedules and jobs", verb_schedule_ls, 0, 0, NULL, NULL,
	  VERB_READS, 0, VERBS_UNATTENDED, "" },
	{ "schedule show", "SCHEDULE [--run NUMBER]", "Show the last runs, and the output of one",
	  verb_schedule_show, 1, 1, schedule_argument, &options_schedule_show, VERB_READS, 0,
	  VERBS_UNATTENDED, "standby" },
	{ "schedule run", "SCHEDULE", "Run a schedule or job now, and wait for the result",
	  verb_schedule_run, 1, 1, schedule_argument, NULL, VERB_WRITES, 0, VERBS_UNATTENDED,
	  "shop/report" },
	{ "schedule pause", "SCHEDULE", "Start no further runs", verb_schedule_pause, 1, 1,
	  schedule_argument, NULL, VERB_WRITES, 0, VERBS_UNATTENDED, "standby" },
	{ "schedule resume", "SCHEDULE...", "Start runs again", verb_schedule_resume, 1, SIZE_MAX,
	  schedule_argument, NULL, VERB_WRITES, 0, VERBS_UNATTENDED, "standby" },
	{ "schedule rm", "SCHEDULE", "Remove a schedule, and stop its run", verb_schedule_rm, 1, 1,
	  schedule_argument, NULL, VERB_WRITES, 0, VERBS_UNATTENDED, "standby" },
	{ "offsite set", "REPOSITORY [OPTION]...", "Back up the whole cluster there every night",
	  verb_offsite_set, 1, 1, NULL, &options_offsite_set, VERB_WRITES, VERB_DECRYPTS,
	  VERBS_UNATTENDED, "s3:s3.example/backups --env-file s3.env" },
	{ "offsite backup", "[NS]", "Make an off-site backup now", verb_offsite_backup, 0, 1,
	  namespace_argument, &options_offsite_backup, VERB_WRITES, VERB_DECRYPTS | VERB_SLOW,
	  VERBS_UNATTENDED, "" },
	{ "offsite ls", "[--from FILE]", "List the off-site backups", verb_offsite_ls, 0, 0, NULL,
	  &options_offsite_ls, VERB_READS, VERB_DECRYPTS, VERBS_UNATTENDED, "" },
	{ "offsite choose", "[ID] [--yes]", "Choose which of two writers' backups to continue",
	  verb_offsite_choose, 0, 1, NULL, &options_offsite_choose, VERB_WRITES, VERB_DECRYPTS,
	  VERBS_UNATTENDED, "" },
	{ "offsite verify", "[NS] [--from FILE] [--at TIME]", "Read an off-site backup back",
	  verb_offsite_verify, 0, 1, namespace_argument, &options_offsite_verify, VERB_READS,
	  VERB_DECRYPTS | VERB_SLOW, VERBS_UNATTENDED, "" },
	{ "offsite restore", "[NS[/VOLUME]] [--from FILE] [OPTION]...",
	  "Bring back the cluster, a namespace or a volume", verb_offsite_restore, 0, 1,
	  restore_argument, &options_offsite_restore, VERB_WRITES, VERB_DECRYPTS | VERB_SLOW,
	  VERBS_UNATTENDED, "--from prod.recovery" },
	{ "offsite task", "", "Run restic on this machine, for timerd", verb_offsite_task, 0, 0,
	  NULL, NULL, VERB_CHANGES, VERB_HIDDEN, VERBS_UNATTENDED, NULL },
	{ "alert add", "NAME [--webhook URL] [--format FORMAT] [--heartbeat URL]",
	  "Send the cluster's problems to a webhook", verb_alert_add, 1, 1, alert_argument,
	  &options_alert_add, VERB_WRITES, 0, VERBS_UNATTENDED,
	  "phone --webhook https://ntfy.sh/TOPIC --format ntfy" },
	{ "alert ls", "", "List the alerts, and whether they are delivered", verb_alert_ls, 0, 0,
	  NULL, NULL, VERB_READS, 0, VERBS_UNATTENDED, "" },
	{ "alert test", "ALERT", "Send a test message", verb_alert_test, 1, 1, alert_argument, NULL,
	  VERB_READS, 0, VERBS_UNATTENDED, "phone" },
	{ "alert rm", "ALERT", "Remove an alert and its URLs", verb_alert_rm, 1, 1, alert_argument,
	  NULL, VERB_WRITES, 0, VERBS_UNATTENDED, "phone" },
	{ "alert check", "", "Check the cluster for timerd, and send the alerts", verb_alert_check,
	  0, 0, NULL, NULL, VERB_READS, VERB_HIDDEN, VERBS_UNATTENDED, NULL },

	{ "dev", "[OPTION]...", "Run the whole cluster on this machine, in the foreground",
	  verb_dev, 0, 0, NULL, &options_dev, VERB_CHANGES, VERB_RAW, VERBS_DEV, "--machines 3" },
	{ "dev boot", "NAME DIR PROGRAM [ARGUMENT]...", "Run a program as a lab machine",
	  verb_dev_boot, 3, SIZE_MAX, NULL, NULL, VERB_CHANGES, VERB_HIDDEN | VERB_RAW, VERBS_DEV,
	  NULL },
	{ "dev mesh", "new|old DIR...", "Wait until the machines of a lab can reach each other",
	  verb_dev_mesh, 2, SIZE_MAX, NULL, NULL, VERB_READS, VERB_HIDDEN, VERBS_DEV, NULL },
	{ "dev cut", "MACHINE [MACHINE]",
	  "Cut all links of a machine, or the link between two machines", verb_dev_fault, 1, 2,
	  NULL, NULL, VERB_CHANGES, VERB_LOCAL, VERBS_DEV, "m1 m2" },
	{ "dev loss", "MACHINE [MACHINE] PERCENT", "Drop a percentage of packets", verb_dev_fault,
	  2, 3, NULL, NULL, VERB_CHANGES, VERB_LOCAL, VERBS_DEV, "m2 10" },
	{ "dev delay", "MACHINE [MACHINE] DURATION", "Delay packets each way", verb_dev_fault, 2, 3,
	  NULL, NULL, VERB_CHANGES, VERB_LOCAL, VERBS_DEV, "m1 m2 80ms" },
	{ "dev pause", "MACHINE", "Freeze and disconnect a machine", verb_dev_fault, 1, 1, NULL,
	  NULL, VERB_CHANGES, VERB_LOCAL, VERBS_DEV, "m2" },
	{ "dev resume", "MACHINE", "Resume a paused machine", verb_dev_fault, 1, 1, NULL, NULL,
	  VERB_CHANGES, VERB_LOCAL, VERBS_DEV, "m2" },
	{ "dev heal", "[MACHINE [MACHINE]]", "Undo cuts, packet loss, delays and pauses",
	  verb_dev_fault, 0, 2, NULL, NULL, VERB_CHANGES, VERB_LOCAL, VERBS_DEV, "" },
	{ "dev kill", "MACHINE", "Simulate a power failure, or start a machine that is off",
	  verb_dev_fault, 1, 1, NULL, NULL, VERB_CHANGES, VERB_LOCAL, VERBS_DEV, "m2" },
	{ "dev start", "MACHINE", "Start a machine that is off", verb_dev_fault, 1, 1, NULL, NULL,
	  VERB_CHANGES, VERB_LOCAL, VERBS_DEV, "m2" },

	{ "complete", "-- [WORD]... PREFIX", "List the completions of a command line",
	  verb_complete, 1, SIZE_MAX, NULL, NULL, VERB_READS, VERB_HIDDEN | VERB_RAW, VERBS_PROGRAM,
	  NULL },
	{ "schema", "[--json-schema] [NAME | --all]",
	  "Show the subjects, the fields of a wire object, or a JSON Schema", verb_schema, 0, 2,
	  NULL, &options_schema, VERB_READS, VERB_HIDDEN | VERB_LOCAL, VERBS_PROGRAM,
	  "--json-schema manifest" },
	{ "version", "", "Print the version", verb_version, 0, 0, NULL, NULL, VERB_READS,
	  VERB_LOCAL, VERBS_PROGRAM, "" },
	{ "help", "[VERB]", "Print this help, or explain a verb, a key or a kind of problem",
	  verb_help, 0, 2, NULL, &options_help, VERB_READS, VERB_LOCAL, VERBS_PROGRAM,
	  "volume snapshot" },
};
const size_t n_verbs = ARRAY_SIZE(verbs);

int verb_version(struct ployzctl *ctl, _unused_ const struct command *command)
{
	verbs_version(ctl);
	return EXIT_DONE;
}

const struct verb *verbs_nearest(const char *family, const char *word)
{
	const char *seconds[ARRAY_SIZE(verbs) + 1] = { NULL }, *nearest;
	size_t n = 0, skipped = strlen(family) + 1;

	for (size_t i = 0; i < n_verbs; i++)
		if (is_of_family(&verbs[i], family))
			seconds[n++] = verbs[i].name + skipped;
	nearest = str_nearest(word, seconds);
	return nearest ? verb_find(nearest - skipped) : NULL;
}

/* Handles a command line that has no verb. */
static int run_options(struct ployzctl *ctl, char *const *options)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(strv_freep) char **line = NULL, **words = NULL;

	strv_push(&line, xstrdup("ployzctl"));
	for (; *options; options++)
		strv_push(&line, xstrdup(*options));
	if (arguments_parse(&ctl->options, NULL, NULL, NULL, (int)strv_count(line), line, &words,
			    &failure) < 0) {
		if (!failure.hint)
			failure.hint = xstrdup(
				"put a verb's own options after the verb; see `ployzctl help`");
		return session_report(&failure);
	}
	if (ctl->options.version)
		verbs_version(ctl);
	else if (ctl->options.help && fit_is_screen(stdout))
		verbs_help_brief(stdout);
	else if (ctl->options.help)
		verbs_help(stdout);
	else
		suggest_daily(stderr);
	return ctl->options.version || ctl->options.help ? EXIT_DONE : EXIT_USAGE;
}

/* Recognises forms such as `ns --help` and `ns help`. */
static bool wants_family_help(char *const *line)
{
	if (strv_contains(line, "--help") || strv_contains(line, "-h"))
		return line[1][0] == '-';
	return streq(line[1], "help");
}

/* A command that follows a log has no end to wait for. The output of a scheduled run is stored. */
static void enable_status(const struct ployzctl *ctl, const struct command *command)
{
	_cleanup_free_ char *activity = xasprintf("`%s` to finish", ctl->verb->name);

	if (ctl->options.json || ctl->schedule || ctl->verb->flags & (VERB_HIDDEN | VERB_RAW) ||
	    arguments_value(command, "follow") || streq(getenv("PLOYZ_STATUS_LINE"), "no"))
		return;
	/* A script takes stderr for that of the container's command. */
	if (ctl->verb->flags & VERB_COMMAND && !fit_is_screen(stderr))
		return;
	if (ctl->verb->effect != VERB_READS || ctl->verb->flags & VERB_SLOW ||
	    !terminal_status_disturbs())
		terminal_status_enable(activity);
	if (ctl->options.brief)
		terminal_status_repeat_rarely();
	if (ctl->verb->flags & VERB_SLOW)
		terminal_status_set("%s", activity);
}

static int run_verb(struct ployzctl *ctl, int argc, char **argv)
{
	const struct verb *verb = ctl->verb;
	struct verb running = *verb;
	_cleanup_(arguments_clear) struct command command = { .argc = argc, .argv = argv };
	int code = ctl->schedule ? schedulable_admit(ctl) : 0;

	if (!code && !(verb->flags & VERB_RAW))
		code = arguments_take(ctl, &command) ?: shorthand_expand(ctl, verb, &command);
	if (ctl->schedule && !ctl->options.wait)
		ctl->options.wait = SCHEDULE_LATE_S * 1000000ull;
	if (code < 0)
		return EXIT_DONE;
	if (code)
		return verb->flags & VERB_COMMAND ? EXIT_OWN_FAILURE : code;
	if (arguments_value(&command, "rehearse"))
		running.effect = VERB_WRITES;
	ctl->verb = &running;
	enable_status(ctl, &command);
	code = verb->run(ctl, &command);
	screen_finish(ctl);
	ctl->verb = verb;
	if (running.effect == VERB_READS && bus_asked_change(ctl->bus))
		return session_refuse(
			FAILURE_BUG, "run `ployzctl events` to see it",
			"cannot run `%s`: it has requested a change, but may only read",
			verb->name);
	return code;
}

int verbs_run(struct ployzctl *ctl, int argc, char **argv)
{
	const struct verb *verb;
	int used;

	arguments_verb_first(argc, argv);
	verb = verb_match(argc, argv, &used);
	ctl->verb = verb;
	if (verb)
		return run_verb(ctl, argc - used + 1, argv + used - 1);
	if (!argc || argv[0][0] == '-')
		return run_options(ctl, argv);
	if (wants_family_help(argv) && family_help(argv[0], "Usage:"))
		return EXIT_DONE;
	return suggest_verb(argc, argv);
}

static const struct config_row help_rows[] = {
	{ "all", CONFIG_BOOL, 0, NULL, NULL,
	  "list every verb, the global options and the exit codes, as a pipe does\n"
	  "For a verb, it adds the details and limits of the options.",
	  0, 0 },
	CONFIG_END,
};
const struct verb_options options_help = { help_rows, sizeof(bool), NULL };

int verb_help(struct ployzctl *ctl, const struct command *command)
{
	_cleanup_(strv_freep) char **line = strv_copy(command->words);
	_cleanup_free_ char *name = strv_join(command->words, " ");
	_cleanup_free_ char *family = synonyms_family(name);
	const struct verb *verb = verb_find(name);
	const bool all = arguments_value(command, "all");

	if (all && !command->words[0]) {
		verbs_help(stdout);
		return EXIT_DONE;
	}
	if (all && verb) {
		verbs_usage(verb, true);
		return EXIT_DONE;
	}
	if (!verb && !has_family(family) && reference_explain(name))
		return EXIT_DONE;
	strv_push(&line, xstrdup("--help"));
	return verbs_run(ctl, (int)strv_count(line), line);
}
