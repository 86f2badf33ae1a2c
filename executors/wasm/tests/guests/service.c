// A handler for WASI 0.3 that streams "request N", where N counts the requests of its instance.
// /trap, /spin and /memory misbehave at once, /cut in the middle of the body. /futures leaks handles.
// /denied first checks that it may not send the request on. Its command only succeeds.
#include "abi.h"

#define TYPES "wasi:http/types@0.3.0"
#define HANDLE "[async-lift]wasi:http/handler@0.3.0#handle"
#define NEW "[static]response.new"
enum { HTTP_REQUEST_DENIED = 15 };

IMPORT(TYPES, "[method]request.get-path-with-query") void path(int, void *);
IMPORT(TYPES, "[constructor]fields") int fields(void);
IMPORT(TYPES, NEW) void response(int, int, int, int, void *);
IMPORT(TYPES, "[stream-new-0]" NEW) long long new_body(void);
IMPORT(TYPES, "[async-lower][stream-write-0]" NEW) int write_body(int, char *, int);
IMPORT(TYPES, "[stream-drop-writable-0]" NEW) void close_body(int);
IMPORT(TYPES, "[future-new-1]" NEW) long long new_trailers(void);
IMPORT(TYPES, "[async-lower][future-write-1]" NEW) int write_trailers(int, void *);
IMPORT("wasi:http/client@0.3.0", "send") void send(int, void *);
IMPORT("[export]wasi:http/handler@0.3.0", "[task-return]handle")
void respond(int, int, int, long long, int, int, int, int);
IMPORT("$root", "[waitable-set-new]") int new_set(void);
IMPORT("$root", "[waitable-join]") void join(int, int);
IMPORT("$root", "[waitable-set-wait]") int wait(int, void *);

// Waits for a write, if it is blocked.
static void finish(int status, int end) {
  if (status != -1) return;
  int set = new_set();
  join(end, set);
  wait(set, &out);
  join(end, 0);
}

EXPORT(HANDLE) int handle(int request) {
  static char text[] = "request 0";
  static long long no_trailers[8];
  text[8]++;
  path(request, &out);
  char letter = out.words[2] > 1 ? ((char *)out.words[1])[1] : 0;
  CHECK(letter != 't');
  if (letter == 's') for (;;) {}
  if (letter == 'm') __builtin_wasm_memory_grow(0, 1000);
  if (letter == 'f') for (int i = 0; i < 10000; i++) new_trailers();
  if (letter == 'd') {
    send(request, &out);
    CHECK(out.bytes[0] == 1 && out.bytes[8] == HTTP_REQUEST_DENIED);
  }
  // The lower half is the end for reading.
  long long body = new_body(), trailers = new_trailers();
  response(fields(), 1, body, trailers, &out);
  respond(0, out.words[0], 0, 0, 0, 0, 0, 0);
  finish(write_body(body >> 32, text, 9), body >> 32);
  CHECK(letter != 'c');
  close_body(body >> 32);
  finish(write_trailers(trailers >> 32, no_trailers), trailers >> 32);
  return 0;
}

EXPORT("[callback]" HANDLE) int resume(int event, int waitable, int code) { __builtin_trap(); }

EXPORT("wasi:cli/run@0.3.0#run") int run(void) { return 0; }
