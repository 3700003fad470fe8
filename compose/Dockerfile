# A node of the mesh.
#
#   docker build -f compose/Dockerfile --build-arg BASE=python:3.11-slim -t knhk-node .
#
# compose/build-images builds this image, its base and the relay's image without an image registry.
ARG BASE=knhk-base

FROM ${BASE} AS build
COPY constraints.txt /build/
COPY compose /build/compose
# If compose/wheels contains the packages, the build needs no network. Otherwise it needs a compiler, except on x86-64:
# hdrhistogram has no wheel for arm64. The images of Python have its headers, and Debian has them in a package.
RUN if ls /build/compose/wheels/*.whl >/dev/null 2>&1 || [ "$(uname -m)" = x86_64 ]; then exit 0; fi; \
    command -v gcc || missing="gcc libc6-dev"; \
    [ -e "$(python3 -c 'import sysconfig; print(sysconfig.get_path("include"))')/Python.h" ] || missing="$missing python3-dev"; \
    [ -z "$missing" ] || (apt-get update && apt-get install --yes --no-install-recommends $missing)
RUN python3 -m venv /opt/knhk \
 && if ls /build/compose/wheels/*.whl >/dev/null 2>&1; \
    then found="--no-index --find-links /build/compose/wheels"; else found=""; fi \
 && /opt/knhk/bin/pip install --quiet --no-cache-dir --disable-pip-version-check $found \
      -c /build/constraints.txt -r /build/compose/requirements-node.txt \
 && /opt/knhk/bin/pip uninstall --quiet --yes pip setuptools \
 && find /opt/knhk -name __pycache__ -prune -exec rm -rf {} + \
 && find /opt/knhk -name tests -type d -prune -exec rm -rf {} + \
 && python3 -m compileall -q --invalidation-mode unchecked-hash /opt/knhk/lib

# Compile the code now. Otherwise a node takes four times as long to start, and uses 3 MB more memory.
FROM ${BASE} AS app
COPY knhk_mesh /opt/knhk/app/knhk_mesh
COPY faults /opt/knhk/app/faults
COPY compose/healthy.py compose/wire.py /opt/knhk/app/
RUN python3 -m compileall -q --invalidation-mode checked-hash /opt/knhk/app

FROM ${BASE}
RUN mkdir -p /node /data && chown 10001:10001 /node /data
COPY --from=build /opt/knhk /opt/knhk
COPY --from=app /opt/knhk/app /opt/knhk/app
# All threads share one memory arena. Otherwise glibc keeps megabytes for each of a node's two threads.
ENV MALLOC_ARENA_MAX=1
# numpy would start a thread for each core of the machine, and these spin at first.
ENV OPENBLAS_NUM_THREADS=1
ENV PYTHONPATH=/opt/knhk/app PYTHONDONTWRITEBYTECODE=1 PYTHONUNBUFFERED=1 PATH=/opt/knhk/bin:/usr/bin:/bin
USER 10001:10001
WORKDIR /node
HEALTHCHECK --interval=2s --timeout=10s --start-period=30s --retries=5 \
    CMD ["python3", "/opt/knhk/app/healthy.py", "/node/node.toml"]
ENTRYPOINT ["python3", "-m", "knhk_mesh"]
CMD ["run", "--config", "/node/node.toml"]
