# Makes lib/model/manifest/manifest.c that of a later version, for the programs in build/next: a service has the key `test_key`,
# which is new. The key takes the place of `stop_signal`, so the struct stays the same.
s/FIELD(struct service, stop_signal, CODEC_STRING)/FIELD_KEY(struct service, stop_signal, "test_key", CODEC_STRING, .flags = CODEC_NEW)/
