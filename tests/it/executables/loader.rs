//! A program that starts again and again is a copy of an earlier start. These tests need glibc 2.34 or later.

use std::process::Command;

use super::{Place, assert_has};

const LIBRARY: &str = "int release(void) { return RELEASE; }";

const PROGRAM: &str = r#"
#define _GNU_SOURCE
#include <pthread.h>
#include <stdio.h>
#include <sys/auxv.h>
#include <unistd.h>

int release(void);

static void *outlive(void *first) {
    // The kernel wakes this thread only if it knows where the first one keeps its ID.
    if (pthread_join(*(pthread_t *)first, 0)) _exit(2);
    printf("release %d, random %lx\n", release(), *(long *)getauxval(AT_RANDOM));
    return 0;
}

int main(void) {
    static pthread_mutex_t lock = PTHREAD_ERRORCHECK_MUTEX_INITIALIZER_NP;
    pthread_mutex_lock(&lock);
    if (lock.__data.__owner != gettid()) return 1;

    static pthread_t first, second;
    first = pthread_self();
    pthread_create(&second, 0, outlive, &first);
    pthread_exit(0);
}
"#;

/// The loader searches `new` first. The library comes there, changes in its place, and goes again.
const SCRIPT: &str = r#"
set -e
export LD_LIBRARY_PATH=/tmp/new:/old
starts() { for _ in 1 2 3 4; do /program >>/tmp/out; done; }
starts
mkdir /tmp/new && cp /release-2.so /tmp/new/librelease.so && starts
cat /old/librelease.so >/tmp/new/librelease.so && starts
rm /tmp/new/librelease.so && starts

# With no free descriptor, the loader cannot open a library.
limited() { sh -c "exec $1; ulimit -n 5; exec /program" >/dev/null 2>&1; }
for _ in 1 2 3; do limited '3<&0'; done
if limited '3<&0 4<&0'; then exit 1; fi

cp /release-2.so /old/librelease.so && starts

test "$(cut -c 9 /tmp/out | tr -d '\n')" = 11112222111111112222
test "$(sort -u /tmp/out | wc -l)" = 20
"#;

/// Its resolver reads the clock while the loader runs.
const RESOLVER: &str = r#"
#include <stdio.h>
#include <x86intrin.h>

static unsigned long long resolved_at;
static int nothing(void) { return 0; }
static int (*resolve(void))(void) { resolved_at = __rdtsc(); return nothing; }
int chosen(void) __attribute__((ifunc("resolve")));

int main(void) { printf("%llu\n", resolved_at); return chosen(); }
"#;

const SCENARIO: &str = "
name: s
image:
  paths: [/bin/sh, /bin/sleep, /bin/mkdir, /bin/cp, /bin/cat, /bin/rm, /usr/bin/cut, /usr/bin/tr, /usr/bin/sort, /usr/bin/wc]
  copy: {/program: program, /old/librelease.so: librelease.so, /release-2.so: release-2.so, /check.sh: check.sh}
for: 1s
servers: [{hosts: [db], command: [sleep, '99']}]
checks: [{hosts: [check], command: [sh, /check.sh]}]
";

#[cfg_attr(feature = "all-tests", test)]
fn a_copy_of_a_start_has_its_own_thread_its_own_random_bytes_and_the_present_libraries() {
    let place = Place::new(SCENARIO).with("program.c", PROGRAM).with("release.c", LIBRARY).with("check.sh", SCRIPT);

    // glibc loads libgcc for `pthread_exit`, so the image must have it.
    for words in [
        "-shared -DRELEASE=1 -o librelease.so release.c",
        "-shared -DRELEASE=2 -o release-2.so release.c",
        "-o program program.c -L. -lrelease -Wl,--no-as-needed -lgcc_s",
    ] {
        let mut compiler = Command::new("cc");
        compiler.args(words.split(' ')).current_dir(&place.0);
        Place::ends(0, compiler);
    }

    let mut traced = place.command("run s.yaml --trace trace");
    traced.env("STORMGLASS_STRACE", "1");
    Place::ends(0, traced);
    assert_has(&place.read("trace"), &["a copy of an earlier start"]);

    place.exits(0, "check s.yaml --seeds 0..2");
}

#[cfg_attr(feature = "all-tests", test)]
fn each_start_has_the_time_that_its_own_resolver_has_read() {
    let script = "for _ in 1 2 3 4 5; do /program; sleep 1; done >/tmp/out; test $(sort -u /tmp/out | wc -l) = 5";
    let scenario = SCENARIO.replace("/old/librelease.so: librelease.so, /release-2.so: release-2.so, ", "");
    let place = Place::new(&scenario).with("program.c", RESOLVER).with("check.sh", script);

    let mut compiler = Command::new("cc");
    compiler.args(["-o", "program", "program.c"]).current_dir(&place.0);
    Place::ends(0, compiler);
    place.exits(0, "run s.yaml");
}
