/* Maps the words of Compose, Docker, kubectl and the guides to those of ployzctl (pure). */
#include "ployzctl/core/syntax/syntax.h"

struct synonym {
	const char *words; /* separated by commas; NULL ends the table */
	const char *meaning;
};

static const struct synonym actions[] = {
	{ "remove,delete", "rm" },
	{ "list", "ls" },
	{ NULL, NULL },
};

static const struct synonym families[] = {
	{ "ns,namespace,project,stack", "ns" },
	{ "node,server,host", "machine" },
	{ "ingress,ingresses", "route" },
	{ "certificate", "cert" },
	{ "pv,pvc", "volume" },
	{ "job,cronjob,cron", "schedule" },
	{ "registries", "registry" },
	{ "user", "operator" },
	{ NULL, NULL },
};

/* These words only print their step, because the counterpart does not do exactly the same. */
static const struct synonym counterparts[] = {
	{ "up,create,apply,replace,update",
	  "run `ployzctl deploy` in the project's directory, or `ployzctl deploy -f FILE`" },
	{ "down", "to remove a namespace and keep its volumes, run `ployzctl ns rm NS`" },
	{ "rm,remove,delete,destroy",
	  "to remove a service, delete it from its file and run `ployzctl deploy`; to remove a "
	  "whole namespace, run `ployzctl ns rm NS`" },
	{ "stop,kill", "to stop a service, run `ployzctl scale NS/SERVICE=0`" },
	{ "start", "to start a stopped service, run `ployzctl scale NS/SERVICE=1`" },
	{ "pause,maintenance", "to show a maintenance page, run `ployzctl route pause NS`; to stop "
			       "a service, run `ployzctl scale NS/SERVICE=0`" },
	{ "unpause,resume", "to end a maintenance page, run `ployzctl route resume NS`" },
	{ "build,watch", "run `ployzctl deploy` after a change; it builds the images" },
	{ "pull", "run `ployzctl deploy --pull`, which also replaces what has a new image" },
	{ "wait,rollout status", "a deploy waits until its services are ready; to follow one, run "
				 "`ployzctl deploy attach ID`" },
	{ "push,publish,load,commit",
	  "to send an image to the machines, run `ployzctl image push IMAGE`" },
	{ "rmi,image rm,prune", "to delete unused images, run `ployzctl image prune`" },
	{ "config,kustomize,bridge", "to print the project as a manifest, run `ployzctl convert`; "
				     "to list the clusters, run `ployzctl context ls`" },
	{ "config use-context", "run `ployzctl context use NAME`" },
	{ "stats", "run `ployzctl top`" },
	{ "attach,log,tail", "to follow the output, run `ployzctl logs -f NS/SERVICE`" },
	{ "debug,shell,ssh",
	  "for a shell in a container, run `ployzctl exec -i -t NS/SERVICE -- sh`" },
	{ "export", "run `ployzctl volume export NS/VOLUME`, or `ployzctl cp NS/SERVICE:PATH .`" },
	{ "port,inspect", "run `ployzctl ns show NS`" },
	{ "proxy", "run `ployzctl port-forward NS/SERVICE PORT`" },
	{ "expose", "give the service a route in its file, and run `ployzctl deploy`" },
	{ "login", "run `ployzctl registry login NS/HOST`" },
	{ "logout,registry rm", "run `ployzctl registry logout NS/HOST`" },
	{ "get,ls,list,pod,pods,service,services,container,containers",
	  "run `ployzctl ps` for the instances, or `ployzctl ns ls` for the namespaces" },
	{ "edit,patch,set,annotate", "change the file and run `ployzctl deploy`; `ployzctl ns "
				     "manifest NS` prints the committed one" },
	{ "rollout,history,releases", "run `ployzctl ns history NS`" },
	{ "rollout undo,undo,revert", "run `ployzctl rollback NS`" },
	{ "rollout restart", "run `ployzctl restart NS/SERVICE`" },
	{ "autoscale", "replicas do not follow the load; run `ployzctl scale NS/SERVICE=N`" },
	{ "drain", "run `ployzctl machine drain MACHINE`" },
	{ "cordon,taint", "run `ployzctl machine drain MACHINE --no-move`" },
	{ "uncordon", "run `ployzctl machine activate MACHINE`" },
	{ "label", "run `ployzctl machine label MACHINE KEY=VALUE`" },
	{ "cluster-info,info", "run `ployzctl status`" },
	{ "auth,whoami", "run `ployzctl operator ls`" },
	{ "explain,api-resources,api-versions",
	  "for the keys of a service, run `ployzctl schema service`" },
	{ "completion", "see COMPLETION in ployzctl(1)" },
	{ "plugin,alpha,options",
	  "run `ployzctl help` for all verbs and options; there are no extensions" },
	{ "preview,clone", "run `ployzctl branch SOURCE NEW`" },
	{ NULL, NULL },
};

static const char *find(const struct synonym *row, const char *typed)
{
	for (; row->words; row++) {
		_cleanup_(strv_freep) char **words = strv_split(row->words, ",");

		if (strv_contains(words, typed))
			break;
	}
	return row->meaning;
}

const char *synonyms_action(const char *word)
{
	return find(actions, word) ?: word;
}

char *synonyms_family(const char *word)
{
	const size_t length = strlen(word);
	_cleanup_free_ char *singular =
		xstrndup(word, length - (length && word[length - 1] == 's'));
	const char *family = find(families, word) ?: find(families, singular);

	return family ? xstrdup(family) : steal(singular);
}

const char *synonyms_counterpart(const char *words)
{
	return find(counterparts, words);
}
