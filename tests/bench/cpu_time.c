// `cpu_time PID` prints the CPU time of a process in nanoseconds. /proc has it only in clock ticks, or without the
// threads that have ended, and rustix cannot read the clock of another process.
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

int main(int count, char **arguments) {
  clockid_t clock;
  struct timespec used;
  if (count != 2 || clock_getcpuclockid(atoi(arguments[1]), &clock) != 0 || clock_gettime(clock, &used) != 0) {
    return 1;
  }
  printf("%lld", used.tv_sec * 1000000000LL + used.tv_nsec);
  return 0;
}
