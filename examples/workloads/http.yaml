name: http
about: nginx stores files by WebDAV. It does not sync them, so a hunt finds that a power loss takes acknowledged files.

image:
  packages: [nginx]
filesystem: ext4
strict_files: true
files:
  /etc/dav.conf: |
    daemon off;
    user root;
    pid /tmp/nginx.pid;
    error_log stderr;
    events {}
    http {
      access_log off;
      server { listen 80; root /data; dav_methods PUT DELETE; }
    }
servers:
  - {hosts: [web], command: [nginx, -c, /etc/dav.conf], directory: /data}
workloads:
  - hosts: web
    http:
      write: {path: /$(KEY), body: $(VALUE)}
      read: {path: /$(KEY)}
      delete: {path: /$(KEY)}

for: 30s
storm: {}
