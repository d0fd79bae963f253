FROM versus-php:1
COPY --chown=www-data:www-data media /media
COPY . /app
EXPOSE 9000
STOPSIGNAL SIGQUIT
CMD ["php-fpm", "--nodaemonize", "--force-stderr", "--fpm-config", "/app/php-fpm.conf"]
