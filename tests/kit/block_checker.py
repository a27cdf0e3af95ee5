"""Writes to a volume, and knows the content of every block that a write or trim was answered for."""

import hashlib
import random

from kit.nbd_client import BLOCK, TRIM, WRITE, Client

MIB = 1 << 20
#: Requests that are sent before their answers are read.
IN_FLIGHT_MAX = 16


def content(stamp):
    """A block's bytes; 0 stands for zeros."""
    return hashlib.sha256(str(stamp).encode()).digest() * (BLOCK // 32) if stamp else bytes(BLOCK)


class Blocks:
    """The first `size` bytes of a volume. Each written block has a stamp of its own, so an older or misplaced one is noticed."""

    def __init__(self, size, seed=1):
        self.stamps, self.random = [0] * (size // BLOCK), random.Random(seed)

    def copy(self):
        """What a backup, snapshot or clone that is made now must contain."""
        other = Blocks(0, self.random.random())
        other.stamps = list(self.stamps)
        return other

    def runs(self, length, period):
        """The first `length` of every `period` blocks, as (first, count)."""
        return [(first, length) for first in range(0, len(self.stamps), period)]

    def fill(self, relay, in_flight=IN_FLIGHT_MAX):
        self.write(relay, self.runs(MIB // BLOCK, MIB // BLOCK), in_flight=in_flight)

    def write(self, relay, runs, command=WRITE, in_flight=IN_FLIGHT_MAX):
        """Runs must not overlap. Those that were answered count, also if the connection ends."""
        client = Client(relay.socket)
        with client.socket:
            for at in range(0, len(runs), in_flight):
                sent = {}
                for first, count in runs[at : at + in_flight]:
                    stamps = [self.random.getrandbits(63) + 1 if command == WRITE else 0 for _ in range(count)]
                    sent[first * BLOCK] = stamps
                    client.send(command, first * BLOCK, count * BLOCK, b"".join(map(content, stamps)) if command == WRITE else b"")
                while sent:
                    errno, offset = client.reply()
                    assert errno == 0, f"the request at {offset} failed with errno {errno}"
                    stamps = sent.pop(offset)
                    self.stamps[offset // BLOCK : offset // BLOCK + len(stamps)] = stamps

    def trim(self, relay, runs):
        self.write(relay, runs, TRIM)

    def verify(self, relay):
        """Reads every block."""
        client = Client(relay.socket)
        with client.socket:
            for first in range(0, len(self.stamps), MIB // BLOCK):
                stamps = self.stamps[first : first + MIB // BLOCK]
                found = client.read(first * BLOCK, len(stamps) * BLOCK)
                wrong = [first + at for at, stamp in enumerate(stamps) if found[at * BLOCK : (at + 1) * BLOCK] != content(stamp)]
                assert not wrong, f"{len(wrong)} blocks have other content, the first is block {wrong[0]}"
