/* Creation: prepares the files and the request body for the container of an instance or a
 * pre_deploy command. */
#include "agentd/instance/instance.h"

#include "agentd/agentd.h"
#include "lib/model/rules/hostname.h"

json_t *creation_body(const struct agentd *agentd, const struct creation *what,
		      struct failure *failure)
{
	const struct agent_start *start = what->start;
	const struct agent_run *run = what->run;
	const struct service *service = start ? start->service : run->service;
	const struct sealed_list sealed =
		start ? (struct sealed_list){ start->command.ns, start->secrets, start->n_secrets }
		      : (struct sealed_list){ run->command.ns, run->secrets, run->n_secrets };
	_cleanup_free_ char *files = files_directory(agentd, what->name);
	_cleanup_free_ char *secrets = secrets_directory(agentd, what->name), *resolver = NULL;
	_cleanup_free_ char *machine_resolver = files_read_resolver();
	_cleanup_(secrets_forget) struct pairs opened = { NULL, 0 };
	struct container_context context;
	struct copy_memory copy;
	json_t *body = NULL;
	int r;

	if (service->network == NETWORK_INTERNAL && !agentd->filter) {
		failure_set(
			failure, FAILURE_REFUSED, NULL,
			"`network: internal` needs the packet filter, which agentd's `isolation` "
			"turns off on this machine");
		return NULL;
	}
	container_context_fill(agentd, &context);
	if (start ? start->copy : run->copy) {
		copy = copy_group_limit(agentd->engine, CGROUP_ROOT);
		context.copy = &copy;
	}
	context.image = what->image;
	context.files = files;
	context.address = what->address;
	context.secrets = secrets;
	context.opened = &opened;
	context.machine_resolver = machine_resolver;
	r = files_write(agentd, what->name, service, failure);
	if (r >= 0 && service_has_address(service))
		r = files_write_resolver(&context, sealed.ns, &resolver, failure);
	context.resolver = resolver;
	context.hostname = start && hostname_is_valid(start->hostname) ? start->hostname : NULL;
	if (r >= 0)
		r = files_write_hosts(service, &context, failure);
	if (r >= 0)
		r = secrets_open(agentd, what->name, service, &sealed, &opened, failure);
	if (r >= 0 && start)
		container_config(start, &context, &body, failure);
	else if (r >= 0)
		container_run_config(run, &context, &body, failure);
	return body;
}
