# A message board behind a proxy that it shares with another project.
name: board
services:
  web:
    image: app:1
    pull_policy: never
    restart: unless-stopped
    depends_on:
      migrate: {condition: service_completed_successfully}
      db: {condition: service_started}
      redis: {condition: service_started}
    environment:
      DB_PASSWORD: ${DB_PASSWORD}
      MAIL_API_KEY: ${MAIL_API_KEY}
    volumes:
      - ./uploads:/app/uploads
    networks: [default, proxy]
    expose: [8080]
    x-ployz:
      routes: [{http: {port: 8080, hosts: [board.example, www.board.example], tls: local, plain: serve}}]
  migrate:
    image: app:1
    pull_policy: never
    command: [/bin/true]
    depends_on: [db]
    environment:
      DB_PASSWORD: ${DB_PASSWORD}
  db:
    image: app:1
    pull_policy: never
    restart: unless-stopped
    environment:
      POSTGRES_PASSWORD: ${DB_PASSWORD}
    volumes:
      - pgdata:/var/lib/postgresql/data
  redis:
    image: app:1
    pull_policy: never
    restart: unless-stopped
    volumes:
      - /data
volumes:
  pgdata:
networks:
  proxy:
    external: true
