FROM ployz-wordpress:1
COPY apache2.conf /etc/apache2/
COPY wp-config.php /usr/share/wordpress/
WORKDIR /usr/share/wordpress
CMD ["apache2", "-f", "/etc/apache2/apache2.conf", "-D", "FOREGROUND"]
