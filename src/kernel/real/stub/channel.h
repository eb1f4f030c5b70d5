// The memory that a stub shares with the simulator. `Channel` in ../space.rs has the same layout.
typedef unsigned long word;

enum { SIMULATOR, STUB };
enum { RUN, CALL, MAP, FORK, PEEK, POKE };
enum { MOST_READINGS = 200, READING_NS = 50, NS = 1000000000 };
enum { MOST_CALLS = 16, MOST_WAITERS = 512, MOST_LEAVES = 40 };

// ../shortcuts.rs explains these two.
struct offer {
    word calls, now, busy_until, quiet_until, slack;
    int empty_epoll, drained_socket;
    struct lookup {
        word number, args[4];
    } failed_lookup;
};

struct answered {
    word number, args[6];
    long result;
    word readings, clock, sleep;
};

struct start {
    word number, instruction, stack, clock;
};

struct input {
    word address, len;
    char bytes[4096];
};

// ../baseline.rs explains it.
struct leaf {
    unsigned number, subleaf, a, b, c, d;
};

struct channel {
    unsigned turn, sleeps[2], order;
    word yields, args[7], result, simulator, parent, program_has_read;
    word signal, code, address, clocks[2], readings, ticks, stop_at, thread;
    struct start start;
    word float_len, fs, registers[18];
    char path[64];
    struct offer offer;
    word waiters_len, answered_len;
    struct answered answered[MOST_CALLS];
    word waiters[MOST_WAITERS];
    struct input inputs[2];
    word leaves_len;
    struct leaf leaves[MOST_LEAVES];
    _Alignas(64) char floats[16384];
    char transfer[65536];
};

#define CHANNEL ((struct channel *)0x700001000000)

// As `LOADER` in ../../linux/exe/load.rs.
#define LOADER_START 0x6fff80000000
#define LOADER_END 0x6fffc0000000

// The index of a clock in `clocks`; -1 if only the simulator can read it now. A loader asks for none.
static inline int clock_index(word id) {
    if (CHANNEL->readings >= MOST_READINGS || id > 7 || id == 2 || id == 3) return -1;
    CHANNEL->program_has_read = 1;
    return id == 0 || id == 5;
}

// Each reading is later than the last.
static inline word read_clock(int index) {
    CHANNEL->readings++;
    CHANNEL->clocks[0] += READING_NS;
    CHANNEL->clocks[1] += READING_NS;
    return CHANNEL->clocks[index];
}
