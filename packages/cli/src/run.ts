import { Command, CommanderError } from 'commander';
import { escapeControls, getErrorMessage, hasCode } from 'decoraft/internal/base';
import { type CliCommand, EXIT, type ExitCode, readManifest, type Terminal, UsageError } from './command.js';
import { createSafeTerminal } from './output.js';

/**
 * Runs `decoraft` with the given command line arguments.
 *
 * @returns The exit code. Never rejects: errors are printed.
 */
export async function run(line: readonly string[], output: Terminal): Promise<ExitCode> {
  const terminal = createSafeTerminal(output);
  let selected: CliCommand | undefined;
  let exitCode: ExitCode = EXIT.done;
  const program = createProgram(terminal).hook('preSubcommand', async (_, command) => {
    const loaded = await COMMANDS[command.name()]!.load();
    selected = loaded;
    loaded.define(command, terminal);
    command.action(async () => {
      exitCode = await loaded.run(command.args, command.opts(), terminal);
    });
  });
  try {
    await program.parseAsync(line, { from: 'user' });
    return exitCode;
  } catch (thrown) {
    // Commander also throws after it has printed the help or the version.
    if (thrown instanceof CommanderError && thrown.exitCode === 0) return EXIT.done;
    const error = thrown instanceof CommanderError ? toUsageError(thrown) : thrown;
    terminal.printError(selected?.formatError?.(error, line) ?? formatError(error, selected && line[0]));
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
    .addHelpText('after', '\n`decoraft <command> --help` shows the options of a command.');
  for (const [name, { summary }] of Object.entries(COMMANDS)) program.command(name).summary(summary);
  return program;
}

function toUsageError(cause: CommanderError): UsageError {
  const message =
    cause.code === 'commander.help' ? 'no command given' : cause.message.replace(/^error: /, '');
  return new UsageError(message, { cause });
}

function formatError(error: unknown, name: string | undefined): string {
  const help = name === undefined ? 'decoraft --help' : `decoraft ${name} --help`;
  const message = getErrorMessage(error);
  // The error of a method may quote the state.
  const text = hasCode(error, 'CommandRejected') ? escapeControls(message) : message;
  return `decoraft: ${text}${error instanceof UsageError ? `\nTry \`${help}\`.` : ''}`;
}

interface CommandEntry {
  /** One line for `decoraft --help`. */
  readonly summary: string;
  /** Imports the command on demand: loading the TypeScript compiler alone takes half a second. */
  readonly load: () => Promise<CliCommand>;
}

const COMMANDS: Readonly<Record<string, CommandEntry>> = {
  init: {
    summary: 'Create a project: a machine, its client, a test and a three-node cluster.',
    load: async () => (await import('./init.js')).initCommand,
  },
  generate: {
    summary: 'Generate typed clients and operation tables from machine classes.',
    load: async () => (await import('./generate.js')).generateCommand,
  },
  dev: {
    summary: 'Run your nodes; generate and restart them when you save a file.',
    load: async () => (await import('./dev.js')).devCommand,
  },
  release: {
    summary: 'Keep the code that is about to be deployed, so that later builds can run its entries.',
    load: async () => (await import('./release/release.js')).releaseCommand,
  },
  check: {
    summary: 'Classify changes since a release: safe, breaks clients, or breaks the log.',
    load: async () => (await import('./check.js')).checkCommand,
  },
  explain: {
    summary: 'Explain a problem code, with a wrong and a right example.',
    load: async () => (await import('./explain.js')).explainCommand,
  },
  simulate: {
    summary: 'Test your machines on simulated clusters with injected faults.',
    load: async () => (await import('./simulate.js')).simulateCommand,
  },
  secret: {
    summary: 'Print a new secret, which encrypts and authenticates a cluster.',
    load: async () => (await import('./credentials.js')).secretCommand,
  },
  token: {
    summary: 'Print an access token with roles, signed with the secret.',
    load: async () => (await import('./credentials.js')).tokenCommand,
  },
  status: {
    summary: 'Show the state of every member of a running cluster.',
    load: async () => (await import('./cluster/members.js')).statusCommand,
  },
  members: {
    summary: 'List the members.',
    load: async () => (await import('./cluster/members.js')).membersCommand,
  },
  sessions: {
    summary: 'List the sessions of each principal, or end those of one.',
    load: async () => (await import('./cluster/sessions.js')).sessionsCommand,
  },
  usage: {
    summary: 'List the users that store the most, or what one of them stores.',
    load: async () => (await import('./cluster/usage.js')).usageCommand,
  },
  subscriptions: {
    summary: 'List the named subscriptions with their lag, or delete one.',
    load: async () => (await import('./cluster/subscriptions.js')).subscriptionsCommand,
  },
  messages: {
    summary: 'List dead letters and waiting messages; retry or discard them.',
    load: async () => (await import('./cluster/messages.js')).messagesCommand,
  },
  runs: {
    summary: 'List, show and repair the runs of a workflow.',
    load: async () => (await import('./cluster/runs.js')).runsCommand,
  },
  pause: {
    summary: 'Stop the timers, messages and runs of a machine.',
    load: async () => (await import('./cluster/pauses.js')).pauseCommand,
  },
  resume: {
    summary: 'Let paused timers, messages and runs continue.',
    load: async () => (await import('./cluster/pauses.js')).resumeCommand,
  },
  faults: {
    summary: 'List the calls that have run out of time, memory or stack.',
    load: async () => (await import('./cluster/faults.js')).faultsCommand,
  },
  skip: {
    summary: 'Fail the call for which a group waits.',
    load: async () => (await import('./cluster/faults.js')).skipCommand,
  },
  accept: {
    summary: 'Continue although no node has the acknowledged state.',
    load: async () => (await import('./cluster/accept.js')).acceptCommand,
  },
  queues: {
    summary: 'Show queues and their items; retry, remove or pause.',
    load: async () => (await import('./cluster/dashboards.js')).queuesCommand,
  },
  cron: {
    summary: 'Show schedules and their runs; run now or pause.',
    load: async () => (await import('./cluster/dashboards.js')).cronCommand,
  },
  locks: {
    summary: 'Show the holders and waiters of locks.',
    load: async () => (await import('./cluster/dashboards.js')).locksCommand,
  },
  dashboard: {
    summary: 'List the problems of all machines, or show the dashboard of one.',
    load: async () => (await import('./cluster/dashboards.js')).dashboardCommand,
  },
  add: {
    summary: 'Make a new node or a learner a voter.',
    load: async () => (await import('./cluster/members.js')).addCommand,
  },
  remove: {
    summary: 'Remove a member.',
    load: async () => (await import('./cluster/members.js')).removeCommand,
  },
  drain: {
    summary: 'Move all placed groups off a node.',
    load: async () => (await import('./cluster/placement.js')).drainCommand,
  },
  'create-group': {
    summary: 'Create a placed group.',
    load: async () => (await import('./cluster/placement.js')).createGroupCommand,
  },
  split: {
    summary: 'Divide the entities of a group in two.',
    load: async () => (await import('./cluster/placement.js')).splitCommand,
  },
  transfer: {
    summary: 'Make another member the leader.',
    load: async () => (await import('./cluster/members.js')).transferCommand,
  },
  erase: {
    summary: 'List, export or erase the data of a user, an entity or a run.',
    load: async () => (await import('./cluster/erase.js')).eraseCommand,
  },
  'remove-machine': {
    summary: 'Delete a machine with its data.',
    load: async () => (await import('./cluster/remove-machine.js')).removeMachineCommand,
  },
  rollback: {
    summary: 'Switch machines back to their previous releases.',
    load: async () => (await import('./cluster/rollback.js')).rollbackCommand,
  },
  upgrades: {
    summary: 'Hold or allow the switch to new releases.',
    load: async () => (await import('./cluster/members.js')).upgradesCommand,
  },
  get: {
    summary: 'Run a query.',
    load: async () => (await import('./cluster/machines.js')).getCommand,
  },
  call: {
    summary: 'Run a command.',
    load: async () => (await import('./cluster/machines.js')).callCommand,
  },
  watch: {
    summary: 'Print events as they happen.',
    load: async () => (await import('./cluster/machines.js')).watchCommand,
  },
  inspect: {
    summary: 'Show the contents of a data directory, and any damage. Read-only.',
    load: async () => (await import('./inspect.js')).inspectCommand,
  },
  backup: {
    summary: 'Back up a running cluster to a folder or to S3.',
    load: async () => (await import('./backup.js')).backupCommand,
  },
  backups: {
    summary: 'List what a backup can restore, and verify it.',
    load: async () => (await import('./history/backups.js')).backupsCommand,
  },
  restore: {
    summary: 'Create the first node of a new cluster from a backup, at any moment.',
    load: async () => (await import('./history/restore.js')).restoreCommand,
  },
  replay: {
    summary: 'Run the history through your classes: find a command, see its changes, check a build.',
    load: async () => (await import('./history/replay.js')).replayCommand,
  },
  repair: {
    summary: 'Replace the damaged entities that `replay --save` has listed, while the cluster runs.',
    load: async () => (await import('./history/repair/repair.js')).repairCommand,
  },
  'force-new-cluster': {
    summary: 'Recover from a single survivor after a permanent loss of the majority.',
    load: async () => (await import('./force-new-cluster.js')).forceNewClusterCommand,
  },
};
