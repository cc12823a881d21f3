/* Preloaded into a node, to give it wrong clocks and disks that are slow or fail.
 *
 * What it does is in the file $ONEFOLD_TORTURE_CONTROLS, which torture changes while the node runs.
 * `mod.rs` has the same layout. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/futex.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

struct controls {
    /* Written by torture. */
    _Atomic int64_t wall_ahead_seconds;
    _Atomic int64_t monotonic_ahead_seconds;
    _Atomic int64_t delay_micros;
    _Atomic int64_t syncs_fail;
    _Atomic int64_t syncs_held;
    /* Counted here. */
    _Atomic int64_t loads;
    _Atomic int64_t failed_log_syncs;
    /* The folder whose files are slow. */
    char slow_folder[PATH_MAX];
};

static struct controls no_faults;
static struct controls *controls = &no_faults;

/* Declares `original`, the C library's function of this name. */
#define ORIGINAL(name)                              \
    static __typeof__(name) *_Atomic original;      \
    if (original == NULL) {                         \
        original = dlsym(RTLD_NEXT, #name);         \
    }

/* A process that cannot open the file, such as a command in a sandbox, has no faults. */
__attribute__((constructor)) static void map_controls(void) {
    const char *path = getenv("ONEFOLD_TORTURE_CONTROLS");
    int file = path ? open(path, O_RDWR | O_CLOEXEC) : -1;
    if (file < 0) {
        return;
    }
    void *mapped = mmap(NULL, sizeof *controls, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    close(file);
    if (mapped != MAP_FAILED) {
        controls = mapped;
        controls->loads++;
    }
}

static int64_t ahead_seconds(clockid_t clock) {
    switch (clock) {
    case CLOCK_REALTIME:
    case CLOCK_REALTIME_COARSE:
        return controls->wall_ahead_seconds;
    case CLOCK_MONOTONIC:
    case CLOCK_MONOTONIC_COARSE:
    case CLOCK_BOOTTIME:
        return controls->monotonic_ahead_seconds;
    default:
        return 0;
    }
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    ORIGINAL(clock_gettime);
    int result = original(clock, time);
    if (result == 0) {
        time->tv_sec += ahead_seconds(clock);
    }
    return result;
}

/* Rust's threads wait on a futex until a time that they took from the shifted clock. The kernel has the true one. */
long syscall(long number, ...) {
    enum { OPERATION = 1, DEADLINE = 3, ARGUMENTS = 6 };
    ORIGINAL(syscall);
    long given[ARGUMENTS];
    va_list list;
    va_start(list, number);
    for (int index = 0; index < ARGUMENTS; index++) {
        given[index] = va_arg(list, long);
    }
    va_end(list);

    struct timespec deadline;
    int operation = (int)given[OPERATION];
    if (number == SYS_futex && (operation & FUTEX_CMD_MASK) == FUTEX_WAIT_BITSET && given[DEADLINE]) {
        deadline = *(const struct timespec *)given[DEADLINE];
        int64_t ahead = ahead_seconds(operation & FUTEX_CLOCK_REALTIME ? CLOCK_REALTIME : CLOCK_MONOTONIC);
        deadline.tv_sec = deadline.tv_sec > ahead ? deadline.tv_sec - ahead : 0;
        given[DEADLINE] = (long)&deadline;
    }
    return original(number, given[0], given[1], given[2], given[3], given[4], given[5]);
}

/* The path is empty if the descriptor has none. */
static void find_path(int file, char path[PATH_MAX]) {
    char link[32];
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    ssize_t length = readlink(link, path, PATH_MAX - 1);
    path[length < 0 ? 0 : length] = '\0';
}

static void delay_if_slow(int file) {
    int64_t micros = controls->delay_micros;
    if (micros == 0) {
        return;
    }
    char path[PATH_MAX];
    find_path(file, path);
    size_t length = strnlen(controls->slow_folder, PATH_MAX - 1);
    int is_below = strncmp(path, controls->slow_folder, length) == 0;
    if (is_below && (path[length] == '/' || path[length] == '\0')) {
        usleep(micros);
    }
}

static int sync_with(int (*original)(int), int file) {
    delay_if_slow(file);
    while (controls->syncs_held) {
        usleep(10000);
    }
    if (!controls->syncs_fail) {
        return original(file);
    }
    char path[PATH_MAX];
    find_path(file, path);
    const char *extension = strrchr(path, '.');
    if (extension && strcmp(extension, ".log") == 0 && strstr(path, "/log/")) {
        controls->failed_log_syncs++;
    }
    errno = EIO;
    return -1;
}

int fsync(int file) {
    ORIGINAL(fsync);
    return sync_with(original, file);
}

int fdatasync(int file) {
    ORIGINAL(fdatasync);
    return sync_with(original, file);
}

ssize_t pread64(int file, void *bytes, size_t length, off64_t offset) {
    ORIGINAL(pread64);
    delay_if_slow(file);
    return original(file, bytes, length, offset);
}

ssize_t pwrite64(int file, const void *bytes, size_t length, off64_t offset) {
    ORIGINAL(pwrite64);
    delay_if_slow(file);
    return original(file, bytes, length, offset);
}
