// Preloaded into nodes by the benchmark: each flush returns DELAY_NS later, as on a network volume.
#define _GNU_SOURCE
#include <errno.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static int flush_slowly(long call, int file) {
  struct timespec left = {.tv_sec = 0, .tv_nsec = DELAY_NS};
  while (clock_nanosleep(CLOCK_MONOTONIC, 0, &left, &left) == EINTR) {
  }
  return (int)syscall(call, file);
}

int fdatasync(int file) { return flush_slowly(SYS_fdatasync, file); }

int fsync(int file) { return flush_slowly(SYS_fsync, file); }
