import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';

export function start(program: 'node' | 'member', ...args: readonly string[]): ChildProcess {
  const path = fileURLToPath(new URL(`${program}.mjs`, import.meta.url));
  return spawn(process.execPath, [path, ...args], { stdio: 'inherit' });
}

/** Sends a signal, SIGKILL by default, and waits until the process has exited. */
export async function end(child: ChildProcess, signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return;
  const exited = once(child, 'exit');
  child.kill(signal);
  await exited;
}
