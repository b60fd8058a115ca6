// Another date, for LD_PRELOAD: when the process starts, its wall clock shows WALL_CLOCK_START, in seconds since 1970.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdlib.h>
#include <time.h>

static int (*read_clock)(clockid_t, struct timespec *);
static time_t offset_seconds;

__attribute__((constructor)) static void start(void) {
  struct timespec now;
  read_clock = dlsym(RTLD_NEXT, "clock_gettime");
  read_clock(CLOCK_REALTIME, &now);
  offset_seconds = atoll(getenv("WALL_CLOCK_START")) - now.tv_sec;
}

int clock_gettime(clockid_t clock, struct timespec *time) {
  // The constructor of another library may run first.
  if (!read_clock) start();
  int result = read_clock(clock, time);
  if (result == 0 && clock == CLOCK_REALTIME) time->tv_sec += offset_seconds;
  return result;
}
