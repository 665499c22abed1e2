import { createGenerator, findLockPath } from '@decoraft/codegen';
import { existsSync } from 'node:fs';
import { resolve } from 'pathe';
import { type CliCommand, EXIT, type ExitCode, type Terminal, UsageError } from '../command.js';
import { generateOnChange } from '../generate.js';
import { isSource, KILL_AFTER_MS, Program } from './program.js';

/** `decoraft dev`: the watch mode of the generator, which also keeps a program up to date. */
export const devCommand: CliCommand = {
  define: (command) =>
    command
      .description(
        'Generates and starts a program. When you save a machine, its running nodes switch to the new code, ' +
          'and clients stay connected. When you save another TypeScript file, the program restarts. The nodes ' +
          'keep their data. If the generator reports a problem, the previous code keeps running.\n\n' +
          'The program runs with tsx, which the project must have installed, and with the variables of the ' +
          `file .env. It must exit on SIGTERM, and is killed after ${KILL_AFTER_MS / 1_000} s otherwise. ` +
          'The Node.js processes that it starts receive SIGTERM when their parent has gone. Windows has no ' +
          'SIGTERM, and ends them all at once.',
      )
      .argument('<program>', 'The file that starts your nodes, such as src/dev.ts.'),
  run,
};

async function run([file = '']: readonly string[], _: object, terminal: Terminal): Promise<ExitCode> {
  const { cwd } = terminal;
  if (!existsSync(resolve(cwd, file))) throw new UsageError(`${file} does not exist`);
  const program = new Program(file, terminal);
  await generateOnChange(createGenerator({ cwd, lockPath: findLockPath(cwd) }), terminal, {
    isRelevant: isSource,
    program,
  });
  await program.close();
  return EXIT.done;
}
