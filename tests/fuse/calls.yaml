name: fuse-calls
about: Ordinary programs on a mount of bindfs print what they print on Linux.
image:
  packages: [bindfs, fuse3, mount, python3]
files:
  /calls.sh: {from: calls.sh}
  /splice.py: {from: splice.py}
  /calls.txt: {from: calls.txt}
servers:
  - {hosts: [machine], command: [sleep, infinity]}
for: 1s
checks:
  - {hosts: [machine], directory: /test, command: [sh, -c, bash /calls.sh | diff /calls.txt -]}
