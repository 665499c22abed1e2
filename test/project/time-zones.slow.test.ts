/** The section "Time zones" of the guide, in a process whose own zone is neither UTC nor one of the examples. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import { savedFiles } from '../support/documentation.js';
import { Project } from './project.js';

const GUIDE = savedFiles('docs/machines/timers.md');
const WITH_INTL = "new Intl.DateTimeFormat('en-GB', { timeZone: 'Asia/Tokyo', hour: 'numeric' }).format(0)";

const CLOCK = `import { cmd, qry, StateMachine } from 'decoraft';
import { DateTime } from 'luxon';
export class Clock extends StateMachine {
  @cmd convert(zone?: string): number {
    return DateTime.fromISO('1970-01-02T00:00', { zone }).toMillis() / 3_600_000;
  }
  @qry show(): string {
    // decoraft-allow impure-locale: only shown
    return ${WITH_INTL};
  }
}`;

const USE_CLOCK = `import { Clock } from './generated/operations.js';
const clock = testMachine(new Clock());
console.log(clock.convert(), clock.convert('Asia/Tokyo'), clock.convert('UTC+2'), clock.show());`;

it('the guide prints what it says; Luxon runs in a command, and Intl in a query that allows it', async () => {
  const program = GUIDE.get('src/book.ts')!;
  const project = new Project({
    ...Object.fromEntries(GUIDE),
    'src/clock.machine.ts': CLOCK,
    'src/book.ts': program + USE_CLOCK,
  });
  onTestFinished(() => project.remove());
  await project.decoraft('generate');
  const options = { cwd: project.root, env: { ...process.env, TZ: 'Asia/Kathmandu', FORCE_COLOR: '0' } };
  const { stdout } = await promisify(execFile)(process.execPath, ['--import', 'tsx', 'src/book.ts'], options);
  const printed = Array.from(program.matchAll(/\/\/ prints: (.*)/g), ([, line]) => line);
  expect(stdout.trim().split('\n')).toEqual([...printed, '24 15 22 09']);

  project.replace('src/clock.machine.ts', '// decoraft-allow impure-locale: only shown', '');
  project.replace('src/clock.machine.ts', 'return DateTime', `void ${WITH_INTL};\nreturn DateTime`);
  const problems = await project.decoraft('generate', 1);
  expect(problems).toMatch(/Clock\.convert: .* time zones.*\n.*in the client or in a service/);
  expect(problems).toMatch(/Clock\.show: .* time zones.*\n.*decoraft-allow impure-locale: only shown/);
});
