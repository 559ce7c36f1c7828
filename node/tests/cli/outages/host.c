/* Stages another host, when loaded with LD_PRELOAD.
 *
 * HOST_CORES:       the number of hardware threads.
 * HOST_THREADS_MAX: the number of threads that may run besides the first.
 * HOST_SLOW_DISK:   a file. While it exists, each sync takes 600 ms. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <unistd.h>

#define NEXT(name) ((__typeof__(&name))dlsym(RTLD_NEXT, #name))

int sched_getaffinity(pid_t pid, size_t size, cpu_set_t *set) {
    const char *cores = getenv("HOST_CORES");
    if (!cores) return NEXT(sched_getaffinity)(pid, size, set);
    CPU_ZERO_S(size, set);
    for (int core = 0; core < atoi(cores); core++) CPU_SET_S(core, size, set);
    return 0;
}

static atomic_int running;

struct work {
    void *(*function)(void *);
    void *argument;
};

static void *run_counted(void *pointer) {
    struct work work = *(struct work *)pointer;
    free(pointer);
    void *result = work.function(work.argument);
    running--;
    return result;
}

int pthread_create(pthread_t *thread, const pthread_attr_t *attributes, void *(*function)(void *), void *argument) {
    const char *most = getenv("HOST_THREADS_MAX");
    if (++running > (most ? atoi(most) : 1 << 20)) {
        running--;
        return EAGAIN;
    }
    struct work *work = malloc(sizeof *work);
    *work = (struct work){function, argument};
    return NEXT(pthread_create)(thread, attributes, run_counted, work);
}

static void wait_for_disk(void) {
    const char *file = getenv("HOST_SLOW_DISK");
    if (file && access(file, F_OK) == 0) usleep(600000);
}

int fsync(int file) {
    wait_for_disk();
    return NEXT(fsync)(file);
}

int fdatasync(int file) {
    wait_for_disk();
    return NEXT(fdatasync)(file);
}
