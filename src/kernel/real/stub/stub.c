// The real process behind the address space of an executable. It has one thread and no policy: it runs the registers that the
// simulator gives it until a fault or a system call that it cannot answer, and hands them back. ../space.rs is the other side.
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <time.h>
#include <ucontext.h>

#include "channel.h"

#pragma GCC visibility push(hidden)
extern char stub_begin[], stub_text_end[], stub_end[], sigreturn_now[], copy_may_fault[], copy_ended[];
_Noreturn void load_registers(const word *registers);
// Reads or writes the guest's memory. Returns 0 if that faults.
int try_copy(void *to, word from, word len);
#pragma GCC visibility pop

#include "inputs.h"
#include "shortcuts.h"

enum { TRAP_FLAG = 1 << 8, RESUME_FLAG = 1 << 16, TICK_US = 20000 };
enum { SET_DISPATCH = 59, SET_CPUID = 0x1012, HAS_RESTORER = 0x04000000 };
// Offsets in the XSAVE area of a signal frame.
enum { FEATURES = 472, FLOAT_LEN = 480 };
#define NATIVE_CALL 0xc000003eu
#define ADDRESSES_END 0x7ffffffff000ul

__attribute__((used, aligned(16))) static char first_stack[1 << 12];
static char signal_stack[1 << 16];
static word features;

static long sys(long number, word a, word b, word c, word d, word e, word f) {
    register word r10 __asm__("r10") = d, r8 __asm__("r8") = e, r9 __asm__("r9") = f;
    __asm__ volatile("syscall" : "+a"(number) : "D"(a), "S"(b), "d"(c), "r"(r10), "r"(r8), "r"(r9) : "rcx", "r11", "memory");
    return number;
}

// The simulator reads the exit code as an errno.
static long must(long result) {
    if (result < 0) sys(SYS_exit_group, -result, 0, 0, 0, 0, 0);
    return result;
}

static void copy(void *to, const void *from, word len) {
    __asm__ volatile("rep movsb" : "+D"(to), "+S"(from), "+c"(len) : : "memory");
}

// Sets up what a fork does not inherit.
static void attach(long channel, word parent) {
    word tick[] = {0, TICK_US, 0, TICK_US};
    must(sys(SYS_mmap, (word)CHANNEL, sizeof *CHANNEL, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_FIXED, channel, 0));
    sys(SYS_close, channel, 0, 0, 0, 0, 0);
    must(sys(SYS_prctl, PR_SET_PDEATHSIG, SIGKILL, 0, 0, 0, 0));
    if (!parent) parent = CHANNEL->simulator;
    if ((word)sys(SYS_getppid, 0, 0, 0, 0, 0, 0) != parent) must(-3);
    CHANNEL->parent = parent;
    // Yama lets only ancestors read memory, and a branch of the simulator is a sibling.
    sys(SYS_prctl, PR_SET_PTRACER, CHANNEL->simulator, 0, 0, 0, 0);
    must(sys(SYS_setitimer, 1, (word)tick, 0, 0, 0, 0));
    must(sys(SYS_prctl, SET_DISPATCH, 1, (word)stub_begin, stub_text_end - stub_begin, 0, 0));
}

static int is_own_turn(void) { return __atomic_load_n(&CHANNEL->turn, __ATOMIC_SEQ_CST) == STUB; }

static void hand_over(void) {
    word yields = CHANNEL->yields;
    __atomic_store_n(&CHANNEL->turn, SIMULATOR, __ATOMIC_SEQ_CST);
    if (__atomic_load_n(&CHANNEL->sleeps[SIMULATOR], __ATOMIC_SEQ_CST)) sys(SYS_futex, (word)&CHANNEL->turn, 1, 1, 0, 0, 0);

    // The next turn is most often this process's again. ../yielding.rs explains the rest.
    if (yields && !is_own_turn()) sys(SYS_sched_yield, 0, 0, 0, 0, 0, 0);
    if (is_own_turn()) return;

    __atomic_store_n(&CHANNEL->sleeps[STUB], 1, __ATOMIC_SEQ_CST);
    while (!is_own_turn()) sys(SYS_futex, (word)&CHANNEL->turn, 0, SIMULATOR, 0, 0, 0);
    CHANNEL->sleeps[STUB] = 0;
}

// Maps the file at `path`, or forks with that file as the child's channel.
static long with_file(const word *args) {
    word parent = CHANNEL->parent, group = args[0];
    int forks = CHANNEL->order == FORK;
    long file = sys(SYS_open, (word)CHANNEL->path, args[6], 0, 0, 0, 0), result = file;
    if (file < 0) return result;
    if (forks) result = sys(SYS_clone, CLONE_PARENT | SIGCHLD, 0, 0, 0, 0, 0);
    else result = sys(SYS_mmap, args[0], args[1], args[2], args[3], file, args[5]);
    if (forks && result == 0) {
        sys(SYS_setpgid, 0, group, 0, 0, 0, 0);
        attach(file, parent);
    } else {
        sys(SYS_close, file, 0, 0, 0, 0, 0);
    }
    return result;
}

static long carry_out(const word *a) {
    if (CHANNEL->order == CALL) return sys(a[6], a[0], a[1], a[2], a[3], a[4], a[5]);
    if (CHANNEL->order == PEEK) return try_copy(CHANNEL->transfer, a[0], a[1]) ? 0 : -EFAULT;
    if (CHANNEL->order == POKE) return try_copy((void *)a[0], (word)CHANNEL->transfer, a[1]) ? 0 : -EFAULT;
    return with_file(a);
}

static void serve(void) {
    for (hand_over(); CHANNEL->order != RUN; hand_over()) CHANNEL->result = carry_out(CHANNEL->args);
}

// Leaves the handler without `sigreturn`, which saves a system call. No signal is blocked in it.
_Noreturn static void resume(const word *registers, const char *floats) {
    __asm__ volatile("xrstor64 (%0)" : : "r"(floats), "a"((unsigned)features), "d"(features >> 32) : "memory");
    load_registers(registers);
}

static void answer_baseline_cpuid(word *r) {
    struct leaf found = {0};
    for (word i = 0; i < CHANNEL->leaves_len; i++) {
        const struct leaf *leaf = &CHANNEL->leaves[i];
        int has_subleaf = leaf->subleaf == ~0u || leaf->subleaf == (unsigned)r[REG_RCX];
        if (leaf->number == (unsigned)r[REG_RAX] && has_subleaf) found = *leaf;
    }
    r[REG_RAX] = found.a, r[REG_RBX] = found.b, r[REG_RCX] = found.c, r[REG_RDX] = found.d, r[REG_RIP] += 2;
}

// On a machine without the baseline, it only hides which core runs, and the instructions whose results differ between runs.
static void answer_cpuid(word *r) {
    unsigned leaf = r[REG_RAX], part = r[REG_RCX], a = leaf, b, c = part, d;
    sys(SYS_arch_prctl, SET_CPUID, 1, 0, 0, 0, 0);
    __asm__ volatile("cpuid" : "+a"(a), "=b"(b), "+c"(c), "=d"(d));
    sys(SYS_arch_prctl, SET_CPUID, 0, 0, 0, 0, 0);
    if (leaf == 1) b &= 0xffffff, c &= ~(1u << 30);                                                // APIC ID; RDRAND
    if (leaf == 7 && part == 0) b &= ~(1u << 4 | 1u << 11 | 1u << 18), c &= ~(1u << 5 | 1u << 22); // HLE, RTM, RDSEED; WAITPKG, RDPID
    if (leaf == 0xb || leaf == 0x1f || leaf == 0x80000026) d = 0;
    if (leaf == 0x8000001e) a = c = 0, b &= ~0xffu;
    r[REG_RAX] = a, r[REG_RBX] = b, r[REG_RCX] = c, r[REG_RDX] = d, r[REG_RIP] += 2;
}

// A real counter never steps evenly, and the entropy source of aws-lc aborts if it does. The noise is smaller than a step.
static word with_noise(word time) {
    word mixed = time * 0x9e3779b97f4a7c15;
    mixed = (mixed ^ mixed >> 30) * 0xbf58476d1ce4e5b9;
    return time + (mixed >> 32) % READING_NS;
}

// Answers what needs no simulator.
static int answer(int signal, const siginfo_t *info, word *r) {
    const unsigned char *code = (const unsigned char *)r[REG_RIP];
    if (CHANNEL->readings < MOST_READINGS && signal == SIGSYS && r[REG_RAX] == SYS_gettid) {
        r[REG_RAX] = CHANNEL->thread, CHANNEL->readings++, CHANNEL->program_has_read = 1;
        return 1;
    }
    if (signal == SIGSYS) return take_shortcut(r);
    if (signal != SIGSEGV || info->si_code != SI_KERNEL || code[0] != 0x0f) return 0;
    if (code[1] == 0xa2 && CHANNEL->leaves_len) return answer_baseline_cpuid(r), 1;
    if (code[1] == 0xa2) return answer_cpuid(r), 1;
    int rdtscp = code[1] == 1 && code[2] == 0xf9;
    if (code[1] != 0x31 && !rdtscp) return 0;
    if (r[REG_RIP] < LOADER_START || r[REG_RIP] >= LOADER_END) CHANNEL->program_has_read = 1;
    word now = with_noise(read_clock(0));
    r[REG_RAX] = (unsigned)now, r[REG_RDX] = now >> 32, r[REG_RIP] += 2 + rdtscp;
    if (rdtscp) r[REG_RCX] = 0;
    // A loop on the counter must let time pass: no signal has number 0.
    return CHANNEL->readings < MOST_READINGS ? 1 : -1;
}

static void on_signal(int signal, siginfo_t *info, ucontext_t *context) {
    word *r = (word *)context->uc_mcontext.gregs;
    const char *floats = (const char *)context->uc_mcontext.fpregs, *at = (const char *)r[REG_RIP];
    if (signal == SIGVTALRM) {
        if ((at >= stub_begin && at < stub_text_end) || r[REG_EFL] & TRAP_FLAG || ++CHANNEL->ticks < CHANNEL->stop_at) return;
    }
    if (at == copy_may_fault) {
        r[REG_RIP] = (word)copy_ended;
        return;
    }
    // These flags depend on real interrupts and on single steps. `syscall` copies them to r11.
    r[REG_EFL] &= ~(word)RESUME_FLAG;
    if (signal == SIGSYS) r[REG_R11] &= ~(word)(TRAP_FLAG | RESUME_FLAG);
    if (signal == SIGSYS && info->si_arch != NATIVE_CALL) signal = SIGILL;
    features = *(const word *)(floats + FEATURES);
    int answered = answer(signal, info, r);
    if (answered > 0) resume(r, floats);
    if (signal == SIGSYS) copy_inputs(r);
    CHANNEL->signal = answered ? 0 : signal, CHANNEL->code = info->si_code, CHANNEL->address = (word)info->si_addr;
    CHANNEL->float_len = *(const unsigned *)(floats + FLOAT_LEN);
    if (CHANNEL->float_len == 0 || CHANNEL->float_len > sizeof CHANNEL->floats) must(-95);
    copy(CHANNEL->registers, r, sizeof CHANNEL->registers);
    copy(CHANNEL->floats, floats, CHANNEL->float_len);
    __asm__ volatile("rdfsbase %0" : "=r"(CHANNEL->fs));
    serve();
    __asm__ volatile("wrfsbase %0" : : "r"(CHANNEL->fs));
    resume(CHANNEL->registers, CHANNEL->floats);
}

// The channel is standard input.
__attribute__((used)) static void start(void) {
    static const int signals[] = {SIGSYS, SIGSEGV, SIGBUS, SIGILL, SIGFPE, SIGTRAP, SIGVTALRM};
    word stack[] = {(word)signal_stack, 0, sizeof signal_stack}, none[] = {0, 0};
    word action[] = {(word)on_signal, SA_SIGINFO | SA_ONSTACK | SA_NODEFER | SA_RESTART | HAS_RESTORER, (word)sigreturn_now, 0};
    // Linux's stack and vDSO go, so the simulator chooses every address.
    sys(SYS_munmap, 0, (word)stub_begin, 0, 0, 0, 0);
    sys(SYS_munmap, (word)stub_end, ADDRESSES_END - (word)stub_end, 0, 0, 0, 0);
    attach(0, 0);
    sys(SYS_close_range, 0, ~0u, 0, 0, 0, 0);
    sys(SYS_prctl, PR_SET_NAME, (word) "stormglass-stub", 0, 0, 0, 0);
    sys(SYS_setrlimit, 4, (word)none, 0, 0, 0, 0); // no core dumps
    must(sys(SYS_sigaltstack, (word)stack, 0, 0, 0, 0, 0));
    for (int i = 0; i < 7; i++) must(sys(SYS_rt_sigaction, signals[i], (word)action, 0, 8, 0, 0));
    must(sys(SYS_rt_sigprocmask, SIG_SETMASK, (word)none, 0, 8, 0, 0));
    must(sys(SYS_prctl, PR_SET_TSC, PR_TSC_SIGSEGV, 0, 0, 0, 0));
    // Not every processor can trap `cpuid`.
    sys(SYS_arch_prctl, SET_CPUID, 0, 0, 0, 0, 0);
    __builtin_trap();
}

// `registers` has the order of `gregs`.
__asm__(".text\n"
        ".globl _start\n"
        "_start: lea first_stack+4096(%rip), %rsp; call start\n"
        "sigreturn_now: mov $15, %eax; syscall; ud2\n"
        "try_copy: mov %rdx, %rcx; xor %eax, %eax\n"
        "copy_may_fault: rep movsb; inc %eax\n"
        "copy_ended: ret\n"
        "load_registers:\n"
        "mov %ss, %eax; push %rax; push 120(%rdi); push 136(%rdi); mov %cs, %eax; push %rax; push 128(%rdi)\n"
        "mov 0(%rdi), %r8; mov 8(%rdi), %r9; mov 16(%rdi), %r10; mov 24(%rdi), %r11\n"
        "mov 32(%rdi), %r12; mov 40(%rdi), %r13; mov 48(%rdi), %r14; mov 56(%rdi), %r15\n"
        "mov 72(%rdi), %rsi; mov 80(%rdi), %rbp; mov 88(%rdi), %rbx; mov 96(%rdi), %rdx\n"
        "mov 104(%rdi), %rax; mov 112(%rdi), %rcx; mov 64(%rdi), %rdi\n"
        "iretq");
