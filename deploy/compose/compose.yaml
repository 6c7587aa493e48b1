# One node that runs its jobs as containers. docs/operations/containers.md explains this file.
#
#   docker compose up --detach --wait
#   docker compose exec slimfaas slimjobs run --logs greet Ada
#   docker compose exec slimfaas cat /database/tokens          the token for http://127.0.0.1:5000

name: slimjobs

services:
  slimfaas:
    image: slimjobs:0.12.0
    build:
      context: ../..
      dockerfile: deploy/Dockerfile
    restart: unless-stopped
    # Root can open the socket on any host. Another user would be no safer: the socket gives root on the host.
    user: "0:0"
    security_opt:
      # Docker's snap starts nothing with this. For it, put SlimFaas__NoNewPrivileges=false in a file .env beside this one.
      - no-new-privileges=${SlimFaas__NoNewPrivileges:-true}
      # SELinux would deny this container the socket and ./configuration. It still confines the jobs.
      - label=disable
    # With these, the node can kill a program that Docker has forgotten in a crash.
    # pid: host
    # cap_add: [SYS_PTRACE]
    # The first start creates an administrator's token.
    entrypoint:
      - sh
      - -ec
      - |
        [ -s /database/tokens ] ||
          (umask 077 && python -c 'import secrets; print("admin:" + secrets.token_hex(32))' > /database/tokens)
        exec slimjobs "$$@"
      - sh
    command: [serve]
    environment:
      DOCKER_HOST: unix:///run/engine.sock
      SlimFaas__Orchestrator: Docker
      SlimFaas__JobsConfigurationFile: /configuration
      SlimFaas__AccessTokenFile: /database/tokens
      SlimFaas__NoNewPrivileges: ${SlimFaas__NoNewPrivileges:-true}
      SlimFaas__PassProxyVariables: ${SlimFaas__PassProxyVariables:-false}
      SlimData__Name: slimfaas
      SlimData__Directory: /database
      SlimData__BackupDirectory: /backup
      SlimData__BackupIntervalSeconds: "60"
    ports:
      - 127.0.0.1:5000:5000
    volumes:
      - slimfaas_data:/database
      - slimfaas_backup:/backup
      - ./configuration:/configuration:ro
      - ${ENGINE_SOCKET:-/var/run/docker.sock}:/run/engine.sock
    healthcheck:
      test:
        - CMD-SHELL
        - >-
          python -c "import http.client as h; c = h.HTTPConnection('127.0.0.1', 5000);
          c.request('GET', '/ready'); exit(c.getresponse().status != 200)"
      interval: 5s
      start_period: 60s

  # The job `fetch` depends on this service. After `docker compose stop site`, it runs only while it is needed.
  site:
    image: busybox:1
    command:
      - sh
      - -c
      - mkdir -p /site; echo hello from the site > /site/index.html; trap exit TERM; httpd -f -p 8080 -h /site & wait
    labels:
      SlimFaas/TimeoutSecondBeforeSetReplicasMin: "60"
    healthcheck:
      # BusyBox's wget ignores no_proxy, so -Y turns a company's proxy off.
      test: [CMD, wget, -q, -Y, "off", --spider, "http://127.0.0.1:8080"]
      interval: 2s

volumes:
  slimfaas_data:
  slimfaas_backup:
