/* Gives a file an unreadable sector, when loaded with LD_PRELOAD: reads of the 4,096 bytes at
 * BAD_OFFSET fail with EIO in the file whose inode is BAD_INODE. A replaced file is readable. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

ssize_t pread64(int file, void *bytes, size_t count, off64_t offset) {
    struct stat status;
    off64_t bad = atoll(getenv("BAD_OFFSET"));
    if (offset < bad + 4096 && offset + (off64_t)count > bad && fstat(file, &status) == 0
        && status.st_ino == strtoull(getenv("BAD_INODE"), NULL, 10)) {
        errno = EIO;
        return -1;
    }
    return ((ssize_t (*)(int, void *, size_t, off64_t))dlsym(RTLD_NEXT, "pread64"))(file, bytes, count, offset);
}
