FROM box:1
COPY check /check
HEALTHCHECK --interval=8s --retries=1000 CMD ["sh", "/check", "2", "9999", "false"]
