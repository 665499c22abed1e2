import { ProgramRequests } from './program-requests.js';

const SIGNALS = ['SIGTERM', 'SIGINT'] as const;

/** The HTTP requests of the program at a signal. */
export interface RequestsAtSignal {
  /** Resolves when the program's servers have sent all responses. */
  readonly responded: Promise<void>;
  readonly countRequests: () => number;
}

type Close = (requests: RequestsAtSignal) => Promise<void>;

/** One function for each node of this process that closes on a signal. */
const closers = new Set<Close>();
const requests = new ProgramRequests();
let isStopping = false;

/**
 * Calls `close` on SIGTERM and SIGINT. When all nodes have closed, ends the process, unless the program
 * listens for the signal itself. The exit code is 1 if a `close` rejects.
 *
 * @returns A function that undoes this.
 */
export function closeOnSignal(close: Close): () => void {
  if (closers.size === 0) {
    // Prepended, so that listeners added with `once` are still counted.
    for (const signal of SIGNALS) process.prependListener(signal, handleSignal);
    requests.start();
  }
  closers.add(close);
  return () => {
    closers.delete(close);
    if (closers.size > 0) return;
    for (const signal of SIGNALS) process.off(signal, handleSignal);
    requests.stop();
  };
}

function handleSignal(signal: NodeJS.Signals): void {
  // Ctrl+C often arrives twice: from the terminal, and from a parent process.
  if (!isStopping) void stop(process.listenerCount(signal) <= 1);
}

async function stop(shouldExit: boolean): Promise<void> {
  isStopping = true;
  // A program that listens for the signal closes its servers itself.
  const running = { responded: requests.drain(shouldExit), countRequests: () => requests.count };
  const results = await Promise.allSettled(Array.from(closers, (close) => close(running)));
  isStopping = false;
  if (results.some(({ status }) => status === 'rejected')) process.exitCode = 1;
  if (shouldExit) process.exit();
}
