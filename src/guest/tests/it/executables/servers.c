// What ordinary servers need. Each case prints what the kernel did, and the tests compare that with the real kernel's answer.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/inotify.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/msg.h>
#include <sys/resource.h>
#include <sys/sem.h>
#include <sys/shm.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <sys/un.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define SHOW(call) do { long result = (long)(call); printf("%s = %ld %s\n", #call, result, result < 0 ? strerror(errno) : ""); } while (0)
// Runs statements in a child, and waits for it.
#define IN_CHILD(...) do { if (!fork()) { __VA_ARGS__; _exit(0); } wait(NULL); } while (0)

static char text[4096];

static int new_file(const char *name) { return open(name, O_RDWR | O_CREAT, 0644); }

static int events(int fd, int milliseconds) {
    struct pollfd one = {fd, POLLIN};
    poll(&one, 1, milliseconds);
    return one.revents;
}

static struct stat status_of(int fd) {
    struct stat status;
    fstat(fd, &status);
    return status;
}

static void system_v(void) {
    struct shmid_ds status;
    int segment = shmget(IPC_PRIVATE, 100, 0600);
    int *shared = shmat(segment, NULL, 0);
    IN_CHILD(*shared = 7; shmctl(segment, IPC_STAT, &status); SHOW(status.shm_nattch));
    SHOW(*shared);
    SHOW(shmctl(segment, IPC_RMID, NULL));
    SHOW(shmctl(segment, IPC_STAT, &status));
    SHOW(status.shm_nattch * 1000 + status.shm_segsz);
    SHOW(shmdt(shared));
    SHOW(shmctl(segment, IPC_STAT, &status));

    int set = semget(IPC_PRIVATE, 2, 0600);
    struct sembuf both[] = {{0, -1, SEM_UNDO}, {1, -1, IPC_NOWAIT}};
    SHOW(semctl(set, 0, SETVAL, 1));
    SHOW(semop(set, both, 2));
    IN_CHILD(SHOW(semop(set, both, 1)); SHOW(semtimedop(set, both, 1, &(struct timespec){0, 1000})));
    SHOW(semctl(set, 0, GETVAL));
    SHOW(semctl(set, 0, IPC_RMID));

    int queue = msgget(IPC_PRIVATE, 0600);
    struct { long kind; char text[8]; } message;
    for (message.kind = 3; message.kind > 0; message.kind--) SHOW(msgsnd(queue, &message, message.kind, 0));
    SHOW(msgrcv(queue, &message, 8, -2, 0));
    SHOW(msgrcv(queue, &message, 1, 0, 0));
    SHOW(msgrcv(queue, &message, 8, 9, IPC_NOWAIT));
    SHOW(msgctl(queue, IPC_RMID, NULL));
}

static void unix_sockets(void) {
    int kinds[] = {SOCK_STREAM, SOCK_DGRAM, SOCK_SEQPACKET};
    for (int i = 0; i < 3; i++) {
        int pair[2], ends[2];
        socketpair(AF_UNIX, kinds[i] | SOCK_NONBLOCK, 0, pair);
        pipe(ends);

        struct { struct cmsghdr header; int fds[2]; } control = {{CMSG_LEN(8), SOL_SOCKET, SCM_RIGHTS}, {ends[1], ends[1]}};
        struct iovec bytes = {text, 2};
        struct msghdr message = {.msg_iov = &bytes, .msg_iovlen = 1, .msg_control = &control, .msg_controllen = sizeof control};
        SHOW(sendmsg(pair[0], &message, 0));
        SHOW(write(pair[0], "later", 5));
        close(ends[1]);
        SHOW(events(ends[0], 0));

        bytes.iov_len = 99;
        message.msg_controllen = CMSG_LEN(4);
        SHOW(recvmsg(pair[1], &message, 0));
        SHOW(message.msg_flags);
        close(control.fds[0]);
        SHOW(events(ends[0], 0));

        while (write(pair[0], text, sizeof text) > 0) {}
        SHOW(errno);
    }

    struct sockaddr_un address = {AF_UNIX, "socket"};
    struct ucred peer;
    int listener = socket(AF_UNIX, SOCK_STREAM, 0);
    bind(listener, (void *)&address, sizeof address);
    listen(listener, 0);
    for (int i = 0; i < 2; i++) IN_CHILD(SHOW(connect(socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0), (void *)&address, sizeof address)));
    getsockopt(accept(listener, NULL, NULL), SOL_SOCKET, SO_PEERCRED, &peer, &(socklen_t){sizeof peer});
    SHOW(peer.pid != getpid() && peer.uid == geteuid());
}

static int bound(int kind, int option, struct sockaddr_in *address) {
    int fd = socket(AF_INET, kind, 0);
    setsockopt(fd, SOL_SOCKET, option, &(int){1}, sizeof(int));
    SHOW(bind(fd, (void *)address, sizeof *address));
    getsockname(fd, (void *)address, &(socklen_t){sizeof *address});
    return fd;
}

static void ports(void) {
    struct sockaddr_in address = {AF_INET, 0, {htonl(INADDR_LOOPBACK)}};
    int first = bound(SOCK_STREAM, SO_REUSEADDR, &address);
    int second = bound(SOCK_STREAM, SO_REUSEADDR, &address);
    SHOW(listen(second, 1));
    SHOW(listen(first, 1));

    address.sin_port = 0;
    first = bound(SOCK_STREAM, SO_REUSEPORT, &address);
    second = bound(SOCK_STREAM, SO_REUSEPORT, &address);
    SHOW(listen(first, 64) + listen(second, 64));
    bound(SOCK_STREAM, SO_REUSEADDR, &address);

    int client;
    for (int i = 0; i < 40; i++) connect(client = socket(AF_INET, SOCK_STREAM, 0), (void *)&address, sizeof address);
    SHOW(events(first, 1000) + events(second, 1000));

    struct tcp_info info;
    SHOW(getsockopt(client, IPPROTO_TCP, TCP_INFO, &info, &(socklen_t){sizeof info}));
    SHOW(info.tcpi_state);
    SHOW(ioctl(client, FIOASYNC, &(int){0}));

    char row[40];
    int rows = 0;
    sprintf(row, "0100007F:%04X 00000000:0000 0A", ntohs(address.sin_port));
    for (FILE *table = fopen("/proc/net/tcp", "r"); fgets(text, sizeof text, table);) rows += !!strstr(text, row);
    SHOW(rows > 0);

    // Nobody reads, so the window stays shut.
    setsockopt(client, IPPROTO_TCP, TCP_USER_TIMEOUT, &(int){200}, sizeof(int));
    while (send(client, text, sizeof text, MSG_NOSIGNAL) > 0) {}
    SHOW(events(client, 0) & POLLHUP);
}

static void pipes(void) {
    SHOW(mkfifo("fifo", 0600));
    SHOW(open("fifo", O_WRONLY | O_NONBLOCK));

    int reader = open("fifo", O_RDONLY | O_NONBLOCK);
    SHOW(events(reader, 0));
    IN_CHILD(write(open("fifo", O_WRONLY), "one", 3));
    SHOW(events(reader, 0));
    close(reader);

    if (!fork()) _exit(write(open("fifo", O_WRONLY), "four", 4));
    SHOW(read(open("fifo", O_RDONLY), text, 99));

    int one[2], other[2];
    pipe(one);
    pipe(other);
    SHOW(status_of(one[0]).st_ino == status_of(one[1]).st_ino);
    SHOW(status_of(one[0]).st_ino == status_of(other[0]).st_ino);
}

static void pages_in_pipes(void) {
    static _Alignas(4096) char pages[3 * 4096];
    struct iovec words[] = {{"one ", 4}, {"two", 3}}, large = {pages, sizeof pages}, into = {text, 99};
    int ends[2];
    pipe(ends);

    SHOW(vmsplice(ends[1], words, 2, 0));
    SHOW(vmsplice(ends[0], &into, 1, 0));
    puts(text);
    SHOW(vmsplice(ends[0], &into, 1, SPLICE_F_NONBLOCK));
    SHOW(vmsplice(ends[1], words, 2, 0x100));
    SHOW(vmsplice(new_file("no pipe"), words, 2, 0));

    SHOW(fcntl(ends[1], F_SETPIPE_SZ, 2 * 4096));
    SHOW(vmsplice(ends[1], &large, 1, 0));
    SHOW(vmsplice(ends[1], &large, 1, SPLICE_F_NONBLOCK));

    if (!fork()) _exit(usleep(50000) + read(ends[0], pages, 4096));
    SHOW(vmsplice(ends[1], &large, 1, 0));
    wait(NULL);

    signal(SIGPIPE, SIG_IGN);
    close(ends[0]);
    SHOW(vmsplice(ends[1], words, 2, 0));
}

static void large_pipe(void) {
    int ends[2];
    pipe(ends);
    printf("%d\n", fcntl(ends[1], F_SETPIPE_SZ, (1 << 20) + 4096));
}

static void watches(void) {
    int fd = inotify_init1(IN_NONBLOCK);
    mkdir("watched", 0755);
    SHOW(inotify_add_watch(fd, "watched", IN_ALL_EVENTS));

    int file = new_file("watched/new");
    write(file, "x", 1);
    rename("watched/new", "watched/moved");
    fchmod(file, 0600);
    close(file);
    mkdir("watched/inner", 0755);
    rmdir("watched/inner");
    unlink("watched/moved");
    rmdir("watched");

    char *end = text + read(fd, text, sizeof text);
    for (struct inotify_event *event = (void *)text; (char *)event < end; event = (void *)(event->name + event->len)) {
        printf("%#x %s\n", event->mask, event->len ? event->name : "");
    }
}

static void holes(void) {
    int fd = memfd_create("holes", 0);
    SHOW(ftruncate(fd, 1L << 33));
    SHOW(status_of(fd).st_blocks);
    SHOW(pwritev2(fd, &(struct iovec){"data", 4}, 1, 1L << 32, RWF_DSYNC));
    SHOW(lseek(fd, 0, SEEK_DATA));

    char *shared = mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    char *private = mmap(NULL, 4096, PROT_READ, MAP_PRIVATE, fd, 0);
    *shared = 1;
    SHOW(*private);
    mprotect(private, 4096, PROT_READ | PROT_WRITE);
    *private = 2;
    SHOW(*shared);

    sprintf(text, "/proc/self/fd/%d", fd);
    SHOW(read(open(text, O_RDONLY), text, 1) == 1 && *text == 1);
    SHOW(fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 0, 4096));
    SHOW(*shared);
    munmap(shared, 4096);
    SHOW(msync(shared, 4096, MS_SYNC));
}

static void names(void) {
    mkdir("old", 0755);
    symlink("old", "link");
    SHOW(rmdir("old/."));
    SHOW(rmdir("link/"));
    SHOW(new_file("missing/"));

    int directory = open("old", O_RDONLY);
    chdir("old");
    int file = new_file("caf\xe9");
    SHOW(rename("../old", "../new"));
    SHOW(fsync(directory));
    puts(strrchr(getcwd(text, sizeof text), '/'));
    sprintf(text, "/proc/self/fd/%d", file);
    SHOW(status_of(open(text, O_RDONLY)).st_ino == status_of(file).st_ino);

    DIR *list = opendir(".");
    readdir(list);
    long position = telldir(list);
    strcpy(text, readdir(list)->d_name);
    seekdir(list, position);
    SHOW(strcmp(text, readdir(list)->d_name));
}

static void *lock_and_end(void *mutex) { return pthread_mutex_lock(mutex), NULL; }

static void locks(void) {
    pthread_t thread;
    pthread_mutexattr_t attributes;
    pthread_mutex_t *mutex = mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_SHARED, open("/dev/zero", O_RDWR), 0);
    pthread_mutexattr_init(&attributes);
    pthread_mutexattr_setrobust(&attributes, PTHREAD_MUTEX_ROBUST);
    pthread_mutexattr_setpshared(&attributes, PTHREAD_PROCESS_SHARED);
    pthread_mutex_init(mutex, &attributes);
    pthread_create(&thread, NULL, lock_and_end, mutex);
    pthread_join(thread, NULL);
    IN_CHILD(SHOW(pthread_mutex_lock(mutex)); pthread_mutex_consistent(mutex));
    SHOW(pthread_mutex_lock(mutex));

    int fd = new_file("locked");
    struct flock found = {F_RDLCK};
    for (int byte = 0; byte < 3; byte++) fcntl(fd, F_SETLK, &(struct flock){F_WRLCK, SEEK_SET, byte, 1});
    IN_CHILD(fcntl(fd, F_GETLK, &found); SHOW(found.l_len); SHOW(found.l_pid == getppid()));
    SHOW(fcntl(open("/proc/self/exe", O_RDONLY), F_SETLK, &found));
}

static void signals(void) {
    int status;
    pid_t child = fork();
    if (!child) _exit(raise(SIGSTOP) + 5);
    waitpid(child, &status, WUNTRACED);
    SHOW(status);
    kill(child, SIGCONT);
    waitpid(child, &status, 0);
    SHOW(status);

    sigset_t all;
    sigfillset(&all);
    sigprocmask(SIG_BLOCK, &all, NULL);
    int fd = signalfd(-1, &all, 0);
    IN_CHILD(
        setrlimit(RLIMIT_FSIZE, &(struct rlimit){3, 3});
        int file = new_file("limited");
        for (int i = 0; i < 2; i++) SHOW(write(file, "data", 4));
        SHOW(events(fd, 0));
        signal(SIGXFSZ, SIG_IGN);
        SHOW(events(fd, 0))
    );
}

// A waiter's operation is carried out by the call that lets it go on.
static void waiters(void) {
    int set = semget(IPC_PRIVATE, 1, 0600);
    semctl(set, 0, SETVAL, 1);
    pid_t child = fork();
    if (!child) _exit(semop(set, &(struct sembuf){0, 0, 0}, 1) ? 1 : 7);

    int handle = syscall(SYS_pidfd_open, child, 0);
    while (semctl(set, 0, GETZCNT) == 0) usleep(1000);
    SHOW(events(handle, 0));
    semctl(set, 0, SETVAL, 0);
    semctl(set, 0, SETVAL, 1);
    semctl(set, 0, IPC_RMID);

    siginfo_t info;
    SHOW(events(handle, -1) & POLLIN);
    SHOW(waitid(3 /* P_PIDFD */, handle, &info, WEXITED));
    SHOW(info.si_status);
    SHOW(syscall(SYS_pidfd_send_signal, handle, SIGTERM, NULL, 0));
}

// The remaining cases need faults or root, so they run only in the simulator.
static void jail(void) {
    mkdir("/jail", 0700);
    mkdir("/jail/inner", 0700);
    symlink("/../inner", "/jail/link");
    chroot("/jail");
    chdir("/link");
    IN_CHILD(printf("%s %d\n", getcwd(NULL, 0), access("../../jail", F_OK)));
}
static void wall_deadline(void) {
    struct timespec before, after, deadline = {time(NULL) + 100};
    clock_gettime(CLOCK_MONOTONIC, &before);
    pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
    pthread_mutex_lock(&mutex);
    pthread_mutex_timedlock(&mutex, &deadline);
    clock_gettime(CLOCK_MONOTONIC, &after);
    printf("%ld\n", (after.tv_sec - before.tv_sec + 5) / 10 * 10);
}

// Says what an earlier start has left in a mapping, in /dev/shm and in a segment, and how long the host has been up.
static void remembers(void) {
    struct timespec uptime;
    int fd = new_file("mapped");
    ftruncate(fd, 1);
    char *stored = mmap(NULL, 1, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    clock_gettime(CLOCK_MONOTONIC, &uptime);
    printf("%d %d %d %ld\n", (*stored)++, mkdir("/dev/shm/own", 0700) < 0, shmget(1, 1, IPC_CREAT | IPC_EXCL) < 0, uptime.tv_sec);
    pause();
}

int main(int count, char **args) {
#define CASE(name) if (count > 1 && !strcmp(args[1], #name)) return name(), 0
    setvbuf(stdout, NULL, _IONBF, 0);
    CASE(system_v); CASE(unix_sockets); CASE(ports); CASE(pipes); CASE(watches); CASE(holes); CASE(names); CASE(locks); CASE(signals);
    CASE(waiters); CASE(pages_in_pipes); CASE(jail); CASE(wall_deadline); CASE(remembers); CASE(large_pipe);
    return 2;
}
