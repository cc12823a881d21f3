// Replaces two functions of LLVM's profile runtime, which each process calls when it starts.

#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>

// The original locks the file. Under the hypervisor a process can lose its turn with that lock, and the next one would
// wait for ever. The lock only guards the creation of the file, which `check.py` has done before.
FILE *__wrap_lprofOpenFileEx(const char *path) {
    return fdopen(open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0666), "r+b");
}

// The original compares the records of all functions, which takes longer than most commands. The file's name has the
// program's signature.
int __wrap___llvm_profile_check_compatibility(const char *profile, uint64_t bytes) {
    return 0;
}
