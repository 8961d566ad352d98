/* A library for LD_PRELOAD that adds two things to libfaketime: a clock that the kernel calls
 * synchronized, and a suspend. Both are files in the directory $KERNEL_CLOCK. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/timex.h>
#include <time.h>

/* Returns the number in a file, or 0 if there is none. */
static long setting(const char *name) {
    char path[PATH_MAX];
    long value = 0;
    snprintf(path, sizeof path, "%s/%s", getenv("KERNEL_CLOCK"), name);
    FILE *file = fopen(path, "re");
    if (file) {
        if (fscanf(file, "%ld", &value) != 1)
            value = 0;
        fclose(file);
    }
    return value;
}

int adjtimex(struct timex *state) {
    long is_synchronized = setting("synchronized");
    state->status = is_synchronized ? STA_PLL : STA_UNSYNC;
    state->maxerror = is_synchronized ? 20000 : 16000000;
    return is_synchronized ? TIME_OK : TIME_ERROR;
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    static int (*_Atomic next)(clockid_t, struct timespec *);
    if (!next)
        next = dlsym(RTLD_NEXT, "clock_gettime");
    int result = next(clock, time);
    if (result == 0 && clock == CLOCK_BOOTTIME)
        time->tv_sec += setting("suspended");
    return result;
}
