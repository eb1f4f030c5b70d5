name: zookeeper
about: >-
  Three members of ZooKeeper keep every acknowledged write. With `forceSync=no` in zoo.cfg they do not.

# Debian 12 has 3.8.0, which loses writes in about one storm of 100 (ZOOKEEPER-4643; see ../published/README.md).
image:
  packages:
    openjdk-17-jre-headless: [/usr/lib/jvm/java-17-openjdk-amd64]
    libzookeeper-java:
      - /usr/share/java/zookeeper*.jar
      - /usr/share/java/commons-io.jar
      - /usr/share/java/metrics-core.jar
      - /usr/share/java/netty-*.jar
      - /usr/share/java/slf4j-api.jar
      - /usr/share/java/slf4j-simple.jar
      - /usr/share/java/snappy-java.jar
    python3: [/usr/bin/python3, /usr/lib/python3.*]
    coreutils: [/bin/head, /bin/rm, /bin/sync]
    dash: [/bin/sh]
    python3-kazoo: [/usr/lib/python3/dist-packages/kazoo, /usr/lib/python3/dist-packages/six.py]
strict_files: true
files:
  /client/workload.py: {library: python}
  /client/main.py: {from: zookeeper_client.py}
  /start.sh: |
    # A crash can leave a new log without its header, and then ZooKeeper does not start (ZOOKEEPER-2332).
    for log in /data/version-2/log.*; do
      [ -e "$log" ] && magic=$(head -c 4 "$log") && [ "$magic" != ZKLG ] && rm -v "$log"
    done
    # The -XX options make each start cheaper.
    exec /usr/lib/jvm/java-17-openjdk-amd64/bin/java -Xmx256m \
      -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:+UnlockDiagnosticVMOptions -XX:-BytecodeVerificationRemote \
      -cp /usr/share/java/zookeeper.jar:/usr/share/java/slf4j-simple.jar \
      org.apache.zookeeper.server.quorum.QuorumPeerMain /etc/zoo.cfg
  /etc/zoo.cfg: |
    tickTime=500
    initLimit=10
    syncLimit=5
    dataDir=/data
    clientPort=2181
    admin.enableServer=false
    server.1=n1:2888:3888
    server.2=n2:2888:3888
    server.3=n3:2888:3888
env: {MEMBERS: n1 n2 n3}

servers:
  - hosts: [n1, n2, n3]
    command: [sh, /start.sh]
    files: {/data/myid: $(NUMBER)}
    # ZooKeeper syncs no directory. Without this, a power loss can undo the rename of an epoch file, or take a new log.
    dirsync: true
    # A new leader rewrites its snapshot in place, and does not sync it. After a power loss it would start from an older one, with a hole in its log.
    auto_da_alloc: true
setup:
  - {hosts: [admin], command: [python3, /client/main.py, wait]}
  # ZooKeeper does not sync its first snapshot, and cannot start without it.
  - {hosts: [n1, n2, n3], command: [sync]}

for: 30s
# After a passing disk error, a member has a hole in its log, and loses writes when it restarts (ZOOKEEPER-4882).
storm: {without: [disk_error, disk_full]}
clients:
  - {hosts: [c1], command: [python3, /client/main.py, load]}
checks:
  - {hosts: [admin], command: [python3, /client/main.py, check]}
