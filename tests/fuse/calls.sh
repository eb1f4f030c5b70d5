# Ordinary programs on a mount of bindfs, whose daemon is frozen and killed. It runs as root, in an empty directory.
# calls.txt is its output on Linux, which `.ci/nightly real` checks. calls.yaml requires the same output in the simulator.
export LC_ALL=C
exec 2>&1
umask 022

start_daemon() {
    bindfs -f "$@" store mount &
    daemon=$!
    disown
    until grep -q " $PWD/mount " /proc/mounts; do
        kill -0 "$daemon" || exit
        sleep 0.1
    done
}

mkdir store mount
exec 9<mount
start_daemon -o attr_timeout=2,entry_timeout=2
touch /proc/self/fd/9/beneath

echo "== names"
mkdir -p mount/a/b
echo one >mount/a/b/file
ln mount/a/b/file mount/hard
ln -s c/b/../../../store/hard mount/outward
mv mount/a mount/c
cat mount/c/b/file mount/outward
rmdir mount/c
ln mount/hard other-device
(cd mount/c/b && mv ../../c ../../d && env pwd -P | grep -o 'mount/.*')
ls mount /proc/self/fd/9/

echo "== data and attributes"
seq 200000 >mount/long
echo end >>mount/long
cmp mount/long store/long && tail -n 2 mount/long
truncate -s 5 mount/hard
chmod 640 mount/hard
touch -d @1000000 mount/hard
stat -c '%s %a %h %Y' mount/hard store/hard
cp /bin/echo mount/program
mount/program a program runs
flock mount/long flock -n mount/long true || echo the lock is held

echo "== readers of one descriptor get each byte once"
{ cat <&3 & cat <&3; wait; } 3<mount/long | wc -c

echo "== a removed file stays open"
{ rm mount/long; head -n 1; } <mount/long

echo "== attributes are cached until they expire"
echo short >store/cached
stat -c %s mount/cached
echo longer >>store/cached
stat -c %s mount/cached
sleep 2.5
stat -c %s mount/cached

echo "== a frozen daemon holds its callers, and a signal ends one"
kill -STOP "$daemon"
sleep 0.2
timeout 0.5 mkdir mount/never
echo "timeout exits with $?"
mkdir mount/late &
sleep 0.5
ls -d store/late
kill -CONT "$daemon"
wait $!
ls -d store/late store/never

echo "== a mount in use stays"
umount mount <mount/cached 2>&1 | grep -o 'target is busy'

echo "== a killed daemon aborts a waiting call, and refuses later ones"
kill -STOP "$daemon"
sleep 0.2
stat -f mount &
sleep 0.5
kill -KILL "$daemon"
wait $!
stat -f mount
fusermount3 -u mount
rm -v mount/beneath

echo "== a daemon ends with its mount"
start_daemon -o ro
touch mount/new
umount mount
sleep 0.5
kill -0 "$daemon" 2>/dev/null || echo it has ended

echo "== answers through a pipe"
python3 "$(dirname "$0")/splice.py"
