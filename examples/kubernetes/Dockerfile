# A gorun image for the agent pods in agents.yaml. Build it from the repository root:
#   docker build -t gorun -f examples/kubernetes/Dockerfile .
FROM golang:1.26 AS build
COPY . /src
RUN make -C /src build

FROM debian:stable-slim
COPY --from=build /src/bin/gorun /usr/local/bin/
USER 65532
