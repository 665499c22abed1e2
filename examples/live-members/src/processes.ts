import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';

/** The compiled programs of this example, whether this file runs from `src` or from `dist`. */
const PROGRAMS = fileURLToPath(new URL('../dist/', import.meta.url));
const TIMEOUT_MS = 60_000;

export function start(program: 'node' | 'member', ...args: readonly string[]): ChildProcess {
  return spawn(process.execPath, [`${PROGRAMS}${program}.js`, ...args], { stdio: 'inherit' });
}

/** Sends a signal, SIGKILL by default, and waits until the process has exited. */
export async function end(child: ChildProcess, signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return;
  const exited = once(child, 'exit');
  child.kill(signal);
  await exited;
}

/** Returns a free address for each ID. */
export async function freePeers(ids: readonly string[]): Promise<Readonly<Record<string, string>>> {
  const servers = ids.map(() => createServer().listen(0, '127.0.0.1'));
  await Promise.all(servers.map((server) => once(server, 'listening')));
  const peers = ids.map((id, at) => {
    const address = servers[at]?.address();
    return [id, `127.0.0.1:${typeof address === 'object' ? address?.port : ''}`] as const;
  });
  await Promise.all(servers.map((server) => new Promise((resolve) => server.close(resolve))));
  return Object.fromEntries(peers);
}

/** Polls until the condition holds. Throws after a minute. */
export async function until(what: string, condition: () => boolean | Promise<boolean>): Promise<void> {
  for (const untilMs = Date.now() + TIMEOUT_MS; !(await condition()); await pause(20)) {
    if (Date.now() > untilMs) throw new Error(`the demo timed out: ${what}`);
  }
}
