// Makes the system calls that torture asks for, on one file at a time (see process.rs).
//
// A request is the line "CALL FIRST SECOND LENGTH" and so many bytes. Its answer is a line with the result, or with
// the negated error number. The bytes of a read follow that line.

#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#define BYTES_MAX (1 << 20)

static char bytes[BYTES_MAX + 1];
static int file = -1;

// Copies to or from a shared mapping. If the file is cut meanwhile, SIGBUS ends the process.
static long copy_mapped(long offset, long length, int stores) {
    char *pages = mmap(NULL, length, PROT_READ | PROT_WRITE, MAP_SHARED, file, offset);
    if (pages == MAP_FAILED) return -1;
    long result = length;
    if (stores) {
        memcpy(pages, bytes, length);
        if (msync(pages, length, MS_SYNC) != 0) result = -1;
    } else {
        memcpy(bytes, pages, length);
    }
    munmap(pages, length);
    return result;
}

// Reads up to the end of the file, and keeps nothing.
static long scan(void) {
    long length;
    do length = read(file, bytes, BYTES_MAX);
    while (length > 0);
    return length;
}

static long make(const char *call, long first, long second, long length) {
    struct iovec vector = {bytes, length};
    struct stat status;
    if (!strcmp(call, "page-size")) return sysconf(_SC_PAGESIZE);
    if (!strcmp(call, "chdir")) return chdir(bytes);
    if (!strcmp(call, "rename")) return rename(bytes, bytes + strlen(bytes) + 1);
    if (!strcmp(call, "mkdir")) return mkdir(bytes, 0755);
    if (!strcmp(call, "unlink")) return unlink(bytes);
    if (!strcmp(call, "open")) return file = open(bytes, first, 0644);
    if (!strcmp(call, "close")) return close(file);
    if (!strcmp(call, "fsync")) return fsync(file);
    if (!strcmp(call, "fstat")) return fstat(file, &status) == 0 ? status.st_size : -1;
    if (!strcmp(call, "ftruncate")) return ftruncate(file, first);
    if (!strcmp(call, "pread")) return pread(file, bytes, second, first);
    if (!strcmp(call, "scan")) return scan();
    if (!strcmp(call, "pwrite")) return pwrite(file, bytes, length, first);
    if (!strcmp(call, "write")) return write(file, bytes, length);
    if (!strcmp(call, "pwritev2")) return pwritev2(file, &vector, 1, 0, RWF_APPEND);
    if (!strcmp(call, "load")) return copy_mapped(first, second, 0);
    if (!strcmp(call, "store")) return copy_mapped(first, length, 1);
    if (!strcmp(call, "flock")) return flock(file, first ? LOCK_EX : LOCK_UN);
    if (!strcmp(call, "lockf")) return lockf(file, first ? F_LOCK : F_ULOCK, 0);
    errno = ENOSYS;
    return -1;
}

int main(void) {
    // SIGBUS is expected, and is to leave no core file.
    prctl(PR_SET_DUMPABLE, 0);
    char call[16];
    long first, second, length;
    while (scanf("%15s %ld %ld %ld", call, &first, &second, &length) == 4) {
        if (getchar() != '\n' || length > BYTES_MAX || second > BYTES_MAX) return 1;
        if (fread(bytes, 1, length, stdin) != (size_t)length) return 1;
        bytes[length] = 0;
        long result = make(call, first, second, length);
        printf("%ld\n", result < 0 ? -(long)errno : result);
        int has_read = !strcmp(call, "pread") || !strcmp(call, "load");
        if (has_read && result > 0) fwrite(bytes, 1, result, stdout);
        fflush(stdout);
    }
    return 0;
}
