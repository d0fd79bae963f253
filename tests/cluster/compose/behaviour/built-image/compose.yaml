# A build with an argument and a target, whose result has the name in `image`. The change is to a source file.
services:
  web:
    build: {context: ., target: chosen, args: {GREETING: hello}}
    image: built-by-test:1
    restart: always
    ports: ["8033:8080"]
