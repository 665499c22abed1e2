import { type AddHelpTextContext, Command, CommanderError } from 'commander';
import { escapeControls, getErrorMessage, hasCode } from 'decoraft/internal/base';
import { type CliCommand, EXIT, type ExitCode, readManifest, type Terminal, UsageError } from './command.js';
import { COMMANDS, COMMANDS_BY_HEADING } from './command-list.js';
import { findInstallationProblem } from './installation.js';
import { createSafeTerminal } from './output.js';

/**
 * Runs `decoraft` with the given command line arguments.
 *
 * @returns The exit code. Never rejects: errors are printed.
 */
export async function run(line: readonly string[], output: Terminal): Promise<ExitCode> {
  const terminal = createSafeTerminal(output);
  const program = createProgram(terminal);
  // The innermost command that the parser has reached.
  let reached = program;
  let selected: CliCommand | undefined;
  let exitCode: ExitCode = EXIT.done;

  async function enter(_parent: Command, command: Command): Promise<void> {
    reached = command;
    const loaded = await COMMANDS.get(getPath(command).join(' '))?.load();
    if (!loaded) return;
    selected = loaded;
    loaded.define(command, terminal);
    // Commander has set the defaults of options such as `--no-lock` before this hook, when the command had none.
    for (const option of command.options)
      if (option.negate) command.setOptionValueWithSource(option.attributeName(), true, 'default');
    command.action(async () => {
      exitCode = await loaded.run(command.args, command.opts(), terminal);
    });
  }

  for (const parent of [program, ...program.commands]) parent.hook('preSubcommand', enter);
  try {
    const problem = findInstallationProblem(terminal.cwd);
    if (problem !== undefined) throw new Error(problem);
    await program.parseAsync(line, { from: 'user' });
    return exitCode;
  } catch (thrown) {
    // Commander also throws after it has printed the help or the version.
    if (thrown instanceof CommanderError && thrown.exitCode === 0) return EXIT.done;
    const error = thrown instanceof CommanderError ? toUsageError(thrown, reached) : thrown;
    const help = ['decoraft', ...getPath(reached), '--help'].join(' ');
    terminal.printError(selected?.formatError?.(error, help, line) ?? formatError(error, help));
    return error instanceof UsageError ? EXIT.usage : EXIT.failed;
  }
}

function createProgram({ print }: Terminal): Command {
  const program = new Command('decoraft')
    .usage('<command> [options]')
    .version(readManifest().version, '--version', 'Show the version.')
    .helpOption('-h, --help', 'Show this help.')
    .helpCommand(false)
    .enablePositionalOptions()
    .exitOverride()
    // A command declares its arguments only once it is loaded, so the list shows names alone.
    .configureHelp({ subcommandTerm: (command) => command.name() })
    // `run` prints the errors.
    .configureOutput({ writeOut: (text) => print(text.trimEnd()), writeErr: () => undefined })
    .addHelpText('after', '\n`decoraft <command> --help` shows its options or subcommands.')
    .on('beforeAllHelp', refuseUnknownCommand);
  for (const [heading, entries] of Object.entries(COMMANDS_BY_HEADING))
    for (const [name, entry] of Object.entries(entries)) {
      const command = program.command(name).summary(entry.summary).helpGroup(heading);
      if ('load' in entry) continue;
      command.description(entry.summary).usage('<command> [options]').helpCommand(false);
      for (const [subcommand, { summary }] of Object.entries(entry.subcommands))
        command.command(subcommand).summary(summary);
    }
  return program;
}

/** Without this, commander answers `decoraft UNKNOWN --help` with the general help. */
function refuseUnknownCommand({ command }: AddHelpTextContext): void {
  const [name] = command.args;
  if (command.commands.length > 0 && name !== undefined && !name.startsWith('-'))
    command.error(`unknown command '${name}'`, { code: 'commander.unknownCommand' });
}

/** Returns the words after `decoraft` that select a command. */
function getPath(command: Command): readonly string[] {
  return command.parent ? [...getPath(command.parent), command.name()] : [];
}

function toUsageError(cause: CommanderError, command: Command): UsageError {
  return new UsageError(describeMistake(cause, command), { cause });
}

function describeMistake({ code, message }: CommanderError, command: Command): string {
  if (code === 'commander.unknownCommand') {
    const [unknown] = command.args;
    const namesakes = [...COMMANDS.keys()].filter((name) => name.split(' ').at(-1) === unknown);
    const choices = namesakes.map((name) => `\`decoraft ${name}\``).join(' or ');
    if (namesakes.length > 0) return `unknown command '${unknown}'; did you mean ${choices}?`;
  }
  if (command.parent && command.commands.length > 0) {
    const choices = command.commands.map((subcommand) => subcommand.name()).join(', ');
    const received = command.args.length > 0 ? `; got '${command.args[0]}'` : '';
    return `${command.name()} needs one of the subcommands ${choices}${received}`;
  }
  return code === 'commander.help' ? 'no command given' : message.replace(/^error: /, '');
}

function formatError(error: unknown, help: string): string {
  const message = getErrorMessage(error);
  // The error of a method may quote the state.
  const text = hasCode(error, 'CommandRejected') ? escapeControls(message) : message;
  return `decoraft: ${text}${error instanceof UsageError ? `\nTry \`${help}\`.` : ''}`;
}
