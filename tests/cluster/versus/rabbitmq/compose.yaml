# gunicorn, RabbitMQ with durable queues, and a worker that finishes its long task before it stops.
services:
  web:
    build: app
    restart: unless-stopped
    ports: ["80:8000"]
    depends_on: [rabbitmq]
    healthcheck:
      test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1:8000/"]
      interval: 5s
      timeout: 5s
      retries: 3

  worker:
    build: app
    command: python worker.py
    restart: unless-stopped
    stop_grace_period: 10m
    depends_on: [rabbitmq]

  rabbitmq:
    image: versus-rabbitmq:1
    user: rabbitmq
    command: [rabbitmq-server]
    restart: unless-stopped
    environment:
      HOME: /var/lib/rabbitmq
      LANG: C.UTF-8
      # One scheduler, so that the brokers of the two sides do not compete for the processors.
      RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: +S 1:1
      TZ: UTC
    volumes:
      - rabbitmq:/var/lib/rabbitmq
    healthcheck:
      test: [CMD-SHELL, "nc 127.0.0.1 5672 -e true"]
      interval: 30s
      timeout: 10s
      retries: 5

volumes:
  rabbitmq:
