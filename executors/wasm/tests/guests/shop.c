// A handler for WASI 0.2 that grows by 1 MiB for each request. The first letter of the path says what it answers:
//   /c/KEY   the value of wasi:config          /i/KEY   "count N", after an increment in wasi:keyvalue
//   /g/HOST  "reached", "denied" or "failed"   /s       "done", after 100 ms
//   /o       "open", and it never ends         /H/NAME  the value of a header
//   others   "hello"
#include "abi.h"

#define HTTP(name) IMPORT("wasi:http/types@0.2.12", name)
#define SAY(text) say(text, sizeof text - 1)
enum { HTTP_REQUEST_DENIED = 15 };

HTTP("[method]incoming-request.path-with-query") void path(int, void *);
HTTP("[method]incoming-request.headers") int headers(int);
HTTP("[method]fields.get") void values(int, char *, int, void *);
HTTP("[constructor]fields") int fields(void);
HTTP("[constructor]outgoing-response") int new_response(int);
HTTP("[method]outgoing-response.body") void take_body(int, void *);
HTTP("[static]response-outparam.set") void respond(int, int, int, int, long long, int, int, int, int);
HTTP("[method]outgoing-body.write") void take_stream(int, void *);
HTTP("[static]outgoing-body.finish") void finish(int, int, int, void *);
HTTP("[constructor]outgoing-request") int new_request(int);
HTTP("[method]outgoing-request.set-authority") int set_authority(int, int, char *, int);
HTTP("[method]outgoing-request.set-scheme") int set_scheme(int, int, int, int, int);
HTTP("[method]outgoing-request.set-path-with-query") int set_path(int, int, char *, int);
HTTP("[method]future-incoming-response.subscribe") int subscribe(int);
HTTP("[method]future-incoming-response.get") void take_response(int, void *);
IMPORT("wasi:http/outgoing-handler@0.2.12", "handle") void send(int, int, int, void *);
IMPORT("wasi:io/streams@0.2.12", "[method]output-stream.blocking-write-and-flush") void write(int, char *, int, void *);
IMPORT("wasi:io/streams@0.2.12", "[resource-drop]output-stream") void close(int);
IMPORT("wasi:io/poll@0.2.12", "[method]pollable.block") void block(int);
IMPORT("wasi:clocks/monotonic-clock@0.2.12", "subscribe-duration") int timer(long long);
IMPORT("wasi:config/store@0.2.0-rc.1", "get") void config(char *, int, void *);
IMPORT("wasi:keyvalue/store@0.2.0-draft2", "open") void open(char *, int, void *);
IMPORT("wasi:keyvalue/atomics@0.2.0-draft2", "increment") void increment(int, char *, int, long long, void *);

static int stream;

static void say(char *text, int length) { write(stream, text, length, &out); }

static void count(char *key, int length) {
  open("", 0, &out);
  CHECK(out.bytes[0] == 0);
  increment(out.words[1], key, length, 1, &out);
  if (out.bytes[0]) return say((char *)out.words[3], out.words[4]);
  static char text[] = "count 0";
  text[6] = '0' + out.words[2];
  SAY(text);
}

// Its path is empty.
static void get(char *host, int length) {
  int request = new_request(fields());
  set_authority(request, 1, host, length);
  set_scheme(request, 1, 0, 0, 0);
  set_path(request, 1, "", 0);
  send(request, 0, 0, &out);
  CHECK(out.bytes[0] == 0);
  int future = out.words[2];
  block(subscribe(future));
  take_response(future, &out);
  if (out.bytes[16] == 0) SAY("reached");
  else if (out.bytes[24] == HTTP_REQUEST_DENIED) SAY("denied");
  else SAY("failed");
}

EXPORT("wasi:http/incoming-handler@0.2.12#handle") void handle(int request, int outparam) {
  __builtin_wasm_memory_grow(0, 16);
  path(request, &out);
  char *text = (char *)out.words[1];
  int length = out.words[2];
  int response = new_response(fields());
  take_body(response, &out);
  int body = out.words[1];
  respond(outparam, 0, response, 0, 0, 0, 0, 0, 0);
  take_stream(body, &out);
  stream = out.words[1];
  switch (length > 1 ? text[1] : 0) {
    case 'c':
      config(text + 3, length - 3, &out);
      if (out.bytes[4]) say((char *)out.words[2], out.words[3]);
      break;
    case 'H':
      values(headers(request), text + 3, length - 3, &out);
      if (out.words[1]) say(*(char **)out.words[0], ((int *)out.words[0])[1]);
      break;
    case 'i': count(text + 3, length - 3); break;
    case 'g': get(text + 3, length - 3); break;
    case 's': block(timer(1e8)); SAY("done"); break;
    case 'o': SAY("open"); block(timer(3600e9)); break;
    default: SAY("hello");
  }
  close(stream);
  finish(body, 0, 0, &out);
}
