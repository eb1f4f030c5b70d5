name: nginx
about: A proxy and two web servers, each with two worker processes, never serve a wrong page.

image:
  packages: [nginx, curl]
filesystem: ext4
strict_files: true
files:
  /www/index.html: hello
  /etc/common.conf: |
    daemon off;
    user www-data;
    worker_processes 2;
    error_log stderr;
    events {}
  /etc/web.conf: |
    include /etc/common.conf;
    http {
      sendfile on;
      server { listen 80 reuseport; root /www; }
    }
  /etc/proxy.conf: |
    include /etc/common.conf;
    http {
      upstream web { server web1; server web2; }
      server { listen 80; location / { proxy_pass http://web; } }
    }
  /wait.sh: |
    until [ "$(curl -sf -m 2 proxy)" = hello ]; do sleep 1; done
  /load.sh: |
    for second in $(seq "$STORMGLASS_SECONDS"); do
      if page=$(curl -sf -m 1 proxy); then
        [ "$page" = hello ] || exit
      fi
      sleep 1
    done

servers:
  - {hosts: [web1, web2], command: [nginx, -c, /etc/web.conf]}
  - {hosts: [proxy], command: [nginx, -c, /etc/proxy.conf]}
setup:
  - {hosts: [admin], command: [sh, /wait.sh]}

for: 20s
storm: {}
clients:
  - {hosts: [client], command: [sh, /load.sh]}
checks:
  - {hosts: [admin], command: [sh, /wait.sh]}
