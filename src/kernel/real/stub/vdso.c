// Replaces Linux's vDSO: the simulated clocks without a trap.
#include "channel.h"

static long get_time(long id, word *into) {
    int index = clock_index(id);
    if (index < 0) {
        long result = 228; // clock_gettime
        __asm__ volatile("syscall" : "+a"(result) : "D"(id), "S"(into) : "rcx", "r11", "memory");
        return result;
    }
    word now = read_clock(index);
    into[0] = now / NS;
    into[1] = now % NS;
    return 0;
}

long __vdso_clock_gettime(int id, word *into) { return get_time(id, into); }

long __vdso_gettimeofday(word *into, word *zone) {
    if (zone) *zone = 0;
    if (into && get_time(0, into) == 0) into[1] /= 1000;
    return 0;
}

long __vdso_time(word *into) {
    word now[2];
    get_time(0, now);
    if (into) *into = now[0];
    return now[0];
}
