# The two images. Each contains the program and the libraries that it is linked with, but no shell and no packages.
#   docker build --target limiter --tag quorate/ratelimiter:0.6.0 .
#   docker build --target operator --tag quorate/operator:0.6.0 .
#
# `make images` creates the same images from programs that are already built. `tests/docker-context.sh --build`
# runs the RUN commands without Docker, so they must write only below the working directory.
FROM rust:1.100-slim-bookworm AS source
WORKDIR /source
COPY . .

FROM source AS limiter-build
RUN cargo build --locked --release --package quorate-node && \
    images/collect target/release/ratelimiter target/limiter-image quorate-node

FROM source AS operator-build
RUN cargo build --locked --release --package quorate-operator && \
    images/collect target/release/quorate-operator target/operator-image quorate-operator

FROM scratch AS operator
LABEL org.opencontainers.image.title="Quorate: the operator" \
      org.opencontainers.image.version="0.6.0" \
      org.opencontainers.image.licenses="Apache-2.0"
COPY --from=operator-build /source/target/operator-image /
USER 65532:65532
ENTRYPOINT ["/quorate-operator"]

FROM scratch AS limiter
LABEL org.opencontainers.image.title="Quorate: a node of a cluster of rate limiters" \
      org.opencontainers.image.version="0.6.0" \
      org.opencontainers.image.licenses="Apache-2.0"
COPY --from=limiter-build /source/target/limiter-image /
USER 65532:65532
ENTRYPOINT ["/ratelimiter"]
