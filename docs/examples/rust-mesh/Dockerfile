FROM scratch
COPY rust-mesh /
