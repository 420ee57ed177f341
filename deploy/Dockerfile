# Installs the Debian package built by `npm run deb`. Build the image from the repository root:
# DOCKER_BUILDKIT=1 docker build --file deploy/Dockerfile --tag bzzz .
FROM debian:13-slim
ARG TARGETARCH

# Use a fixed UID, because orchestrators check the numeric ID instead of the user name.
RUN groupadd --system --gid 4750 bzzz \
    && useradd --system --uid 4750 --gid 4750 --home-dir /var/lib/bzzz --shell /usr/sbin/nologin bzzz
RUN --mount=type=bind,source=build,target=/packages \
    apt-get update \
    && apt-get install --yes --no-install-recommends tini /packages/bzzz_*_${TARGETARCH}.deb \
    && rm -rf /var/lib/apt/lists/*
RUN install --directory --owner=bzzz --group=bzzz --mode=0700 /var/lib/bzzz /run/bzzz

# Use a subdirectory, because the orchestrator controls the permissions of the volume itself.
ENV BZZZ_DATA_DIR=/var/lib/bzzz/node
ENV BZZZ_INVITATION_FILE=/run/bzzz/invitation
VOLUME /var/lib/bzzz
EXPOSE 4750
USER 4750:4750

# tini handles signals during startup and reaps processes orphaned by a policy program.
ENTRYPOINT ["tini", "--", "bzzz"]
CMD ["daemon", "--wait"]
HEALTHCHECK --interval=30s --timeout=10s --start-period=60s CMD ["bzzz", "status"]
