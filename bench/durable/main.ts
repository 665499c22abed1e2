/**
 * `npm run bench -- compare` compares Decoraft with other systems. Read `sections.ts` for the load,
 * `systems.ts` for the settings of each system, and `client.ts` for the measurement.
 */
import { spawn } from 'node:child_process';
import { availableParallelism, loadavg } from 'node:os';
import { parseArgs } from 'node:util';
import type { Plan } from './rounds.js';
import { SECTIONS } from './sections.js';
import { canIsolate, isolate } from './systems.js';
import { getProgramPath, TYPESCRIPT_FLAGS } from '../support/processes.js';

const HELP = `npm run bench -- compare [${Object.keys(SECTIONS).join('] [')}] [--rounds=5] [--scale=1]

Measures the named sections, or all in about forty minutes, and rewrites their tables and plots in
docs/performance.md. Installs the other systems below bench/:
PostgreSQL comes from the PATH, from Debian's package, or through \`micromamba\`.
etcd needs \`go\`, and Restate needs Linux with \`unshare\` and \`ip\`. Sick hosts need \`strace\`.

  --rounds  Each figure is the median of this many rounds.
  --scale   Multiplies all durations, except those of fail-over, sick hosts and round trips.
            Also multiplies the data of the application.`;

const computer = `Node ${process.versions.node}, ${availableParallelism()} cores, initial load ${loadavg()[0]!.toFixed(1)}`;
const plan: Plan = { ...parseOptionsOrExit(), computer, versions: {} };

for (const { install, name } of new Set(plan.sections.flatMap((section) => SECTIONS[section]!.systems))) {
  try {
    if (install) plan.versions[name] ??= install();
  } catch (error) {
    console.error(`Continuing without ${name}. ${String(error)}`);
  }
}

const command = [
  process.execPath,
  ...TYPESCRIPT_FLAGS,
  getProgramPath('durable/rounds'),
  JSON.stringify(plan),
];
const [program, ...args] = canIsolate() ? isolate(...command) : command;
const child = spawn(program, args, { stdio: 'inherit' });
child.on('exit', (code) => process.exit(code ?? 1));
process.on('exit', () => child.kill());

function parseOptionsOrExit() {
  try {
    const { positionals, values } = parseArgs({
      allowPositionals: true,
      options: { rounds: { type: 'string' }, scale: { type: 'string' }, help: { type: 'boolean' } },
    });
    if (values.help) {
      console.log(HELP);
      process.exit(0);
    }
    const numbers = { rounds: Number(values.rounds ?? 5), scale: Number(values.scale ?? 1) };
    if (!(numbers.rounds >= 1 && numbers.scale > 0)) throw new Error('--rounds and --scale must be positive');
    const names = positionals.length > 0 ? positionals : Object.keys(SECTIONS);
    const unknown = names.find((name) => !SECTIONS[name]);
    if (unknown) throw new Error(`unknown section '${unknown}'`);
    return { ...numbers, sections: names };
  } catch (error) {
    console.error(`${String(error)}\n\n${HELP}`);
    return process.exit(2);
  }
}
