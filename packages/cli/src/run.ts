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
    const loaded = await COMMANDS[command.helpGroup()]![command.name()]!.load();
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
  for (const [task, commands] of Object.entries(COMMANDS))
    for (const [name, { summary }] of Object.entries(commands))
      program.command(name).summary(summary).helpGroup(task);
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

/** By task, in the order of `decoraft --help`. */
const COMMANDS: Readonly<Record<string, Readonly<Record<string, CommandEntry>>>> = {
  'Start here:': {
    init: {
      summary: 'Create a project: a machine, its client, a test and a three-node cluster.',
      load: async () => (await import('./init.js')).initCommand,
    },
    dev: {
      summary: 'Run your nodes; generate and restart them when you save a file.',
      load: async () => (await import('./dev/dev.js')).devCommand,
    },
    generate: {
      summary: 'Generate typed clients and operation tables from machine classes.',
      load: async () => (await import('./generate.js')).generateCommand,
    },
    release: {
      summary: 'Keep the code that is about to be deployed, so that later builds can run its entries.',
      load: async () => (await import('./release/release.js')).releaseCommand,
    },
    status: {
      summary: 'Show the state of every member of a running cluster.',
      load: async () => (await import('./cluster/members.js')).statusCommand,
    },
  },
  'Check your code:': {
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
  },
  'Read and change data:': {
    get: {
      summary: 'Run a query.',
      load: async () => (await import('./cluster/machines.js')).getCommand,
    },
    call: {
      summary: 'Run a command.',
      load: async () => (await import('./cluster/machines.js')).callCommand,
    },
    each: {
      summary: 'Run a command on each entity in a range.',
      load: async () => (await import('./cluster/each.js')).eachCommand,
    },
    watch: {
      summary: 'Print events as they happen.',
      load: async () => (await import('./cluster/machines.js')).watchCommand,
    },
    sql: {
      summary: 'Run SQL on a copy of your data.',
      load: async () => (await import('./dumps/sql.js')).sqlCommand,
    },
    dump: {
      summary: 'Write all data as JSON Lines, or as a database file.',
      load: async () => (await import('./dumps/dump.js')).dumpCommand,
    },
    import: {
      summary: 'Store JSON Lines or CSV as entities and rows.',
      load: async () => (await import('./dumps/import.js')).importCommand,
    },
    'remove-machine': {
      summary: 'Delete a machine with its data.',
      load: async () => (await import('./cluster/remove-machine.js')).removeMachineCommand,
    },
  },
  'Manage users and access:': {
    secret: {
      summary: 'Print a new secret, which encrypts and authenticates a cluster.',
      load: async () => (await import('./credentials.js')).secretCommand,
    },
    token: {
      summary: 'Print an access token with roles, signed with the secret.',
      load: async () => (await import('./credentials.js')).tokenCommand,
    },
    sessions: {
      summary: 'List the sessions of each principal, or end those of one.',
      load: async () => (await import('./cluster/sessions.js')).sessionsCommand,
    },
    usage: {
      summary: 'List the users that store the most, or what one of them stores.',
      load: async () => (await import('./cluster/usage.js')).usageCommand,
    },
    erase: {
      summary: 'List, export or erase the data of a user, an entity or a run.',
      load: async () => (await import('./cluster/erase.js')).eraseCommand,
    },
  },
  'Follow background work:': {
    dashboard: {
      summary: 'List the problems of all machines, or show the dashboard of one.',
      load: async () => (await import('./cluster/dashboards.js')).dashboardCommand,
    },
    messages: {
      summary: 'List failed, waiting and running messages; retry or discard them.',
      load: async () => (await import('./cluster/messages.js')).messagesCommand,
    },
    runs: {
      summary: 'List, show and repair the runs of a workflow.',
      load: async () => (await import('./cluster/runs.js')).runsCommand,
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
    subscriptions: {
      summary: 'List the named subscriptions with their lag, or delete one.',
      load: async () => (await import('./cluster/subscriptions.js')).subscriptionsCommand,
    },
    pause: {
      summary: 'Stop the timers, messages and runs of a machine.',
      load: async () => (await import('./cluster/pauses.js')).pauseCommand,
    },
    resume: {
      summary: 'Let paused timers, messages and runs continue.',
      load: async () => (await import('./cluster/pauses.js')).resumeCommand,
    },
  },
  'Change the cluster:': {
    members: {
      summary: 'List the members.',
      load: async () => (await import('./cluster/members.js')).membersCommand,
    },
    add: {
      summary: 'Make a new node or a learner a voter.',
      load: async () => (await import('./cluster/members.js')).addCommand,
    },
    remove: {
      summary: 'Remove a member.',
      load: async () => (await import('./cluster/members.js')).removeCommand,
    },
    transfer: {
      summary: 'Make another member the leader.',
      load: async () => (await import('./cluster/members.js')).transferCommand,
    },
    upgrades: {
      summary: 'Hold or allow the switch to new releases.',
      load: async () => (await import('./cluster/members.js')).upgradesCommand,
    },
    'create-group': {
      summary: 'Create a placed group.',
      load: async () => (await import('./cluster/placement.js')).createGroupCommand,
    },
    split: {
      summary: 'Divide the entities of a group in two.',
      load: async () => (await import('./cluster/placement.js')).splitCommand,
    },
    drain: {
      summary: 'Move all placed groups off a node.',
      load: async () => (await import('./cluster/placement.js')).drainCommand,
    },
  },
  'Back up and restore:': {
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
  },
  'Recover from a bug or a failure:': {
    rollback: {
      summary: 'Switch machines back to their previous releases.',
      load: async () => (await import('./cluster/rollback.js')).rollbackCommand,
    },
    faults: {
      summary: 'List the calls that have run out of time, memory or stack.',
      load: async () => (await import('./cluster/faults.js')).faultsCommand,
    },
    skip: {
      summary: 'Fail the call for which a group waits.',
      load: async () => (await import('./cluster/faults.js')).skipCommand,
    },
    replay: {
      summary: 'Run the history through your classes: find a command, see its changes, check a build.',
      load: async () => (await import('./history/replay.js')).replayCommand,
    },
    repair: {
      summary: 'Replace the damaged entities that `replay --save` has listed, while the cluster runs.',
      load: async () => (await import('./history/repair/repair.js')).repairCommand,
    },
    inspect: {
      summary: 'Show the contents of a data directory, and any damage. Read-only.',
      load: async () => (await import('./inspect.js')).inspectCommand,
    },
    accept: {
      summary: 'Continue although no node has the acknowledged state.',
      load: async () => (await import('./cluster/accept.js')).acceptCommand,
    },
    'force-new-cluster': {
      summary: 'Recover from a single survivor after a permanent loss of the majority.',
      load: async () => (await import('./force-new-cluster.js')).forceNewClusterCommand,
    },
  },
};
