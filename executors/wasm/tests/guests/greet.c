// Writes its argument and $GREETING to /data/out, and exits with code 3.
#include <stdio.h>
#include <stdlib.h>

int main(int argc, char **argv) {
  FILE *out = fopen("/data/out", "w");
  if (argc != 2 || !out) return 1;
  fprintf(out, "%s %s", getenv("GREETING"), argv[1]);
  fclose(out);
  puts("written");
  return 3;
}
