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

  party-2:
    <<: *host
    hostname: party-2
    volumes: ["party-2:/var/lib/bzzz", "invitations:/run/bzzz:ro"]

  party-3:
    <<: *host
    hostname: party-3
    environment:
      <<: *settings
      BZZZ_INVITATION_FILE: /run/bzzz/for-persistent
    volumes: ["party-3:/var/lib/bzzz", "invitations:/run/bzzz:ro"]

  # The bootstrap host holds no key shares. You can remove it after all other hosts have joined.
  bootstrap:
    <<: *host
    hostname: bootstrap
    environment:
      <<: *settings
      BZZZ_INVITATION_FILE: /run/bzzz/for-observer
    volumes: ["bootstrap:/var/lib/bzzz", "invitations:/run/bzzz:ro"]

  # Acts as two operators: party-1 invites each host, and party-2 approves the later invitations.
  # A host joins as soon as its file exists.
  inviting:
    <<: [*once, *host]
    entrypoint: ["tini", "--", "sh", "-ec"]
    command:
      - |
        cd /run/bzzz
        [ -e invitation ] || bzzz invite --out invitation
        until bzzz status --ready --data-dir /srv/node >/dev/null 2>&1; do sleep 1; done
        for role in persistent observer; do
          [ -e for-$$role ] && continue
          bzzz invite --role $$role --out next
          id=$$(bzzz invite ls --quiet | tail -n 1)
          bzzz invite approve $$id --from party-1 --role $$role --data-dir /srv/node
          mv next for-$$role
        done
    volumes: ["party-1:/var/lib/bzzz", "party-2:/srv", "invitations:/run/bzzz"]
    depends_on: [party-1, party-2]

volumes:
  party-1:
  party-2:
  party-3:
  bootstrap:
  invitations:
