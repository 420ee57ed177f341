# The Debian package of `npm run deb` in an image. From the root of the checkout:
# DOCKER_BUILDKIT=1 docker build --file deploy/Dockerfile --tag bzzz .
FROM debian:12-slim
ARG TARGETARCH

# Orchestrators compare the number of the user, not its name.
RUN groupadd --system --gid 4750 bzzz \
    && useradd --system --uid 4750 --gid 4750 --home-dir /var/lib/bzzz --shell /usr/sbin/nologin bzzz
RUN --mount=type=bind,source=build,target=/packages \
    apt-get update \
    && apt-get install --yes --no-install-recommends tini /packages/bzzz_*_${TARGETARCH}.deb \
    && rm -rf /var/lib/apt/lists/*
RUN install --directory --owner=bzzz --group=bzzz --mode=0700 /var/lib/bzzz /run/bzzz

# Below the volume, whose own mode the orchestrator decides; this one is the daemon's.
ENV BZZZ_DATA_DIR=/var/lib/bzzz/node
ENV BZZZ_INVITATION_FILE=/run/bzzz/invitation
VOLUME /var/lib/bzzz
EXPOSE 4750
USER 4750:4750

# tini takes signals from the first moment on, and collects what a policy program leaves behind.
ENTRYPOINT ["tini", "--", "bzzz"]
CMD ["daemon", "--wait"]
HEALTHCHECK --interval=30s --timeout=10s --start-period=60s CMD ["bzzz", "status"]
