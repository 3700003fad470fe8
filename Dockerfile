# The harness in a container, for amd64 and arm64. docs/guides/install.md says what the two security options give up.
#
#   docker build -t knhk .
#   docker run --rm --security-opt seccomp=unconfined --security-opt systempaths=unconfined knhk knhk doctor
#
# BASE is an image of Debian 12 or newer. compose/make-base makes one without an image registry.
ARG BASE=debian:bookworm-slim

FROM ${BASE} AS system
RUN apt-get update -qq \
 && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends \
      ca-certificates git iproute2 libfaketime nftables python3 python3-venv strace tini \
 && rm -rf /var/lib/apt/lists/* /var/cache/apt/archives/*.deb
# With systempaths=unconfined, root could change the settings of the host's kernel. So the images run as a user.
# `docker run --user` may name any other id, which must also be able to write to the home and to the project.
RUN useradd --uid 1000 --create-home --shell /bin/bash knhk \
 && mkdir /project \
 && chmod 1777 /home/knhk /project
ENV LANG=C.UTF-8
WORKDIR /project
# A killed node can leave orphans, and process 1 must collect them.
ENTRYPOINT ["tini", "-s", "--"]
CMD ["bash"]

# pip compiles hdrhistogram on arm64, where that package has no wheel.
FROM system AS compilers
RUN apt-get update -qq \
 && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends gcc libc6-dev make python3-dev \
 && rm -rf /var/lib/apt/lists/* /var/cache/apt/archives/*.deb

# The dev container. It mounts a clone at /project, and a volume at .venv, which takes the mode of this folder.
FROM compilers AS development
RUN mkdir --mode=1777 /project/.venv
USER knhk

FROM compilers AS build
COPY . /source
RUN python3 -m venv /opt/knhk \
 && /opt/knhk/bin/pip install --quiet --no-cache-dir --disable-pip-version-check -c /source/constraints.txt /source

FROM system
# The user owns the environment, so that a job can install an adapter's client library.
COPY --from=build --chown=knhk:knhk /opt/knhk /opt/knhk
ENV HOME=/home/knhk PATH=/opt/knhk/bin:$PATH
USER knhk
