# A disposable region for the tests of your own project: docker compose --file dev.yaml up --detach --wait
# Its root access key is public, so never use it in production. docs/operations/containers.md explains this file.
name: meridian-dev

services:
  meridian:
    image: ${KMS_IMAGE:-meridian:0.12.0}
    command: dev --host meridian --port 9410 --persist /data
    read_only: true
    cap_drop: [ALL]
    security_opt: [no-new-privileges]
    tmpfs: [/tmp]
    volumes: [data:/data] # holds the CA, /data/cn-local-1/ca.pem
    ports:
      - 127.0.0.1:9410:9410 # HTTPS
      - 127.0.0.1:9413:9413 # HTTP
    healthcheck:
      test: [CMD, /usr/bin/meridian, health, --ready]
      interval: 2s
      timeout: 5s
      start_period: 1m

volumes:
  data:
