# The proxy resolves the name of its dependency only when it starts. The change is to the dependency.
services:
  app:
    image: box:1
    restart: always
    environment: {SAY: v1}
  proxy:
    image: box:1
    restart: always
    command:
      - sh
      - -c
      - |
        until address=$$(/usr/bin/perl -e 'print join ".", unpack "C4", gethostbyname "app" or die' | grep .); do sleep 1; done
        ASK=http://$$address:8080/ exec serve
    ports: ["8012:8080"]
    depends_on: [app]
