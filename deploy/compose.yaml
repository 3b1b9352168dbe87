# A cluster of three brokers. From the root of the repository:
#   docker compose -f deploy/compose.yaml up --build --wait
# Clients on the host use 127.0.0.1:9092, 9093 and 9094; those in other containers weir1:19092, weir2:19092 and weir3:19092.
name: weir

x-broker: &broker
  build: {context: .., dockerfile: deploy/Dockerfile}
  restart: unless-stopped
  stop_grace_period: 2m

x-settings: &settings
  KAFKA_LISTENERS: INTERNAL://:19092,HOST://:9092,CONTROLLER://:19093
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INTERNAL:PLAINTEXT,HOST:PLAINTEXT,CONTROLLER:PLAINTEXT
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@weir1:19093,2@weir2:19093,3@weir3:19093
  KAFKA_DEFAULT_REPLICATION_FACTOR: 3
  KAFKA_MIN_INSYNC_REPLICAS: 2

services:
  weir1:
    <<: *broker
    ports: ["127.0.0.1:9092:9092"]
    volumes: ["data1:/data"]
    environment:
      <<: *settings
      KAFKA_NODE_ID: 1
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://weir1:19092,HOST://127.0.0.1:9092

  weir2:
    <<: *broker
    ports: ["127.0.0.1:9093:9092"]
    volumes: ["data2:/data"]
    environment:
      <<: *settings
      KAFKA_NODE_ID: 2
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://weir2:19092,HOST://127.0.0.1:9093

  weir3:
    <<: *broker
    ports: ["127.0.0.1:9094:9092"]
    volumes: ["data3:/data"]
    environment:
      <<: *settings
      KAFKA_NODE_ID: 3
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://weir3:19092,HOST://127.0.0.1:9094

volumes:
  data1:
  data2:
  data3:
