const SIGNALS = ['SIGTERM', 'SIGINT'] as const;

/** One function for each node of this process that closes on a signal. */
const closers = new Set<() => Promise<void>>();
let isStopping = false;

/**
 * Calls `close` on SIGTERM and SIGINT. When all nodes have closed, ends the process, unless the program
 * listens for the signal itself. The exit code is 1 if a `close` rejects.
 *
 * @returns A function that undoes this.
 */
export function closeOnSignal(close: () => Promise<void>): () => void {
  // Prepended, so that listeners added with `once` are still counted.
  if (closers.size === 0) for (const signal of SIGNALS) process.prependListener(signal, handleSignal);
  closers.add(close);
  return () => {
    closers.delete(close);
    if (closers.size === 0) for (const signal of SIGNALS) process.off(signal, handleSignal);
  };
}

function handleSignal(signal: NodeJS.Signals): void {
  // Ctrl+C often arrives twice: from the terminal, and from a parent process.
  if (!isStopping) void stop(process.listenerCount(signal) <= 1);
}

async function stop(shouldExit: boolean): Promise<void> {
  isStopping = true;
  const results = await Promise.allSettled(Array.from(closers, (close) => close()));
  isStopping = false;
  if (results.some(({ status }) => status === 'rejected')) process.exitCode = 1;
  if (shouldExit) process.exit();
}
