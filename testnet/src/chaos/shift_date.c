/* Shifts the date of one process, when loaded with LD_PRELOAD. The file named by SHIFT_DATE_FILE
 * holds the shift in seconds as a native 64-bit integer, and may be overwritten at any time. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <time.h>

static int (*real_clock)(clockid_t, struct timespec *);
static const volatile int64_t *shift_seconds;

__attribute__((constructor)) static void load(void) {
    const char *path = getenv("SHIFT_DATE_FILE");
    int file = path ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    real_clock = dlsym(RTLD_NEXT, "clock_gettime");
    shift_seconds = mmap(NULL, sizeof(int64_t), PROT_READ, MAP_SHARED, file, 0);
    if (!real_clock || shift_seconds == MAP_FAILED) abort();
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    int result = real_clock(clock, time);
    if (result == 0 && clock == CLOCK_REALTIME) time->tv_sec += *shift_seconds;
    return result;
}
