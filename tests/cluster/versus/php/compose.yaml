# php-fpm behind nginx. The application keeps its data in files, which nginx can only read.
services:
  nginx:
    build: nginx
    restart: always
    ports: ["80:80"]
    volumes:
      - media:/media:ro
    depends_on: [php]

  php:
    build: app
    restart: always
    volumes:
      - media:/media

volumes:
  media:
