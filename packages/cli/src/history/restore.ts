import { DEFAULT_GROUP } from 'decoraft/internal/protocol';
import {
  findLine,
  formatTime,
  openSource,
  readHead,
  type Selection,
  type Source,
} from 'decoraft/internal/features/replay';
import { restoreBackup, type RestoreResult } from 'decoraft/server';
import { describeFailedCleanups } from '../cluster/failed-cleanups.js';
import { parseAddress, parseText } from '../command.js';
import { excludeFromImages } from '../exclude.js';
import { formatNumber, formatTable } from '../output.js';
import { loadApp } from './app.js';
import {
  addSelection,
  defineHistoryCommand,
  isOnlySnapshot,
  parseList,
  resolveErasures,
  UNCOMPARED_RESULTS,
} from './history-command.js';
import { resolveArgument } from '../paths.js';

interface RestoreFlags extends Selection {
  readonly to: string;
  readonly id: string;
  readonly address: string;
  readonly skip?: readonly string[];
  readonly ignoreHashes?: true;
  readonly erasures?: string;
  readonly replace?: true;
  readonly paused?: true;
}

const HELD_COPY =
  'This is a copy: its timers, messages and runs are paused, workers get no work, and it uploads no backup, until ' +
  '`decoraft machine resume --all`. If the old cluster is gone for good, restore with --replace instead.';

/** `decoraft backup restore`: creates the first node of a new cluster from a backup. */
export const restoreCommand = defineHistoryCommand<RestoreFlags>({
  description:
    'Creates the data directory of the first node of a NEW cluster, with a new cluster id and all groups of ' +
    'the backup: in their latest state, at a time, or before an entry. Start the node as usual; other nodes ' +
    'join it with empty directories. The old cluster is not affected and can keep running: nodes of ' +
    'different clusters ignore each other.\n\n' +
    'Without --replace, the new cluster is a held copy. It serves clients, but runs no timer, message or workflow, ' +
    'gives workers no work and no lock, and uploads no backup, until `decoraft machine resume --all`.\n\n' +
    'The entries after the nearest snapshot run through your classes, which must still have the releases of ' +
    'that time. A `decoraft backup create` of a cluster with one group needs no classes. Other groups than that of ' +
    'the entry are restored to just before its time. The parts of a split group return to the latest ' +
    'states that fit together, so that no message between them is lost or repeated.\n\n' +
    'Sessions are not restored, but named subscriptions are: clients of the old cluster get SessionExpired. The log ' +
    'begins at an index far above that of the backup, so that entries of the two clusters cannot be ' +
    'confused.\n\n' +
    'The directory must be empty or not exist. It appears only when it is complete, flushed and verified; ' +
    'Ctrl+C leaves no partial directory. Restore only one node: the others receive all data from it.',
  define: (command) =>
    addSelection(command)
      .requiredOption('--to <dir>', 'The data directory of the first node.', parseText)
      .requiredOption('--id <id>', 'The id of the node.', parseText)
      .requiredOption('--address <host:port>', 'The address of the node.', parseAddress)
      .option(
        '--skip <group,…>',
        'Leave out these groups, such as those created after the moment. They start empty.',
        parseList,
      )
      .option(
        '--erasures <location>',
        'The continuous backup that has recorded later erasures, or `none`. Required unless the source is that backup.',
        parseText,
      )
      .option(
        '--replace',
        'The old cluster is gone for good: continue its work, and let its continuous backup expire.',
      )
      .option(
        '--paused',
        'With --replace: run no timer, message, workflow, queue or cron job until `decoraft machine resume`.',
      )
      .option('--ignore-hashes', 'Continue if the replay reaches another state than the cluster had.'),
  async run({ from, options, showProgress, signal, terminal }) {
    const { cwd, print } = terminal;
    const { app, id, ignoreHashes, to } = options;
    const recorder = resolveErasures(options.erasures, terminal);
    const hasRecorder = recorder !== undefined && recorder !== 'none';
    const needsApp =
      app !== undefined || hasRecorder || (await needsClasses(await openSource(from, { signal })));
    const program = needsApp ? await loadApp(app, cwd, signal) : { restore: restoreBackup };
    const directory = resolveArgument(cwd, to);
    const { clusterId, erasures, groups, sourceClusterId } = await program.restore({
      ...options,
      from,
      erasures: recorder,
      directory,
      ignoresHashes: ignoreHashes,
      replacesSource: options.replace,
      // The program of an old backup may load a version of Decoraft that holds no copy by itself.
      paused: options.paused ?? !options.replace,
      signal,
      onProgress: showProgress,
    });
    excludeFromImages(directory);
    const table = formatTable(
      [
        { title: 'group' },
        { title: 'up to entry', align: 'right' },
        { title: 'time' },
        { title: 'new log begins after', align: 'right' },
      ],
      groups.map(({ group, index, sourceIndex, timeMs }) => [
        group,
        formatNumber(sourceIndex),
        formatTime(timeMs),
        formatNumber(index),
      ]),
    );
    for (const line of table) print(line);
    for (const { group, setback, timeMs } of groups) {
      if (!setback) continue;
      const span = `from ${formatTime(setback.fromMs)} to ${formatTime(timeMs)}`;
      print(`${group} went back ${span}, to fit ${setback.group}. Its later commands are lost.`);
    }
    print(`\nRestored ${to} as the new cluster ${clusterId}. The backup is of cluster ${sourceClusterId}.`);
    if (ignoreHashes) print(UNCOMPARED_RESULTS);
    else if (groups.some(({ sourceIndex, verifiedIndex }) => verifiedIndex < sourceIndex))
      print(
        'No hash covers the last entries: the state is only right if your classes run them as the cluster did.',
      );
    for (const line of describeErasures(erasures)) print(line);
    for (const line of describeFailedCleanups(erasures.failedCleanups)) print(line);
    if (!options.replace) print(HELD_COPY);
    else if (options.paused)
      print('Timers, messages and runs are paused until `decoraft machine resume --all`.');
    print(
      options.replace
        ? `Start node ${id} on it. Empty the directories of the other nodes first: with their data, they remain the old cluster.`
        : `Start node ${id} on it, with other addresses than those of the old cluster.`,
    );
  },
});

function* describeErasures({ entities, incompleteGroups, knownUntilMs }: RestoreResult['erasures']) {
  if (entities > 0) yield `Entities and runs that were erased again: ${formatNumber(entities)}.`;
  yield `Data that was erased after ${formatTime(knownUntilMs)} may be back. Repeat any such \`decoraft erase\`.`;
  if (incompleteGroups.length > 0)
    yield `${incompleteGroups.join(', ')} had data in flight between parts. Repeat all erasures since the restored moment.`;
}

/** Entries and erasures run through the classes, and a placement table is rewritten. */
async function needsClasses(source: Source): Promise<boolean> {
  if (source.groups.some((group) => group !== DEFAULT_GROUP)) return true;
  const { histories } = await source.readHistories(DEFAULT_GROUP);
  for (const history of histories) {
    const { names } = await findLine(history, [source]);
    const times = (await source.openErasures?.(DEFAULT_GROUP).listTimes(names)) ?? [];
    if (times.length > 0) return true;
  }
  for (const chain of histories.flatMap(({ chains }) => chains))
    if (!isOnlySnapshot(chain) || (await readHead(chain.starts[0]))?.hasTable) return true;
  return false;
}
