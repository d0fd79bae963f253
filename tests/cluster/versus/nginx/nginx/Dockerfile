FROM versus-nginx:1
COPY nginx.conf /etc/nginx/
STOPSIGNAL SIGQUIT
CMD ["nginx", "-g", "daemon off;"]
