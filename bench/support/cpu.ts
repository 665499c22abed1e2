import { readdirSync, readFileSync } from 'node:fs';

const TICK_MS = 10;

/** Returns the processor time of these processes and their children. See proc_pid_stat(5) for the fields. */
export function readCpuMs(pids: readonly number[]): number {
  const ticks = readdirSync('/proc').flatMap((name) => {
    try {
      const fields = readFileSync(`/proc/${name}/stat`, 'utf8')
        .replace(/\(.*\)/, 'name')
        .split(' ')
        .map(Number);
      const [pid = 0, , , parent = 0] = fields;
      return pids.includes(pid) || pids.includes(parent) ? fields.slice(13, 17) : [];
    } catch {
      // The entry is not a process, or the process has ended.
      return [];
    }
  });
  return TICK_MS * ticks.reduce((sum, each) => sum + each, 0);
}
