# Two gateways on one Redis, behind HAProxy on port 8080. docs/gateway/deploy.md explains it.
#
#   UPSTREAM=http://api.internal:9000 docker compose up --build --wait
name: idem

x-gateway: &gateway
  build:
    context: ../..
    dockerfile: packaging/Containerfile
  environment:
    IDEM_SERVE_UPSTREAM: ${UPSTREAM:?set it to the URL of your API}
    # Each line of idem.conf is a variable:
    # IDEM_SERVE_CALLER: oidc https://login.example.com/ audience=payments
    # IDEM_SERVE_ROUTE: |
    #   POST /charges
    #   POST /users/{id}/refunds
    IDEM_SERVE_STORE: redis://redis:6379
    IDEM_SERVE_STATUS: 0.0.0.0:8081
    # Longer than HAProxy takes to notice: see haproxy.cfg.
    IDEM_SERVE_DRAIN_DELAY: 5s
    # The gateways publish no port, so requests come from the balancer.
    IDEM_SERVE_TRUSTED_PROXY: 10.0.0.0/8,172.16.0.0/12,192.168.0.0/16
  # Longer than the drain delay plus the slowest request, which may be 10 minutes late. One that is cut off leaves its key in doubt.
  stop_grace_period: 690s
  healthcheck:
    test: [CMD, idem, health]
    interval: 2s
    start_period: 30s
  # If your API is a service in this file, add it here. Compose then stops it after the gateways.
  depends_on: [redis]
  networks: [default, store]
  # For an API on the engine's host. Docker Desktop has this name anyway.
  extra_hosts: ["host.docker.internal:host-gateway"]
  restart: unless-stopped
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: [no-new-privileges]

services:
  idem-1: *gateway
  idem-2: *gateway

  balancer:
    image: docker.io/library/haproxy:3.2
    ports: ["8080:8080"]
    volumes: ["./haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro"]
    depends_on: [idem-1, idem-2]
    stop_grace_period: 90s
    restart: unless-stopped

  redis:
    image: docker.io/library/redis:8
    # A key that Redis loses or evicts is executed again.
    command: [redis-server, --appendonly, "yes", --appendfsync, always, --maxmemory-policy, noeviction]
    volumes: ["keys:/data"]
    networks: [store]
    restart: unless-stopped

networks:
  # Redis has no password, so only the gateways may reach it.
  store:
    internal: true

volumes:
  keys:
