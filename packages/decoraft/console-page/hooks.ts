import { useEffect, useState } from 'preact/hooks';
import { DecoraftError } from '../src/toolkit/base/index.js';
import type { LiveQuery, LiveSnapshot } from '../src/toolkit/client/index.js';

/** Has neither field while it loads. */
export interface Loaded<Value> {
  readonly value?: Value | undefined;
  readonly error?: DecoraftError | undefined;
}

/**
 * Repeats a call while the page is visible. Keeps the last value after an error, and while `load` is false.
 */
export function usePoll<Value>(
  load: ((previous: Value | undefined) => Promise<Value>) | false,
  inputs: readonly unknown[] = [],
  intervalMs = 1_000,
): Loaded<Value> {
  const [state, setState] = useState<Loaded<Value>>({});
  useEffect(() => {
    let { value } = state;
    let isStopped = false;
    const poll = async (): Promise<void> => {
      if (!load || isStopped) return;
      if (!document.hidden) {
        const next = await settle(load(value));
        value = next.value ?? value;
        if (!isStopped) setState({ ...next, value });
      }
      setTimeout(() => void poll(), intervalMs);
    };
    void poll();
    return () => (isStopped = true);
  }, [...inputs, !load]);
  return state;
}

export function useLive<Value>(query: LiveQuery<Value>): LiveSnapshot<Value> {
  const [, update] = useState(query.getSnapshot);
  useEffect(() => {
    update(query.getSnapshot());
    return query.subscribe(update);
  }, [query.subscribe]);
  return query.getSnapshot();
}

export function settle<Value>(work: Promise<Value>): Promise<Loaded<Value>> {
  return work.then(
    (value) => ({ value }),
    (thrown: unknown) => ({ error: toConsoleError(thrown) }),
  );
}

/** The client reports all known nodes as unreachable, but the transport of `connection.ts` dials only one of them. */
function toConsoleError(thrown: unknown): DecoraftError {
  const error = DecoraftError.from(thrown);
  error.message = error.message.replace(
    /no node is reachable \(tried [^)]*\)[^;]*?(?=\)?(;|$))/,
    'the node of this console does not respond',
  );
  return error;
}
