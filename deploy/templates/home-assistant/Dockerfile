FROM portolan.invalid/portolan:latest
COPY Corefile hosts /defaults/
WORKDIR /config
# The first start copies both files to /config for editing. `cp -n` keeps later edits.
ENTRYPOINT ["/bin/sh", "-c", "busybox cp -n /defaults/* . && exec portolan -log-format text"]
