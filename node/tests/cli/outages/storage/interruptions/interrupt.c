/* Interrupts a program at one change of a directory, when loaded with LD_PRELOAD.
 *
 * INTERRUPT_ROOT    the directory, without links in its path
 * INTERRUPT_AT      the number of the change, from 1, before which the program is killed
 * INTERRUPT_FULL    if set, the disk is full from that change on instead; deletions still work
 * INTERRUPT_SYNCED  a directory for the state that is sure to survive a power loss:
 *                   INODE    the content of a file at its last sync
 *                   names    for each sync of a directory, a line "INODE", then "INODE d|f NAME" for each entry
 *                   changes  a line for each change
 */
#define _GNU_SOURCE
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static const char *root;
static long count, at;
static int synced, names, changes;

static int open_at(int directory, const char *name, int flags) {
    int file = syscall(SYS_openat, directory, name, flags, 0600);
    if (file < 0 && errno != ENOENT) abort();
    return file;
}

/* Records a file or a directory as synced. No descriptor is closed, so no inode is used again. */
static void record(int file, int is_recursive) {
    char path[64];
    struct stat status;
    sprintf(path, "/proc/self/fd/%d", file);
    file = open_at(AT_FDCWD, path, O_RDONLY);
    fstat(file, &status);
    if (!S_ISDIR(status.st_mode)) {
        sprintf(path, "%lu", status.st_ino);
        int copy = open_at(synced, path, O_WRONLY | O_CREAT | O_TRUNC);
        while (sendfile(copy, file, NULL, INT_MAX) > 0) {}
        close(copy);
        return;
    }
    dprintf(names, "%lu\n", status.st_ino);
    DIR *directory = fdopendir(file);
    for (int is_descending = 0; is_descending <= is_recursive; is_descending++, rewinddir(directory)) {
        for (struct dirent *entry; (entry = readdir(directory));) {
            if (!strcmp(entry->d_name, ".") || !strcmp(entry->d_name, "..")) continue;
            int child = open_at(file, entry->d_name, O_PATH);
            if (fstat(child, &status)) continue;
            if (is_descending) record(child, 1);
            else dprintf(names, "%lu %c %s\n", status.st_ino, S_ISDIR(status.st_mode) ? 'd' : 'f', entry->d_name);
        }
    }
}

__attribute__((constructor)) static void begin(void) {
    struct rlimit files;
    getrlimit(RLIMIT_NOFILE, &files);
    files.rlim_cur = files.rlim_max;
    setrlimit(RLIMIT_NOFILE, &files);
    at = atol(getenv("INTERRUPT_AT"));
    synced = open_at(AT_FDCWD, getenv("INTERRUPT_SYNCED"), O_RDONLY);
    names = open_at(synced, "names", O_WRONLY | O_CREAT);
    changes = open_at(synced, "changes", O_WRONLY | O_CREAT);
    root = getenv("INTERRUPT_ROOT");
    record(open_at(AT_FDCWD, root, O_PATH), 1);
}

/* Writes the path of `name` in the open directory `file`, or of `file` itself. Returns whether it is in the root. */
static int is_watched(int file, const char *name, char *path) {
    char link[64] = "/proc/self/cwd";
    if (file != AT_FDCWD) sprintf(link, "/proc/self/fd/%d", file);
    ssize_t length = *name == '/' ? 0 : readlink(link, path, PATH_MAX);
    if (!root || length < 0) return 0;
    sprintf(path + length, "%s%s", *name && length ? "/" : "", name);
    return !strncmp(path, root, strlen(root)) && !strstr(path, " (deleted)");
}

/* Counts a change, and returns whether it fails. */
static int fails(const char *call, const char *path) {
    dprintf(changes, "%s .%s\n", call, path + strlen(root));
    if (++count < at) return 0;
    if (!getenv("INTERRUPT_FULL")) kill(getpid(), SIGKILL);
    errno = ENOSPC;
    return strcmp(call, "unlinkat") != 0;
}

#define CHANGE(file, name, call)                       \
    char path[2 * PATH_MAX];                           \
    if (!is_watched(file, name, path)) return call;    \
    pthread_mutex_lock(&lock);                         \
    long result = fails(__func__, path) ? -1 : (call); \
    pthread_mutex_unlock(&lock);                       \
    return result

ssize_t write(int file, const void *bytes, size_t size) { CHANGE(file, "", syscall(SYS_write, file, bytes, size)); }
int ftruncate64(int file, off64_t size) { CHANGE(file, "", syscall(SYS_ftruncate, file, size)); }
int fsync(int file) { CHANGE(file, "", (record(file, 0), 0)); }
int fdatasync(int file) { return fsync(file); }
int unlink(const char *name) { return unlinkat(AT_FDCWD, name, 0); }
int rmdir(const char *name) { return unlinkat(AT_FDCWD, name, AT_REMOVEDIR); }
int unlinkat(int parent, const char *name, int flags) { CHANGE(parent, name, syscall(SYS_unlinkat, parent, name, flags)); }
int mkdir(const char *name, mode_t mode) { CHANGE(AT_FDCWD, name, syscall(SYS_mkdirat, AT_FDCWD, name, mode)); }

ssize_t pwrite64(int file, const void *bytes, size_t size, off64_t offset) {
    CHANGE(file, "", syscall(SYS_pwrite64, file, bytes, size, offset));
}

int rename(const char *from, const char *to) {
    CHANGE(AT_FDCWD, to, syscall(SYS_renameat2, AT_FDCWD, from, AT_FDCWD, to, 0));
}

int linkat(int old_parent, const char *from, int parent, const char *to, int flags) {
    CHANGE(parent, to, syscall(SYS_linkat, old_parent, from, parent, to, flags));
}

int open64(const char *name, int flags, ...) {
    va_list rest;
    va_start(rest, flags);
    mode_t mode = flags & O_CREAT || (flags & O_TMPFILE) == O_TMPFILE ? va_arg(rest, mode_t) : 0;
    va_end(rest);
    if (!(flags & O_CREAT)) return syscall(SYS_openat, AT_FDCWD, name, flags, mode);
    CHANGE(AT_FDCWD, name, syscall(SYS_openat, AT_FDCWD, name, flags, mode));
}
