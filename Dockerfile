# The images that a cluster pulls, built from source:
#
#   docker build --target node     -t dynamo-k8s/node:TAG .
#   docker build --target operator -t dynamo-k8s/operator:TAG .
#
# BASE is what they stand on: glibc, libgcc and certificates are all that is needed of it. Where no registry can be
# reached, e2e/images/build makes the same images from binaries of this machine's cargo.
#
# `e2e/images/try TAG` starts both images. The nodes are built twice, the second time with a profile of running
# clusters (e2e/images/train). `--build-arg TRAIN=no` builds them once, and gives slower nodes.
ARG RUST=rust:1.100-bookworm
ARG BASE=gcr.io/distroless/cc-debian12:nonroot

# A release takes the programs of its archive and its wheel from /out, too.
FROM ${RUST} AS build
ARG TRAIN=yes
RUN [ "$TRAIN" != yes ] || rustup component add llvm-tools
WORKDIR /src
COPY . .
RUN mkdir -p /out /notices/node /notices/operator \
 && .ci/notices dynamo-node dynamo-cli >/notices/node/THIRD-PARTY-NOTICES \
 && .ci/notices dynamo-operator dynamo-kubectl >/notices/operator/THIRD-PARTY-NOTICES \
 && cp LICENSE /notices/node && cp LICENSE /notices/operator
RUN if [ "$TRAIN" = yes ]; then e2e/images/train && built=target/trained; \
    else cargo build --profile dist --locked -p dynamo-node -p dynamo-cli && built=target/dist; fi \
 && cargo build --profile dist --locked -p dynamo-operator -p dynamo-kubectl \
 && for program in "$built/dynamo-node" "$built/dynamo" target/dist/dynamo-operator \
      target/dist/kubectl-dynamo target/dist/kubectl_complete-dynamo; do \
      strip --strip-debug -o "/out/${program##*/}" "$program" || exit; done

FROM ${BASE} AS base
# The same numbers wherever the image runs: a pod that says runAsNonRoot needs a number, and a volume an owner.
USER 65532:65532
ENV PATH=/usr/local/bin
STOPSIGNAL SIGTERM

# Nothing is written but to /var/lib/dynamo (a volume): the root file system may be read-only.
FROM base AS node
COPY --from=build /out/dynamo-node /out/dynamo /usr/local/bin/
COPY --from=build /notices/node /usr/local/share/doc/dynamo
EXPOSE 7400 8000 8400 9400
ENTRYPOINT ["dynamo-node"]

FROM base AS operator
COPY --from=build /out/dynamo-operator /usr/local/bin/
COPY --from=build /notices/operator /usr/local/share/doc/dynamo
ENTRYPOINT ["dynamo-operator"]
