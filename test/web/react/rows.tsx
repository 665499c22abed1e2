/** Mounts each hook in thousands of components. Controlled by `test/web/react.process.test.ts`. */
import { useCommand, useConnection, useEvent, useLive, useSuspenseLive } from '@decoraft/react';
import { connect, DecoraftError } from 'decoraft/client';
import { lazy, type ReactNode, StrictMode, Suspense, useState } from 'react';
import { createRoot, type Root } from 'react-dom/client';
import { CounterClient } from '../../../examples/counter/src/generated/counter.client.js';

const page = {
  calls: {} as Record<string, number>,
  refusals: 0,
  errors: [] as string[],
  mount,
  unmount,
  show,
};
addEventListener('error', ({ message }) => page.errors.push(message));
addEventListener('unhandledrejection', ({ reason }) => page.errors.push(String(reason)));

const cluster = await connect([location.hash.slice(1)], {
  connectTimeoutMs: 60_000,
  interceptors: [
    (next) => (call) => {
      page.calls[call.kind] = (page.calls[call.kind] ?? 0) + 1;
      return page.refusals-- > 0 ? Promise.reject(new DecoraftError('Unavailable', 'offline')) : next(call);
    },
  ],
});
const counter = new CounterClient(cluster, 'counter', { timeoutMs: 60_000 });

/** Each row has a live query of its own. */
type Row = (props: { readonly own: CounterClient }) => ReactNode;

const ROWS = {
  useLive: ({ own }) => useLive(own.current).value,
  useSuspenseLive: ({ own }) => useSuspenseLive(own.current),
  useConnection: () => useConnection(cluster),
  useEvent: () => {
    const [sum, setSum] = useState<number>();
    return useEvent(counter.onChanged, setSum)?.code ?? sum ?? 'none';
  },
  useCommand: () => {
    const { error, isPending, run } = useCommand(counter.add);
    return <b onClick={() => void run(1)}>{error?.code ?? (isPending ? 'pending' : 'idle')}</b>;
  },
} satisfies Record<string, Row>;

const container = document.body.appendChild(document.createElement('div'));
let root: Root | undefined;

/** @param delayMs Keeps the rows from committing for this long, like a sibling that loads its code. */
function mount(hook: keyof typeof ROWS, count: number, delayMs = 0): void {
  unmount();
  page.calls = {};
  const Row: Row = ROWS[hook];
  const Sibling = lazy(async () => {
    await new Promise((resolve) => setTimeout(resolve, delayMs));
    return { default: () => null };
  });
  const rows = Array.from({ length: count }, (_, at) => (
    <p key={at} hidden>
      <Row own={counter.with({ metadata: { row: `${hook} ${at}` } })} />
    </p>
  ));
  root = createRoot(container);
  root.render(
    <StrictMode>
      <Suspense>
        {rows}
        <Sibling />
      </Suspense>
    </StrictMode>,
  );
}

function unmount(): void {
  root?.unmount();
  root = undefined;
}

/** Counts the rows by their text. */
function show(): Record<string, number> {
  const counts: Record<string, number> = {};
  for (const { textContent } of container.querySelectorAll('p'))
    counts[textContent] = (counts[textContent] ?? 0) + 1;
  return counts;
}

Object.assign(globalThis, { page });
