// Listens at 0.0.0.0, on port 8002 by WASI 0.2 and on 8003 by WASI 0.3. Before, it checks that
// port 8004 is denied to it, and that the name "web" is 127.0.0.7.
#include "abi.h"

#define TCP2 "wasi:sockets/tcp@0.2.12"
#define TCP3 "wasi:sockets/types@0.3.0"
#define ADDRESS int, int, int, int, int, int, int, int, int, int, int, int
#define ANY(port) 0, port, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0
#define OK(call) call; CHECK(out.bytes[0] == 0)

IMPORT("wasi:sockets/instance-network@0.2.12", "instance-network") int network(void);
IMPORT("wasi:sockets/tcp-create-socket@0.2.12", "create-tcp-socket") void create2(int, void *);
IMPORT(TCP2, "[method]tcp-socket.start-bind") void start_bind(int, int, ADDRESS, void *);
IMPORT(TCP2, "[method]tcp-socket.finish-bind") void finish_bind(int, void *);
IMPORT(TCP2, "[method]tcp-socket.start-listen") void listen2(int, void *);
IMPORT(TCP3, "[static]tcp-socket.create") void create3(int, void *);
IMPORT(TCP3, "[method]tcp-socket.bind") void bind(int, ADDRESS, void *);
IMPORT(TCP3, "[method]tcp-socket.listen") void listen3(int, void *);
IMPORT("wasi:sockets/ip-name-lookup@0.3.0", "resolve-addresses") void resolve(char *, int, void *);
IMPORT("wasi:clocks/monotonic-clock@0.3.0", "wait-for") void wait_for(long long);

EXPORT("wasi:cli/run@0.3.0#run") int run(void) {
  OK(resolve("web", 3, &out));
  CHECK(out.words[2] == 1 && ((char *)out.words[1])[5] == 7);

  OK(create2(0, &out));
  int socket = out.words[1];
  start_bind(socket, network(), ANY(8004), &out);
  CHECK(out.bytes[0] == 1);
  OK(start_bind(socket, network(), ANY(8002), &out));
  OK(finish_bind(socket, &out));
  OK(listen2(socket, &out));

  OK(create3(0, &out));
  socket = out.words[1];
  bind(socket, ANY(8004), &out);
  CHECK(out.bytes[0] == 1);
  OK(bind(socket, ANY(8003), &out));
  OK(listen3(socket, &out));
  wait_for(3600e9);
  return 0;
}
