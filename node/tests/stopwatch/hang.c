/* Makes a disk hang, when loaded with LD_PRELOAD: calls on files below the directory HANG_DISK
 * block for as long as the file HANG_SWITCH exists. With HANG_MS, the disk is slow instead:
 * each sync takes that long. With HANG_SYNCS_ONLY, no other call blocks. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static int is_affected(const char *path) {
    const char *disk = getenv("HANG_DISK");
    return strncmp(path, disk, strlen(disk)) == 0 && access(getenv("HANG_SWITCH"), F_OK) == 0;
}

static void wait_at(const char *path) {
    while (!getenv("HANG_MS") && is_affected(path)) usleep(20000);
}

static int sync_late(const char *call, int file) {
    char link[64], path[4096] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    if (readlink(link, path, sizeof path - 1) > 0) wait_at(path);
    if (getenv("HANG_MS") && is_affected(path)) usleep(1000 * atoi(getenv("HANG_MS")));
    return ((int (*)(int))dlsym(RTLD_NEXT, call))(file);
}

int fdatasync(int file) { return sync_late("fdatasync", file); }
int fsync(int file) { return sync_late("fsync", file); }

int statx(int directory, const char *name, int flags, unsigned mask, void *status) {
    char path[4096];
    if (!getenv("HANG_SYNCS_ONLY") && name && realpath(name, path)) wait_at(path);
    return ((int (*)(int, const char *, int, unsigned, void *))dlsym(RTLD_NEXT, "statx"))(directory, name, flags, mask, status);
}
