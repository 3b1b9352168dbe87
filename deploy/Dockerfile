# Builds an image with nothing in it but Weir. From the root of the repository:
#   docker build -t weir -f deploy/Dockerfile .
FROM golang:1.26 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
RUN CGO_ENABLED=0 go build -trimpath -o /out/weir ./cmd/weir && mkdir /out/data

FROM scratch
COPY --from=build /out/weir /weir
COPY --from=build --chown=65532:65532 /out/data /data
USER 65532:65532
# WEIR_IMAGE_ variables are defaults: flags, WEIR_ and KAFKA_ variables and a properties file all win over them.
# Clients outside the container reach a published port as localhost. For others, set
# WEIR_ADVERTISED_LISTENERS to an address that they can reach.
ENV WEIR_IMAGE_LOG_DIRS=/data
ENV WEIR_IMAGE_LISTENERS=PLAINTEXT://:9092
ENV WEIR_IMAGE_ADVERTISED_LISTENERS=PLAINTEXT://localhost:9092
ENV WEIR_IMAGE_ADMIN_LISTENER=:9644
VOLUME /data
EXPOSE 9092 9644
HEALTHCHECK CMD ["/weir", "health"]
ENTRYPOINT ["/weir"]
CMD ["server"]
