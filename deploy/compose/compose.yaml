# A region of three nodes on one machine: docker compose up --detach --wait
# docs/operations/containers.md explains this file.
name: meridian

x-container: &container
  image: ${KMS_IMAGE:-meridian:0.12.0}
  read_only: true
  cap_drop: [ALL]
  security_opt: [no-new-privileges]

x-node: &node
  <<: *container
  depends_on:
    join-secret: {condition: service_completed_successfully}
  restart: unless-stopped
  stop_grace_period: 30s
  tmpfs: [/tmp]
  healthcheck:
    test: [CMD, /usr/bin/meridian, health, --ready]
    interval: 5s
    timeout: 5s
    start_period: 1m

# These settings apply to every node at each start.
x-settings: &settings
  MERIDIAN_LISTEN__NAMES: localhost
  # This comes from your shell. If it is unset there, a new region gets a random id.
  MERIDIAN_REGION__ID:

services:
  # This service creates the join secret on first use, and keeps it afterwards. The volume is mounted at /data, because
  # a new volume takes its owner from the image's directory.
  join-secret:
    <<: *container
    build: ../.. # used only if the image is missing
    command: cluster secret generate /data/join.secret
    network_mode: none
    healthcheck: {disable: true}
    volumes: [join-secret:/data]

  meridian-1:
    <<: *node
    hostname: meridian-1
    command: start --address meridian-1 --peers meridian-1,meridian-2,meridian-3 --join-secret /secrets/join.secret
    environment:
      <<: *settings
      MERIDIAN_LISTEN__API__ADVERTISE: ${KMS_ADDRESS:-127.0.0.1}:9410
    ports: ["${KMS_ADDRESS:-127.0.0.1}:9410:9410"]
    volumes: [data-1:/data, backups:/data/backups, join-secret:/secrets:ro]

  meridian-2:
    <<: *node
    hostname: meridian-2
    command: start --address meridian-2 --peers meridian-1,meridian-2,meridian-3 --join-secret /secrets/join.secret
    environment:
      <<: *settings
      MERIDIAN_LISTEN__API__ADVERTISE: ${KMS_ADDRESS:-127.0.0.1}:9420
    ports: ["${KMS_ADDRESS:-127.0.0.1}:9420:9410"]
    volumes: [data-2:/data, backups:/data/backups, join-secret:/secrets:ro]

  meridian-3:
    <<: *node
    hostname: meridian-3
    command: start --address meridian-3 --peers meridian-1,meridian-2,meridian-3 --join-secret /secrets/join.secret
    environment:
      <<: *settings
      MERIDIAN_LISTEN__API__ADVERTISE: ${KMS_ADDRESS:-127.0.0.1}:9430
    ports: ["${KMS_ADDRESS:-127.0.0.1}:9430:9410"]
    volumes: [data-3:/data, backups:/data/backups, join-secret:/secrets:ro]

volumes:
  join-secret:
  backups: # shared by the nodes, so that it outlives the data volume of each
  data-1:
  data-2:
  data-3:
