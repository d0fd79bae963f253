/* certd: options, startup and shutdown. */
#include "certd/certd.h"

#define SUMMARY "obtains and renews the certificates of the committed routes"
#define PROBE_ARGUMENTS 6 /* with the program and the word `probe` */

static const struct config_row rows[] = {
	DAEMON_ROWS(struct certd_config, daemon, "certd"),
	{ "prepare", CONFIG_BOOL, offsetof(struct certd_config, prepare), NULL, NULL,
	  "supply the saved certificates and exit\n"
	  "This needs neither the bus nor the store.",
	  0, 0 },
	{ "certificates", CONFIG_STRING, offsetof(struct certd_config, certificates),
	  SUPPLY_DIRECTORY, "DIR", "directory on a tmpfs in which routed finds the certificates", 0,
	  0 },
	{ "lego", CONFIG_STRING, offsetof(struct certd_config, lego), "lego", "PROGRAM",
	  "the ACME client\n"
	  "certd runs the first one in PATH that has version 4.",
	  0, 0 },
	{ "challenge-port", CONFIG_INT, offsetof(struct certd_config, challenge_port), "80", "PORT",
	  "port on which the CA requests a host's challenge", 1, 65535 },
	{ "eab-in-argument", CONFIG_BOOL, offsetof(struct certd_config, eab_in_argument), NULL,
	  NULL,
	  "let an old lego get the key of an external account binding as an argument\n"
	  "Local users can see the key while lego runs. Without this option, certd refuses a "
	  "binding with such a lego, for example Debian's 4.9.",
	  0, 0 },
	{ "local-ca", CONFIG_BOOL, offsetof(struct certd_config, local_ca), NULL, NULL,
	  "while the cluster has no ACME account, treat `tls: auto` as `tls: local`\n"
	  "`ployzctl dev` sets this.",
	  0, 0 },
	CONFIG_END,
};

static void config_freep(struct certd_config *config)
{
	config_clear(rows, config);
}

/* Returns this machine's private key, or NULL after logging why it has none. */
static char *read_key(const struct certd_config *config)
{
	static const struct config_row key_rows[] = {
		{ "key", CONFIG_STRING, 0, NULL, NULL, NULL, 0, 0 },
		CONFIG_END,
	};
	_cleanup_free_ char *path = xasprintf("%s/certd.conf", config->daemon.credentials);
	char *key = NULL;

	if (config_read(key_rows, (void *)&key, path, true, NULL) < 0 || !key)
		log_error(
			"cannot read the key of certd from %s: it has none; run `meshd --prepare`",
			path);
	return key;
}

static void certd_clear(struct certd *certd)
{
	work_free(certd->work);
	while (!LIST_EMPTY(&certd->tasks))
		task_free(LIST_FIRST(&certd->tasks));
	bus_request_cancel(certd->lending);
	projection_free(certd->projection);
	timer_free(certd->lend_timer);
	timer_free(certd->supply_timer);
	deferred_free(certd->advance);
	failure_clear(&certd->locked);
	supply_clear(&certd->supplier);
	vault_clear(&certd->vault);
	map_clear(&certd->hosts, free);
	view_clear(&certd->view);
	secret_text_free(certd->private_key);
}

/* The saved certificates are supplied before the bus is there. */
static int prepare(struct certd *certd)
{
	certd->private_key = read_key(certd->config);
	if (!certd->private_key)
		return -ENOKEY;
	certd->supplier =
		(struct supplier){ .config = certd->config, .private_key = certd->private_key };
	supply_load(&certd->supplier);
	if (supply_write(&certd->supplier) < 0 && certd->config->prepare)
		log_failure(&certd->supplier.error);
	return 0;
}

static int run(int argc, char **argv)
{
	_cleanup_(config_freep) struct certd_config config = { 0 };
	_cleanup_(daemon_freep) struct daemon *daemon = NULL;
	_cleanup_(certd_clear) struct certd certd = { .config = &config };
	int r = daemon_new("certd", SUMMARY, rows, NULL, &config, argc, argv, &daemon);

	if (r <= 0)
		return r;
	r = prepare(&certd);
	if (r < 0 || config.prepare)
		return r;
	r = daemon_open_bus(daemon);
	if (r <= 0)
		return r;
	certd.daemon = daemon;
	certd.loop = daemon->loop;
	certd.machine = config.daemon.machine;
	certd.advance = deferred_new(certd.loop, tasks_advance, &certd);
	follow_start(&certd);
	certd.work = work_new(&certd);
	r = certd_serve(&certd);
	return r < 0 ? r : daemon_loop(daemon);
}

int main(int argc, char **argv)
{
	if (argc == PROBE_ARGUMENTS && streq(argv[1], "probe"))
		return probe_main(argv + 2);
	return run(argc, argv) < 0 ? EXIT_FAILURE : EXIT_SUCCESS;
}
