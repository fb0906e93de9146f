# One image for all services: `buildah bud -t rackstream .` See docs/live.md#in-a-container.
ARG BASE=docker.io/library/python:3.14-slim
FROM ${BASE}

RUN apt-get update \
    && apt-get install --yes --no-install-recommends tini \
    && rm -rf /var/lib/apt/lists/* \
    && useradd --uid 10001 --user-group --create-home --home-dir /data rackstream

# Every package is checked against its hash, including the tool that builds Rackstream's wheel.
RUN --mount=type=bind,target=/source \
    python3 -m venv /opt/rackstream \
    && /opt/rackstream/bin/pip install --no-cache-dir --require-hashes -r /source/image.lock \
    && /opt/rackstream/bin/pip install --no-cache-dir --no-deps --no-build-isolation /source

ENV PATH=/opt/rackstream/bin:$PATH HOME=/data PYTHONUNBUFFERED=1
USER 10001:10001
WORKDIR /data

# PostgreSQL detaches itself, so the first process must reap orphans.
ENTRYPOINT ["tini", "--", "rackstream"]
CMD ["serve"]
