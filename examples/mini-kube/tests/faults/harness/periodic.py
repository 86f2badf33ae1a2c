"""Steps that are repeated in the background."""

import threading
from collections.abc import Callable

MAX_ROUNDS = 5000


class Periodic:
    """Loops that end when they are stopped, and after a bounded number of rounds."""

    def __init__(self) -> None:
        self.stopped = threading.Event()
        self._threads: list[threading.Thread] = []

    def every(self, seconds: float, step: Callable[[int], None]) -> None:
        """Calls `step` with the number of the round."""

        def loop() -> None:
            for number in range(MAX_ROUNDS):
                step(number)
                if self.stopped.wait(seconds):
                    return

        thread = threading.Thread(target=loop, daemon=True)
        self._threads.append(thread)
        thread.start()

    def stop(self) -> None:
        self.stopped.set()
        for thread in self._threads:
            thread.join()
