import { type Command, InvalidArgumentError, Option } from 'commander';
import { existsSync, readFileSync } from 'node:fs';
import { resolve } from 'pathe';

/** A command, such as `decoraft init`. */
export interface CliCommand<Options = object> {
  /** Declares the description, the arguments and the options. */
  define(command: Command, terminal: Terminal): void;
  /** @throws UsageError if the arguments are invalid. */
  run(args: readonly string[], options: Options, terminal: Terminal): Promise<ExitCode>;
  /**
   * Replaces the usual text of an error.
   *
   * @param help The command line that shows the help of this command.
   * @param line The raw arguments, because parsing may have failed.
   */
  formatError?(thrown: unknown, help: string, line: readonly string[]): string;
}

/** Port between commands and the user's terminal. Tests provide their own. */
export interface Terminal {
  /** Working directory, absolute and with slashes. */
  readonly cwd: string;
  /** Writes a line to standard output. */
  readonly print: (line: string) => void;
  /** Like {@link print}, but keeps control characters, unless the output is a terminal. */
  readonly printData?: (line: string) => void;
  /** Writes a line to standard error. */
  readonly printError: (line: string) => void;
  /**
   * Writes a line that the next call overwrites; call it with an empty string at the end. Undefined if
   * standard output is not a terminal.
   */
  readonly printOver: ((line: string) => void) | undefined;
  /** Resolves when the user interrupts the command (SIGINT or SIGTERM). */
  readonly untilInterrupted: () => Promise<void>;
}

/** Exit codes. `failed` includes problems and stale files; `usage` means invalid arguments. */
export const EXIT = { done: 0, failed: 1, usage: 2 } as const;

export type ExitCode = (typeof EXIT)[keyof typeof EXIT];

/** Invalid command line arguments. */
export class UsageError extends Error {
  override name = 'UsageError';
}

interface Manifest {
  /** All parts of Decoraft have the same version. */
  readonly version: string;
}

/** Reads the package.json of this package. */
export function readManifest(): Manifest {
  return JSON.parse(readFileSync(new URL('../package.json', import.meta.url), 'utf8')) as Manifest;
}

/** Parses the value of an option that must not be empty, as it is after an unset shell variable. */
export function parseText(text: string): string {
  if (text === '') throw new InvalidArgumentError('It must not be empty.');
  return text;
}

const MAX_PORT = 65_535;

export function parseAddress(address: string): string {
  const port = Number(/^.+:(\d{1,5})(?:#\w+)?$/.exec(address)?.[1] ?? 0);
  if (port >= 1 && port <= MAX_PORT) return address;
  throw new InvalidArgumentError('It must be a host and port, such as 10.0.0.1:2100.');
}

export function createTsconfigOption({ cwd }: Terminal): Option {
  return new Option(
    '--tsconfig <file>',
    'Read compiler options from this file. Default: the nearest tsconfig.json above each source file that ' +
      'includes it.',
  ).argParser((path) => {
    if (existsSync(resolve(cwd, path))) return path;
    throw new InvalidArgumentError('The file does not exist.');
  });
}
