name: dovecot
about: Dovecot with Maildir keeps every acknowledged message.

image:
  packages: [dovecot-imapd, python3]
filesystem: ext4
strict_files: true
files:
  /client/workload.py: {library: python}
  /client/main.py: {from: dovecot_client.py}
  /etc/example.conf: |
    protocols = imap
    base_dir = /data/run
    state_dir = /data/state
    log_path = /dev/stderr
    ssl = no
    disable_plaintext_auth = no
    mail_location = maildir:~/Maildir
    passdb {
      driver = static
      args = password=example
    }
    userdb {
      driver = static
      args = uid=nobody gid=nogroup home=/data/mail
    }
  /start.sh: |
    install -d -o nobody mail
    exec dovecot -F -c /etc/example.conf

servers:
  - {hosts: [db], command: [sh, /start.sh], directory: /data}
setup:
  - {hosts: [admin], command: [python3, /client/main.py, wait]}

for: 30s
storm: {faults_per_minute: 10}
clients:
  - {hosts: [c1, c2], command: [python3, /client/main.py, load]}
checks:
  # After its clock has jumped back, Dovecot starts no process for up to three minutes.
  - {hosts: [admin], command: [python3, /client/main.py, check], within: 5m}
