/** Prints the work for one lone command: `npm run bench -- code-path [--list]`. */
import { countWork, type Work } from './count.js';

const roles = Object.entries(await countWork({ tracesSystemCalls: true }));
if (process.argv.includes('--list'))
  for (const [role, work] of roles) console.log(`\n# ${role}\n${list(work)}`);
console.table(Object.fromEntries(roles.map(([role, work]) => [role, summarize(work)])));

function summarize({ functions, systemCalls, ...counts }: Work): object {
  return {
    functions: functions.length,
    ...counts,
    'system calls': systemCalls?.get('total') ?? 'needs strace',
  };
}

/** Returns one line for each file, and one for the system calls. */
function list({ functions, systemCalls = new Map() }: Work): string {
  const byFile = new Map<string, string[]>();
  for (const [file, name, count] of [
    ...functions,
    ...[...systemCalls].map((call) => ['system', ...call] as const),
  ])
    if (count > 0)
      byFile.set(file, [...(byFile.get(file) ?? []), `${name || '=>'}${count === 1 ? '' : ` ${count}`}`]);
  return [...byFile]
    .map(([file, calls]) => `${file}: ${calls.join(', ')}`)
    .toSorted()
    .join('\n');
}
