import { DEFAULT_GROUP } from 'decoraft/internal/protocol';
import { assertNoStaticGroups, getGroupDirectory, listStoredGroups } from 'decoraft/internal/storage';
import {
  durableStorage,
  type ForcedClusterPlan,
  forceNewCluster,
  planForcedCluster,
  type Survivor,
} from 'decoraft/server';
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { type CliCommand, EXIT, type ExitCode, parseAddress, parseText, type Terminal } from './command.js';

/**
 * Present in every data directory. Checked first because opening another directory would turn it into a data
 * directory.
 */
const METADATA_FILE = 'metadata';

interface ForceOptions {
  readonly id: string;
  readonly address: string;
  readonly token?: string;
}

/** `decoraft force-new-cluster`: recovers from a permanent loss of the majority. */
export const forceNewClusterCommand: CliCommand<ForceOptions> = {
  define: (command) =>
    command
      .description(
        'For a cluster that lost the majority of its members PERMANENTLY: makes one survivor the only ' +
          'member of a new cluster. Data that only the other members had is lost. If a majority can still ' +
          'be started, start it instead.\n\n' +
          'Without --token, changes nothing: prints what would be lost, which members must never be ' +
          'started again, and the token. Stop the survivor first. Afterwards, start it as usual; other ' +
          'nodes join it with empty directories.\n\n' +
          'Exits with 0 on success, 1 if refused, 2 for invalid arguments.',
      )
      .argument('<dir>', 'The data directory of the survivor.')
      .requiredOption('--id <id>', 'The id of the survivor.', parseText)
      .requiredOption(
        '--address <host:port>',
        'The address of the survivor in the new cluster.',
        parseAddress,
      )
      .option(
        '--token <token>',
        'Create the new cluster. The token is valid until the data directory changes.',
      ),
  run,
};

async function run(
  [directory = '']: readonly string[],
  { address, id, token }: ForceOptions,
  terminal: Terminal,
): Promise<ExitCode> {
  const path = resolve(terminal.cwd, directory);
  if (!existsSync(join(path, METADATA_FILE)))
    throw new Error(`${directory} is not the data directory of a node`);
  await assertNoStaticGroups(path);
  const survivor = { id, storage: durableStorage(path) };
  if (token === undefined) explain(await planForcedCluster(survivor), { address, directory }, terminal);
  else await force(survivor, { address, token }, terminal);
  warnOfGroups(await listStoredGroups(path), directory, terminal);
  return EXIT.done;
}

function warnOfGroups(stored: readonly string[], directory: string, { print }: Terminal): void {
  const groups = stored.filter((group) => group !== DEFAULT_GROUP);
  if (groups.length === 0) return;
  print('');
  print('This covers only the group main. Before you start the node, repeat both steps with:');
  for (const group of groups) print(`  ${getGroupDirectory(directory, group)}`);
  print('  !! Any further group exists only on other nodes. Keep their disks until you have recovered it.');
}

function explain(
  plan: ForcedClusterPlan,
  { address, directory }: { readonly address: string; readonly directory: string },
  { print }: Terminal,
): void {
  const { clusterId, id, lastIndex, lastTerm, lost, token } = plan;
  const others = lost.join(', ');
  print(`Node ${id} would become the only member of a new cluster, with all data on its disk.`);
  print('');
  print(`  old cluster              ${clusterId}`);
  print(`  last log entry           ${lastIndex} of term ${lastTerm}`);
  print(`  lost members             ${lost.length === 0 ? 'none: the node is the only member' : others}`);
  print('');
  if (lost.length > 0) {
    print(`  !! DATA THAT ONLY ${others} HAD IS LOST, including acknowledged commands.`);
    print(`  !! ${others} MUST NEVER BE STARTED AGAIN WITH THEIR DISKS. Delete or disconnect these disks.`);
    print('  !! If a majority of the members can still be started, start them instead.');
    print('');
    print(
      'If there are several survivors, choose the one whose last log entry has the highest term, then the highest index.',
    );
  }
  print('Nothing was changed. To create the new cluster, keep the node stopped and run:');
  print('');
  print(`  npx decoraft force-new-cluster ${directory} --id ${id} --address ${address} --token ${token}`);
}

async function force(
  survivor: Survivor,
  options: { readonly address: string; readonly token: string },
  { print }: Terminal,
): Promise<void> {
  await forceNewCluster(survivor, options);
  print(`Node ${survivor.id} at ${options.address} is the only member of a new cluster.`);
  print('Start it as usual; other nodes join it with empty directories. Never start the lost members again.');
}
