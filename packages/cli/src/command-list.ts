import type { CliCommand } from './command.js';

interface CommandEntry {
  /** One line for the list in `--help`. */
  readonly summary: string;
  /** Imports the command on demand: loading the TypeScript compiler alone takes half a second. */
  readonly load: () => Promise<CliCommand>;
}

/** A noun that only holds subcommands, such as `backup`. */
interface ParentEntry {
  readonly summary: string;
  readonly subcommands: Readonly<Record<string, CommandEntry>>;
}

/** By heading, in the order of `decoraft --help`. Keep that list short: prefer a new subcommand. */
export const COMMANDS_BY_HEADING: Readonly<
  Record<string, Readonly<Record<string, CommandEntry | ParentEntry>>>
> = {
  'Develop:': {
    init: {
      summary: 'Create a project.',
      load: async () => (await import('./init.js')).initCommand,
    },
    dev: {
      summary: 'Run your nodes, and update them when you save a file.',
      load: async () => (await import('./dev/dev.js')).devCommand,
    },
    generate: {
      summary: 'Generate typed clients from machine classes.',
      load: async () => (await import('./generate.js')).generateCommand,
    },
    explain: {
      summary: 'Explain a problem code, with a wrong and a right example.',
      load: async () => (await import('./explain.js')).explainCommand,
    },
    simulate: {
      summary: 'Test your machines on simulated clusters with faults.',
      load: async () => (await import('./simulate.js')).simulateCommand,
    },
  },
  'Deploy:': {
    check: {
      summary: 'Report which changes since a release are safe.',
      load: async () => (await import('./check.js')).checkCommand,
    },
    release: {
      summary: 'Keep the code that is about to be deployed.',
      load: async () => (await import('./release/release.js')).releaseCommand,
    },
    status: {
      summary: 'Show the state of every node of a running cluster.',
      load: async () => (await import('./cluster/status.js')).statusCommand,
    },
    rollback: {
      summary: 'Switch machines back to their previous releases.',
      load: async () => (await import('./cluster/rollback.js')).rollbackCommand,
    },
    secret: {
      summary: 'Print a new secret for a cluster.',
      load: async () => (await import('./credentials.js')).secretCommand,
    },
    token: {
      summary: 'Print an access token with roles, signed with the secret.',
      load: async () => (await import('./credentials.js')).tokenCommand,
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
    erase: {
      summary: 'List, export or erase the data of a user, an entity or a run.',
      load: async () => (await import('./cluster/erase.js')).eraseCommand,
    },
  },
  'Operate, with subcommands:': {
    backup: {
      summary: 'Create, list and restore backups.',
      subcommands: {
        create: {
          summary: 'Back up a running cluster to a folder or to S3.',
          load: async () => (await import('./backup.js')).backupCommand,
        },
        list: {
          summary: 'List what a backup can restore, and verify it.',
          load: async () => (await import('./history/backups.js')).backupsCommand,
        },
        restore: {
          summary: 'Create the first node of a new cluster from a backup, at any moment.',
          load: async () => (await import('./history/restore.js')).restoreCommand,
        },
      },
    },
    history: {
      summary: 'Replay past commands, and repair the damage of a bug.',
      subcommands: {
        replay: {
          summary: 'Run the history through your classes: find a command, see its changes, check a build.',
          load: async () => (await import('./history/replay.js')).replayCommand,
        },
        repair: {
          summary: 'Replace the damaged entities that `history replay --save` has listed.',
          load: async () => (await import('./history/repair/repair.js')).repairCommand,
        },
      },
    },
    work: {
      summary: 'Manage messages, runs, queues, cron, locks and subscriptions.',
      subcommands: {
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
      },
    },
    machine: {
      summary: 'Watch, pause and remove machines; call each entity; hold upgrades.',
      subcommands: {
        dashboard: {
          summary: 'List the problems of all machines, or show the dashboard of one.',
          load: async () => (await import('./cluster/dashboards.js')).dashboardCommand,
        },
        watch: {
          summary: 'Print events as they happen.',
          load: async () => (await import('./cluster/machines.js')).watchCommand,
        },
        each: {
          summary: 'Run a command on each entity in a range.',
          load: async () => (await import('./cluster/each.js')).eachCommand,
        },
        pause: {
          summary: 'Stop the timers, messages and runs of a machine.',
          load: async () => (await import('./cluster/pauses.js')).pauseCommand,
        },
        resume: {
          summary: 'Let paused timers, messages and runs continue.',
          load: async () => (await import('./cluster/pauses.js')).resumeCommand,
        },
        upgrades: {
          summary: 'Hold or allow the switch to new releases.',
          load: async () => (await import('./cluster/members.js')).upgradesCommand,
        },
        remove: {
          summary: 'Delete a machine with its data.',
          load: async () => (await import('./cluster/remove-machine.js')).removeMachineCommand,
        },
      },
    },
    user: {
      summary: 'Show the sessions and the storage of users.',
      subcommands: {
        sessions: {
          summary: 'List the sessions of each principal, or end those of one.',
          load: async () => (await import('./cluster/sessions.js')).sessionsCommand,
        },
        usage: {
          summary: 'List the users that store the most, or what one of them stores.',
          load: async () => (await import('./cluster/usage.js')).usageCommand,
        },
      },
    },
    member: {
      summary: 'List, add, remove and recover the nodes of a cluster.',
      subcommands: {
        list: {
          summary: 'List the nodes.',
          load: async () => (await import('./cluster/members.js')).membersCommand,
        },
        add: {
          summary: 'Make a new node or a learner a voter.',
          load: async () => (await import('./cluster/members.js')).addCommand,
        },
        remove: {
          summary: 'Remove a node.',
          load: async () => (await import('./cluster/members.js')).removeCommand,
        },
        transfer: {
          summary: 'Make another node the leader.',
          load: async () => (await import('./cluster/members.js')).transferCommand,
        },
        drain: {
          summary: 'Move all placed groups off a node.',
          load: async () => (await import('./cluster/placement.js')).drainCommand,
        },
        inspect: {
          summary: 'Show the contents of a data directory, and any damage. Read-only.',
          load: async () => (await import('./inspect.js')).inspectCommand,
        },
        'force-new-cluster': {
          summary: 'Recover from a single survivor after a permanent loss of the majority.',
          load: async () => (await import('./force-new-cluster.js')).forceNewClusterCommand,
        },
      },
    },
    group: {
      summary: 'Split Raft groups, and resolve their faults.',
      subcommands: {
        split: {
          summary: 'Divide the entities of a group in two.',
          load: async () => (await import('./cluster/split.js')).splitCommand,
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
        'advance-time': {
          summary: 'Advance a log time that is late.',
          load: async () => (await import('./cluster/advance-time.js')).advanceTimeCommand,
        },
      },
    },
  },
};

/** All commands that can run, by their full names, such as `init` and `backup create`. */
export const COMMANDS: ReadonlyMap<string, CommandEntry> = new Map(listCommands());

function* listCommands(): Iterable<[string, CommandEntry]> {
  for (const entries of Object.values(COMMANDS_BY_HEADING))
    for (const [name, entry] of Object.entries(entries)) {
      if ('load' in entry) yield [name, entry];
      else
        for (const [subcommand, child] of Object.entries(entry.subcommands))
          yield [`${name} ${subcommand}`, child];
    }
}
