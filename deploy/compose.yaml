# Runs three holders and a bootstrap host on one machine. They form a cluster automatically.
# Use this setup only for evaluation: anyone who controls the machine has all key shares.
# See docs/how-to/containers.md.

x-host: &host
  image: bzzz
  environment: &settings
    BZZZ_CLUSTER: lab
    BZZZ_MDNS_ENABLED: "false"
    BZZZ_DHT_BOOTSTRAP_NODES: bootstrap:4750
  restart: unless-stopped

x-once: &once
  restart: on-failure

services:
  # Creates the cluster in the volume of party-1. Does nothing if the cluster already exists.
  founding:
    <<: [*once, *host]
    # Only one service builds the image, because parallel builds of the same tag can fail.
    build:
      context: ..
      dockerfile: deploy/Dockerfile
    command: ["init"]
    hostname: party-1
    volumes: ["party-1:/var/lib/bzzz"]

  party-1:
    <<: *host
    hostname: party-1
    volumes: ["party-1:/var/lib/bzzz"]
    depends_on:
      founding: { condition: service_completed_successfully }

  # Creates one invitation for party-2 and party-3, which join as soon as the file exists.
  inviting-parties:
    <<: [*once, *host]
    command: ["invite", "--hosts=2", "--out=/run/bzzz/invitation"]
    volumes: ["party-1:/var/lib/bzzz", "invitations:/run/bzzz"]
    depends_on: [party-1]

  party-2:
    <<: *host
    hostname: party-2
    volumes: ["party-2:/var/lib/bzzz", "invitations:/run/bzzz:ro"]

  party-3:
    <<: *host
    hostname: party-3
    volumes: ["party-3:/var/lib/bzzz", "invitations:/run/bzzz:ro"]

  # The bootstrap host holds no key shares. You can remove it after all other hosts have joined.
  inviting-bootstrap:
    <<: [*once, *host]
    command: ["invite", "--role=observer", "--out=/run/bzzz/for-bootstrap"]
    volumes: ["party-1:/var/lib/bzzz", "invitations:/run/bzzz"]
    depends_on: [party-1]

  bootstrap:
    <<: *host
    hostname: bootstrap
    environment:
      <<: *settings
      BZZZ_INVITATION_FILE: /run/bzzz/for-bootstrap
    volumes: ["bootstrap:/var/lib/bzzz", "invitations:/run/bzzz:ro"]

volumes:
  party-1:
  party-2:
  party-3:
  bootstrap:
  invitations:
