# The program in an image: `docker build --tag stormglass .`. docs/how-to/install.md says how to use it.

# Both stages are Debian 12, because the program needs the C library that it was built with, or a newer one.
FROM rust:1.100.1-slim-bookworm AS build
WORKDIR /source
COPY . .
RUN cargo build --locked --release --bin stormglass

FROM debian:12-slim

# GitHub's runners own the workspace as 1001, so a job with `container:` can write there.
# Any other `--user` can write to /work too.
RUN useradd --uid 1001 --create-home stormglass && install -d -m 1777 /work
COPY --from=build /source/target/release/stormglass /usr/local/bin/stormglass

# With a number, Kubernetes can verify `runAsNonRoot`.
USER 1001:1001
WORKDIR /work
ENTRYPOINT ["stormglass"]
CMD ["--help"]
