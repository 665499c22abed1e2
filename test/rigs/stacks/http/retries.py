"""Adds 1,000 visits through a generated client, while check.mjs kills the leader. Prints a summary as JSON."""

import json
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from itertools import count

import httpx
from visits_api import Client
from visits_api.api.visits import visits_add, visits_current
from visits_api.models import Problem, VisitsAddBody

clients = [Client(base_url=f"http://{address}", timeout=httpx.Timeout(30)) for address in sys.argv[1:]]
failures = []


def retry(call, first_node):
    for node in count(first_node):
        try:
            result = call(clients[node % len(clients)])
        except httpx.TransportError as error:
            failures.append(type(error).__name__)
            continue
        if not isinstance(result, Problem):
            return result
        assert result.status in (429, 503, 504), result
        failures.append(result.code)
        time.sleep(0.05)


def add(number, first_node):
    body = VisitsAddBody(amount=1)
    return retry(lambda client: visits_add.sync(client=client, body=body, idempotency_key=f"visit-{number}"), first_node)


def add_first(number):
    if number == 300:
        print("kill the leader", flush=True)
    return add(number, number)


with ThreadPoolExecutor(16) as pool:
    results = list(pool.map(add_first, range(1000)))
    first_failures = {name: failures.count(name) for name in set(failures)}
    # As if every response had been lost.
    repeated = list(pool.map(lambda number: add(number, number + 1), range(1000)))

total = retry(lambda client: visits_current.sync(client=client), 0)
print(json.dumps({"results": results, "repeated": repeated, "total": total, "failures": first_failures}))
