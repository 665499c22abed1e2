# Three nodes on one host. Compose reads DECORAFT_SECRET and the other variables below from .env.
#
#   npx decoraft release
#   docker compose up --build --wait
#   docker compose run --rm --build decoraft status
#
#web # The page is at http://localhost. On a server, add SITE=https://app.example.org to .env.
#web # Caddy then obtains a certificate for that name.
#web #
# To deploy a change, run `docker compose build`, and then `docker compose up --wait node-1` for one node after the other.
# To add a node, copy node-3 and its volume. Keep `expect` above half of the nodes.
name: '{{service}}'

x-environment: &environment
  DECORAFT_PEERS: nodes:2100?expect=3
  # All nodes share one host, and fail with it.
  DECORAFT_ZONE: docker-host
  DECORAFT_SECRET: ${DECORAFT_SECRET:?put the output of npx decoraft secret into .env}
#web   BETTER_AUTH_SECRET: ${BETTER_AUTH_SECRET:?put another output of npx decoraft secret into .env}
#web   PAGE_ORIGIN: ${SITE:-http://localhost}
  # The nodes receive each of these if it is set. They receive no other variable of .env, so add your own here.
  DECORAFT_BACKUP:
  DECORAFT_BACKUP_KEY:
  AWS_ACCESS_KEY_ID:
  AWS_SECRET_ACCESS_KEY:
  AWS_SESSION_TOKEN:
  AWS_REGION:
  AWS_DEFAULT_REGION:
  AWS_ENDPOINT_URL:
  AWS_ENDPOINT_URL_S3:
  AWS_S3_ADDRESSING_STYLE:
  DECORAFT_CONSOLE:
  DECORAFT_MONITOR_TOKEN:
  DECORAFT_WITHOUT:
#web   SMTP_URL:
#web   MAIL_FROM:
#web   TRUSTED_PROXIES:

x-node: &node # All nodes run the image that node-1 builds.
  image: ${COMPOSE_PROJECT_NAME}-node
  pull_policy: never
  restart: unless-stopped
  stop_grace_period: 60s
  networks:
    default:
      aliases: [nodes]
  healthcheck:
    test:
      - CMD
      - node
      - -e
      - "fetch('http://127.0.0.1:2100/readyz').then((response) => process.exit(response.ok ? 0 : 1))"
    interval: 5s
    start_period: 5m

services:
  node-1:
    <<: *node
    build: .
    hostname: node-1
    environment:
      <<: *environment
      DECORAFT_ADVERTISE: node-1:2100
    ports: ['127.0.0.1:2101:2100']
    volumes: ['data-1:/data']
  node-2:
    <<: *node
    hostname: node-2
    environment:
      <<: *environment
      DECORAFT_ADVERTISE: node-2:2100
    ports: ['127.0.0.1:2102:2100']
    volumes: ['data-2:/data']
  node-3:
    <<: *node
    hostname: node-3
    environment:
      <<: *environment
      DECORAFT_ADVERTISE: node-3:2100
    ports: ['127.0.0.1:2103:2100']
    volumes: ['data-3:/data']
#web   proxy:
#web     image: caddy:2
#web     restart: unless-stopped
#web     environment:
#web       SITE: ${SITE:-http://localhost}
#web     ports: ['80:80', '443:443']
#web     volumes: ['./Caddyfile:/etc/caddy/Caddyfile:ro', 'certificates:/data']
  # The command line, in the network of the nodes. Its profile keeps `docker compose up` from starting it.
  decoraft:
    profiles: [tools]
    build: { context: ., target: build }
#npm     entrypoint: [npx, decoraft]
#pnpm     entrypoint: [pnpm, exec, decoraft]
    environment:
      <<: *environment
      DECORAFT_ADDRESSES: node-1:2100,node-2:2100,node-3:2100

volumes:
#web   certificates:
  data-1:
  data-2:
  data-3:
