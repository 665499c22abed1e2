"""Sends the values of received.ts through a generated client, and checks what comes back."""

import math
import sys
from base64 import b64encode
from datetime import UTC, datetime, timedelta, timezone

from mirror_api import Client
from mirror_api.api.mirror import mirror_echo, mirror_keep, mirror_kept, mirror_maybe, mirror_refuse
from mirror_api.models import (
    MirrorCircle,
    MirrorKeepBody,
    MirrorLevel,
    MirrorPatch,
    MirrorRefuseBody,
    MirrorScalars,
    MirrorStamp,
    MirrorValues,
    MirrorValuesLimitsItemType0,
    MirrorValuesRecord,
    MirrorValuesTupleItemType0,
)

url, key = sys.argv[1:]
client = Client(base_url=url)


def check(received, sent):
    assert received == sent, f"sent {sent!r}, but received {received!r}"


def check_numbers(received, sent):
    check(received, sent)
    # Zero equals negative zero.
    check([math.copysign(1, number) for number in received], [math.copysign(1, number) for number in sent])


numbers = [sys.float_info.max, -sys.float_info.max, 5e-324, 2**53 - 1, 2.0**60, 1e21, 123_456_789, 0.1, -0.0]
bigints = [str(number) for number in (2**53 + 1, -(2**63), 10**2400 - 1)]
last = datetime(9999, 12, 31, 23, 59, 59, 999_000, UTC)
dates = [datetime(1, 1, 1, tzinfo=UTC), last, datetime(1970, 1, 1, 13, 59, 59, 999_000, timezone(timedelta(hours=14)))]
# The Base64 of the last bytes is `null`.
blobs = [b64encode(blob).decode() for blob in (bytes(range(256)), b"", b"\x9e\xe9\x65")]
texts = ["", "null", '"\\\0\n\u2028 +&=%ä😀\U0010ffff']
values = MirrorValues(
    numbers=numbers,
    bigints=bigints,
    dates=dates,
    bytes_=blobs,
    texts=texts,
    flags=[True, False],
    gaps=[None, 0],
    levels=[MirrorLevel(-1), MirrorLevel(16_777_217)],
    rates=[0.1, 16_777_217],
    limits=[MirrorValuesLimitsItemType0.NONE, 123_456_789],
    shapes=[MirrorCircle(kind="circle", radius=123_456_789), MirrorStamp(kind="stamp", at=last)],
    patch=MirrorPatch(cleared=None, required=None),
    tuple_=[MirrorValuesTupleItemType0.SUM, 2.0**60, bigints[0]],
    map_=[["20300101", "9999-12-31T23:59:59.999Z"]],
    set_=[5e-324, 123_456_789],
    record=MirrorValuesRecord.from_dict({"": 2.0**60}),
    anything={"list": [None, 2.0**60, "text"]},
)

check(mirror_kept.sync(key, client=client), None)
returned = mirror_keep.sync(key, client=client, body=MirrorKeepBody(values=values))
check(returned, values)
check_numbers(returned.numbers, numbers)
check(mirror_kept.sync(key, client=client), values)

for bigint, date, blob, text in zip(bigints, dates, blobs, texts, strict=True):
    scalars = {"number": 0.1, "bigint": bigint, "date": date, "bytes_": blob, "text": text}
    check(mirror_echo.sync(key, client=client, **scalars), MirrorScalars(**scalars))

unbounded = [*numbers, 0, math.inf, -math.inf]
check_numbers([mirror_maybe.sync(key, client=client, number=number) for number in unbounded], unbounded)
check(mirror_maybe.sync(key, client=client), None)

problem = mirror_refuse.sync(key, client=client, body=MirrorRefuseBody(numbers=numbers))
check((problem.status, problem.code, problem.data["code"]), (409, "CommandRejected", "Refused"))
check_numbers(problem.data["data"], numbers)
