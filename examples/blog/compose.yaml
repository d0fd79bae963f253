# WordPress and MariaDB, for both `ployzctl deploy` and `docker compose up`. README.md has the commands.
x-wordpress: &wordpress
  build: .
  restart: unless-stopped
  environment:
    WORDPRESS_DB_HOST: db
    WORDPRESS_DB_NAME: wordpress
    WORDPRESS_DB_USER: wordpress
    WORDPRESS_DB_PASSWORD: ${DB_PASSWORD:?}
  volumes:
    - uploads:/usr/share/wordpress/wp-content/uploads
  depends_on:
    db: {condition: service_healthy}

services:
  web:
    <<: *wordpress
    ports: ["${PORT:-80}:80"]
    healthcheck:
      test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1/wp-login.php"]
      interval: 10s
      timeout: 10s
      start_period: 30s

  cron:
    <<: *wordpress
    user: www-data
    command: sh -c 'while true; do php wp-cron.php; sleep ${CRON_SECONDS:-60}; done'

  db:
    image: ployz-mariadb:1
    user: mysql
    command: [start-mariadb]
    restart: unless-stopped
    environment:
      MARIADB_DATABASE: wordpress
      MARIADB_USER: wordpress
      MARIADB_PASSWORD: ${DB_PASSWORD:?}
    volumes:
      - db:/var/lib/mysql
    healthcheck:
      test: [CMD, mariadb-admin, ping]
      interval: 5s
      start_period: 60s

volumes:
  db:
  uploads:
