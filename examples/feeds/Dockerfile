FROM ployz-feeds:1
ENV LISTEN_ADDR=0.0.0.0:8080
USER nobody
HEALTHCHECK --interval=5s CMD ["wget", "-q", "-O", "/dev/null", "http://127.0.0.1:8080/healthcheck"]
CMD ["miniflux"]
