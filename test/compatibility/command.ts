import { run } from '@decoraft/cli';

/** Runs today's command line in this process, so that several commands share one loaded compiler. */
export async function runCommand(
  cwd: string,
  ...args: string[]
): Promise<{ exitCode: number; output: string }> {
  const lines: string[] = [];
  const print = (line: string): void => void lines.push(line);
  const untilInterrupted = () => new Promise<void>(() => undefined);
  const exitCode = await run(args, { cwd, print, printError: print, printOver: undefined, untilInterrupted });
  return { exitCode, output: lines.join('\n') };
}
