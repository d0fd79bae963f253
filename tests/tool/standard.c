/* standard: a NATS client that uses only the packaged nats.c, and none of the project's code.
 *
 *   standard URL INBOX-PREFIX DOMAIN COMMAND NAME
 *
 * The commands are in the table below. */
#include <nats/nats.h>
#include <stdio.h>
#include <string.h>

#define WAIT_MS 5000
#define ORDERED_INACTIVE_NS 300000000000ll /* as the ordered consumers of nats.js request it */

static natsConnection *connection;
static jsCtx *js;

static natsStatus request(const char *subject)
{
	natsMsg *reply = NULL;
	natsStatus s = natsConnection_RequestString(&reply, connection, subject, "{}", WAIT_MS);

	if (s == NATS_OK)
		puts(natsMsg_GetData(reply));
	natsMsg_Destroy(reply);
	return s;
}

static natsStatus streams(const char *prefix)
{
	jsStreamInfoList *list = NULL;
	natsStatus s = js_Streams(&list, js, NULL, NULL);

	for (int i = 0; s == NATS_OK && i < list->Count; i++)
		if (strncmp(list->List[i]->Config->Name, prefix, strlen(prefix)) == 0)
			puts(list->List[i]->Config->Name);
	jsStreamInfoList_Destroy(list);
	return s;
}

/* Prints the first entry. */
static natsStatus ordered(const char *stream)
{
	jsSubOptions options;
	natsSubscription *subscription = NULL;
	natsMsg *entry = NULL;
	natsStatus s;

	jsSubOptions_Init(&options);
	options.Stream = stream;
	options.Ordered = true;
	s = js_SubscribeSync(&subscription, js, "_R_.>", NULL, &options, NULL);
	if (s == NATS_OK)
		s = natsSubscription_NextMsg(&entry, subscription, WAIT_MS);
	if (s == NATS_OK) {
		printf("%s %s\n", natsMsg_GetSubject(entry), natsMsg_GetData(entry));
		s = natsSubscription_Unsubscribe(subscription);
	}
	natsMsg_Destroy(entry);
	natsSubscription_Destroy(subscription);
	return s;
}

/* Prints the number of values. */
static natsStatus bucket(const char *name)
{
	kvStore *store = NULL;
	kvStatus *status = NULL;
	natsStatus s = js_KeyValue(&store, js, name);

	if (s == NATS_OK)
		s = kvStore_Status(&status, store);
	if (s == NATS_OK)
		printf("%llu\n", (unsigned long long)kvStatus_Values(status));
	kvStatus_Destroy(status);
	kvStore_Destroy(store);
	return s;
}

/* Prints the first entry, which a pull consumer fetches. */
static natsStatus pull(const char *stream)
{
	jsConsumerConfig config;
	jsSubOptions options;
	natsSubscription *subscription = NULL;
	natsMsgList entries = { 0 };
	natsStatus s;

	jsConsumerConfig_Init(&config);
	jsSubOptions_Init(&options);
	options.Stream = stream;
	options.Consumer = config.Name = "pull";
	config.InactiveThreshold = ORDERED_INACTIVE_NS;
	s = js_AddConsumer(NULL, js, stream, &config, NULL, NULL);
	if (s == NATS_OK)
		s = js_PullSubscribe(&subscription, js, NULL, config.Name, NULL, &options, NULL);
	if (s == NATS_OK)
		s = natsSubscription_Fetch(&entries, subscription, 1, WAIT_MS, NULL);
	if (s == NATS_OK)
		puts(natsMsg_GetData(entries.Msgs[0]));
	natsMsgList_Destroy(&entries);
	natsSubscription_Destroy(subscription);
	return s;
}

static natsStatus lease(const char *key)
{
	kvStore *store = NULL;
	kvEntry *entry = NULL;
	natsStatus s = js_KeyValue(&store, js, "PLOYZ_LEASES");

	if (s == NATS_OK)
		s = kvStore_Get(&entry, store, key);
	if (s == NATS_OK)
		puts(kvEntry_ValueString(entry));
	kvEntry_Destroy(entry);
	kvStore_Destroy(store);
	return s;
}

static const struct {
	const char *name;
	natsStatus (*fn)(const char *name);
} commands[] = {
	{ "request", request }, { "streams", streams }, { "ordered", ordered },
	{ "bucket", bucket },	{ "pull", pull },	{ "lease", lease },
};

static natsStatus open_connection(const char *url, const char *inbox, const char *domain)
{
	natsOptions *options = NULL;
	jsOptions js_options;
	natsStatus s = natsOptions_Create(&options);

	jsOptions_Init(&js_options);
	js_options.Domain = domain;
	if (s == NATS_OK)
		s = natsOptions_SetURL(options, url);
	if (s == NATS_OK)
		s = natsOptions_SetCustomInboxPrefix(options, inbox);
	if (s == NATS_OK)
		s = natsConnection_Connect(&connection, options);
	natsOptions_Destroy(options);
	return s == NATS_OK ? natsConnection_JetStream(&js, connection, &js_options) : s;
}

int main(int argc, char **argv)
{
	natsStatus s = NATS_INVALID_ARG;

	for (size_t i = 0; argc == 6 && i < sizeof(commands) / sizeof(*commands); i++) {
		if (strcmp(argv[4], commands[i].name) != 0)
			continue;
		s = open_connection(argv[1], argv[2], argv[3]);
		if (s == NATS_OK)
			s = commands[i].fn(argv[5]);
	}
	if (s != NATS_OK)
		fprintf(stderr, "standard: %s\n", natsStatus_GetText(s));
	jsCtx_Destroy(js);
	natsConnection_Destroy(connection);
	nats_CloseAndWait(WAIT_MS);
	return s != NATS_OK;
}
