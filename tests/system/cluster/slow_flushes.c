// A slow disk, for LD_PRELOAD: each flush first waits for the milliseconds in the file that FLUSH_DELAY_FILE names.

#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

static int delayed(long call, int descriptor) {
  unsigned milliseconds = 0;
  FILE *file = fopen(getenv("FLUSH_DELAY_FILE"), "r");
  if (file) {
    if (fscanf(file, "%u", &milliseconds) == 1) usleep(milliseconds * 1000);
    fclose(file);
  }
  return syscall(call, descriptor);
}

int fsync(int descriptor) { return delayed(SYS_fsync, descriptor); }
int fdatasync(int descriptor) { return delayed(SYS_fdatasync, descriptor); }
