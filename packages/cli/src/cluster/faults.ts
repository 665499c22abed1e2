import { DecoraftError } from 'decoraft/client';
import { compareCallPositions, escapeControls } from 'decoraft/internal/base';
import {
  DEFAULT_GROUP,
  describeFault,
  describeUndecided,
  type FaultReport,
  type GroupFaults,
  type GroupInfo,
  type ReportedCall,
  type UndecidedCall,
} from 'decoraft/internal/protocol';
import { EXIT, UsageError } from '../command.js';
import { formatCount } from '../output.js';
import { defineClusterCommand } from './cluster-command.js';
import { listGroups, visit } from './groups.js';
import { waitFor, withAdmin } from './members.js';

const RISKS = {
  skip: [
    'An earlier leader may have finished and acknowledged this call. If so, a skip loses data:',
    '- The changes of the call are lost, although its caller may have received a result.',
    '- Later calls that this leader has acknowledged run without those changes, and may end differently.',
    '- A node whose state includes the call discards that state when it returns, and copies that of another node.',
  ],
  run: [
    'The leader will run this call without limits, and then every other node. That loses no data.',
    'But an endless loop blocks the leader until you kill its process, and a lack of memory or stack ends it.',
  ],
} as const;

export const faultsCommand = defineClusterCommand({
  description:
    'Lists the latest calls that have run out of time, memory or stack, with their arguments and stacks, ' +
    'from all nodes of all groups. Also shows the call for which a group waits. Needs no leader. Exits ' +
    'with 1 if a group waits or does not respond.',
  async run(invocation) {
    const lists: (GroupFaults & { readonly group: string })[] = [];
    const exitCode = await visit(invocation, await listGroups(invocation), async (admin, group) => {
      lists.push({ group, ...(await admin.listFaults()) });
    });
    const failures = lists.flatMap(({ failed, group }) => describeFailures(group, failed));
    const waits = lists.flatMap(({ group, undecided }) =>
      undecided ? describeWaiting(group, undecided) : [],
    );
    const unreachable = new Set(lists.flatMap((list) => list.unreachable));
    const gaps = Array.from(
      unreachable,
      (id) => `Node ${id} did not respond, so its failed queries are missing.`,
    );
    // Waits come last, so that a long list cannot scroll them out of view.
    const lines = [...failures, ...waits];
    if (lines.length === 0) lines.push('No call has failed for a limit.');
    invocation.report(lists, [...lines, ...gaps]);
    return waits.length > 0 ? EXIT.failed : exitCode;
  },
});

export const skipCommand = defineClusterCommand({
  description:
    'Fails the call for which a group waits, so that the group continues. An earlier leader may have ' +
    'acknowledged that call, so first try to start all nodes. Without --force, shows the call and the ' +
    'possible loss, and changes nothing.',
  define: (command) =>
    command
      .argument('<index>', 'The entry that `decoraft group faults` names.')
      .option('--run', 'Run the call without limits instead, if it is only slow.')
      .option('--force', 'Confirms the change.'),
  nextSteps: { NotFound: 'Check the index and --group with `decoraft group faults`.' },
  run: withAdmin(async (admin, invocation) => {
    const { group = DEFAULT_GROUP, options, positionals } = invocation;
    const index = parseIndex(positionals[0], 'group faults');
    const action = options['run'] ? 'run' : 'skip';
    const { undecided: call } = await admin.listFaults();
    if (call?.position.index !== index)
      throw new DecoraftError('NotFound', `group ${group} does not wait for a decision on entry ${index}`);
    if (!options['force']) throw new UsageError(requestConfirmation(action, call));

    await admin.decideCall(action, index);
    // The same entry may have a further call that needs a decision.
    const hasPassed = ({ appliedIndex, undecided = call.position }: GroupInfo): boolean =>
      appliedIndex >= index || compareCallPositions(undecided, call.position) > 0;
    const { undecided: next } = await waitFor(
      admin,
      invocation,
      `the group to pass entry ${index}`,
      hasPassed,
    );
    invocation.report({ action, index, undecidedIndex: next?.index ?? null }, [
      ...(action === 'skip'
        ? [`Skipped the call in entry ${index}.`, ...RISKS.skip]
        : [`Ran the call in entry ${index}.`]),
      next
        ? `The group now waits for another call, in entry ${next.index}; run \`decoraft group faults\`.`
        : 'The group continues.',
    ]);
  }),
});

/** @param source The command that shows the index. */
export function parseIndex(text: string | undefined, source: string): number {
  if (/^\d{1,15}$/.test(text ?? '')) return Number(text);
  throw new UsageError(`${text} is not the index of an entry; copy it from \`decoraft ${source}\``);
}

function requestConfirmation(
  action: keyof typeof RISKS,
  { position, report, silentMembers }: UndecidedCall,
): string {
  return [
    `nothing was changed; pass --force to ${action} this call in entry ${position.index}:`,
    ...(report ? describeCall(report) : []),
    ...RISKS[action],
    ...silentMembers.map(
      (id) => `If you can, start node ${id} instead: the group may then decide by itself.`,
    ),
  ].join('\n');
}

function describeWaiting(group: string, call: UndecidedCall): readonly string[] {
  return [
    `${group} waits for a decision on entry ${call.position.index}`,
    ...(call.report ? describeCall(call.report) : []),
    `  ${describeUndecided(group, call)}`,
  ];
}

function describeFailures(group: string, failed: readonly ReportedCall[]): readonly string[] {
  if (failed.length === 0) return [];
  const lines = failed.flatMap((call) => {
    const place = call.node === undefined ? `entry ${call.index}` : `on node ${call.node}`;
    return [`  ${new Date(call.timeMs).toISOString()}  ${place}`, ...describeCall(call)];
  });
  return [`${group}: ${formatCount(failed.length, 'failed call')}`, ...lines];
}

/** Also escapes line breaks, so that the key or the name of a user cannot pass for a line of this command. */
function describeCall(report: FaultReport): readonly string[] {
  const { args, key, method, stack, user } = report;
  const entity = key === undefined ? '' : ` for the key ${key}`;
  const caller = user === undefined ? '' : ` by ${user}`;
  const frames = stack === '' ? [] : stack.split('\n');
  return [
    `    ${method}(${args})${entity}${caller}`,
    `    ${describeFault(method, report)}`,
    ...frames.map((frame) => `      ${frame.trim()}`),
  ].map(escapeControls);
}
