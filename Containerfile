# One image for all services: `buildah bud -t rackstream .` See docs/live.md#in-a-container.
ARG BASE=docker.io/library/debian:bookworm-slim
FROM ${BASE}

RUN apt-get update \
    && apt-get install --yes --no-install-recommends ca-certificates python3 python3-venv tini \
    && rm -rf /var/lib/apt/lists/* \
    && useradd --uid 10001 --user-group --create-home --home-dir /data rackstream

# The lock file also has the development tools, so it only constrains the versions.
RUN --mount=type=bind,target=/source \
    sed -n 's/^\([a-z0-9].*\) \\$/\1/p' /source/requirements.lock > /tmp/versions.txt \
    && python3 -m venv /opt/rackstream \
    && /opt/rackstream/bin/pip install --no-cache-dir --constraint /tmp/versions.txt "/source[server]" \
    && rm /tmp/versions.txt

ENV PATH=/opt/rackstream/bin:$PATH HOME=/data PYTHONUNBUFFERED=1
USER 10001:10001
WORKDIR /data

# PostgreSQL detaches itself, so the first process must reap orphans.
ENTRYPOINT ["tini", "--", "rackstream"]
CMD ["serve"]
