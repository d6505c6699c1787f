# The images that a cluster pulls, built from source:
#
#   docker build --target node     -t dynamo-k8s/node:TAG .
#   docker build --target operator -t dynamo-k8s/operator:TAG .
#
# BASE is what they stand on: glibc, libgcc and certificates are all that is needed of it. Where no registry can be
# reached, e2e/images/build makes the same images from binaries of this machine's cargo.
#
# Nodes are built twice, the second time by what a running cluster did, and then laid out in the order in which they run
# (e2e/images/train): the one takes about a sixth off what they need of the processor, the other 5 to 10 % of the rest.
# `--build-arg TRAIN=no` takes a third of the time.
ARG RUST=rust:1.95-bookworm
ARG BASE=gcr.io/distroless/cc-debian12:nonroot

FROM ${RUST} AS build
ARG TRAIN=yes
ENV PATH=/usr/lib/llvm-19/bin:$PATH
RUN [ "$TRAIN" != yes ] || { rustup component add llvm-tools && cargo install --locked cargo-pgo@0.3.0 \
 && apt-get update && apt-get install -y --no-install-recommends bolt-19; }
WORKDIR /src
COPY . .
RUN if [ "$TRAIN" = yes ]; then built=$(e2e/images/train); \
    else cargo build --profile dist --locked -p dynamo-node -p dynamo-cli && built=target/dist; fi \
 && cargo build --profile dist --locked -p dynamo-operator \
 && mkdir /out \
 && strip --strip-debug -o /out/dynamo-node "$built/dynamo-node" \
 && strip --strip-debug -o /out/dynamo "$built/dynamo" \
 && strip --strip-debug -o /out/dynamo-operator target/dist/dynamo-operator

FROM ${BASE} AS base
# The same numbers wherever the image runs: a pod that says runAsNonRoot needs a number, and a volume an owner.
USER 65532:65532
ENV PATH=/usr/local/bin
STOPSIGNAL SIGTERM

# Nothing is written but to /var/lib/dynamo (a volume): the root file system may be read-only.
FROM base AS node
COPY --from=build /out/dynamo-node /out/dynamo /usr/local/bin/
EXPOSE 7400 8000 8400 9400
ENTRYPOINT ["dynamo-node"]

FROM base AS operator
COPY --from=build /out/dynamo-operator /usr/local/bin/
ENTRYPOINT ["dynamo-operator"]
