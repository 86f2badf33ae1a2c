"""A client of the service. It opens a connection for each request, and never repeats one."""

import itertools
import sys
import time
import uuid
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, closing, contextmanager
from http.client import HTTPConnection, HTTPException

from harness.host import enter_namespace
from harness.periodic import Periodic
from support.api import Response
from support.waiting import TIMEOUT_SCALE, check, eventually, now, poll

PARTITIONS = 16
WRITERS = 4
# About one write of each writer to each partition.
ROUND = WRITERS * PARTITIONS

# Lends the `host:port` to which one request goes.
Route = Callable[[], AbstractContextManager[str]]


class Tally:
    """Of the writes during one change."""

    def __init__(self) -> None:
        self.durations: list[float] = []
        self.failures: list[str] = []

    def wait_for_a_round(self, when: str) -> None:
        wanted = len(self.durations) + ROUND
        poll(lambda: len(self.durations) >= wanted or self.failures, 180)
        self.check_no_failure(when)
        check(len(self.durations) >= wanted, f"writes to go on {when}")

    def check_no_failure(self, when: str) -> None:
        found = f"found {len(self.failures)}: {self.failures[:5]}"
        check(not self.failures, f"no failed request {when}, {found}")


class Client:
    def __init__(self, route: Route, namespace: str, ports: Iterable[int] = (0,)) -> None:
        """`namespace` is the file of the network namespace from which it connects.

        It connects from each of `ports` in turn. For 0, the kernel chooses.
        """
        self._route, self._namespace = route, namespace
        self._ports = itertools.cycle(ports)
        # The path and the text of each write. A path that was given out twice is here twice.
        self.acknowledged: list[tuple[str, str]] = []

    def wait_until_reachable(self) -> None:
        """After a start from nothing, a node learns of a Service's endpoints a little later."""
        eventually(lambda: self.check_lost([(f"/{PARTITIONS}/0", "")]))

    @contextmanager
    def writing(self, change: str) -> Iterator[None]:
        """Writes before, during and after a change. Every request has to succeed."""
        began = now()
        with self._writers() as tally:
            tally.wait_for_a_round(f"before {change}")
            yield
            tally.wait_for_a_round(f"in {change}")
        tally.check_no_failure(f"after {change}")
        summary = f"{len(tally.durations)} writes in {now() - began:.0f} s"
        print(f"    {change}: {summary}, the slowest {max(tally.durations):.1f} s", file=sys.stderr)

    @contextmanager
    def writing_into_a_full_stop(self) -> Iterator[None]:
        """Writes are acknowledged until the last moment, and fail from then on."""
        with self._writers() as tally:
            tally.wait_for_a_round("before a full stop")
            yield
            check(poll(lambda: tally.failures, 120), "writes to fail after a full stop")

    def check_writable(self, when: str) -> None:
        with self.writing(when):
            pass

    def check_stored(self, writes: list[tuple[str, str]]) -> None:
        wrong = [
            f"{path}: {response}"
            for (path, text), response in zip(writes, self._read(writes), strict=True)
            if (response.status, response.text) != (200, text)
        ]
        check(not wrong, f"all {len(writes)} writes, but {len(wrong)} differ: {wrong[:5]}")

    def check_lost(self, writes: list[tuple[str, str]]) -> None:
        statuses = {response.status for response in self._read(writes)}
        check(statuses == {404}, f"none of {len(writes)} writes, found the statuses {statuses}")

    @contextmanager
    def _writers(self) -> Iterator[Tally]:
        tally, loops = Tally(), Periodic()

        def write(number: int) -> None:
            sent, path, text = now(), f"/{number % PARTITIONS}", uuid.uuid4().hex
            response = self._request("POST", path, text)
            if response.status == 200:
                self.acknowledged.append((response.text, text))
            else:
                clock = time.strftime("%H:%M:%S", time.gmtime())
                tally.failures.append(f"{clock} POST {path}: {response}")
            tally.durations.append(now() - sent)

        for _ in range(WRITERS):
            loops.every(0.2, write)
        try:
            yield tally
        finally:
            loops.stop()

    def _read(self, writes: list[tuple[str, str]]) -> list[Response]:
        with ThreadPoolExecutor(WRITERS) as pool:
            return list(pool.map(lambda write: self._request("GET", write[0]), writes))

    def _request(self, method: str, path: str, body: str | None = None) -> Response:
        """Moves the calling thread into the namespace. The status is 0 if there is no answer."""
        enter_namespace(self._namespace)
        with self._route() as address:
            source = ("", next(self._ports))
            connection = HTTPConnection(address, timeout=60 * TIMEOUT_SCALE, source_address=source)
            try:
                with closing(connection):
                    connection.request(method, path, body)
                    response = connection.getresponse()
                    return Response(response.status, response.read())
            except (OSError, HTTPException) as error:
                return Response(0, f"{address}: {error!r}".encode())
