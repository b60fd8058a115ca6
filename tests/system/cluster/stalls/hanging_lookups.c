// Loaded with LD_PRELOAD, it makes the system's resolver wait forever. Each lookup adds its name to the file `lookups`.
#include <netdb.h>
#include <stdio.h>
#include <unistd.h>

int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints, struct addrinfo **found) {
  FILE *lookups = fopen("lookups", "a");
  if (lookups != NULL) {
    fprintf(lookups, "%s\n", name);
    fclose(lookups);
  }
  for (;;) pause();
}
