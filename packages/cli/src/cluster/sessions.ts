import { type Cluster, CONFIGURATION_NAME, ConfigurationClient } from 'decoraft/client';
import type { SessionRecord } from 'decoraft/internal/service/client';
import { compareText } from 'decoraft/internal/base';
import { isBriefSession, isChildGroup, type SessionId } from 'decoraft/internal/protocol';
import { formatNumber, formatTable } from '../output.js';
import { type ExitCode, UsageError } from '../command.js';
import { defineClusterCommand, type Invocation } from './cluster-command.js';
import { listGroups, qualify, readGroups, visit } from './groups.js';

export const sessionsCommand = defineClusterCommand({
  description:
    'Lists the principals that have sessions in any group, those with the most first. With the ID of one, lists ' +
    'its sessions.',
  define: (command) =>
    command
      .argument('[principal]')
      .option('--end', 'End the sessions of the principal, with their subscriptions and locks.'),
  async run(invocation) {
    const { options, positionals, report } = invocation;
    const [principal] = positionals;
    if (options['end']) return endSessions(invocation);
    const sessions = await readGroups(invocation, listGroups, (cluster) =>
      readSessions(invocation, cluster, principal),
    );
    if (principal === undefined) {
      const totals = sumByPrincipal(sessions);
      const rows = totals.map((total) => [
        total.principal,
        formatNumber(total.sessions),
        ...formatUsage(total),
      ]);
      return report(totals, format(['PRINCIPAL'], 'SESSIONS', rows));
    }
    const records = sessions.map((each) => ({ ...each, kind: isBrief(each) ? 'brief' : 'lease' }));
    const rows = records.map((each) => [
      qualify(each.group, each.id),
      each.kind,
      formatNumber(each.timeoutMs),
      ...formatUsage(each),
    ]);
    return report(records, format(['SESSION', 'KIND'], 'TIMEOUT MS', rows));
  },
});

async function endSessions(invocation: Invocation): Promise<ExitCode> {
  const { positionals, report } = invocation;
  const [principal] = positionals;
  if (principal === undefined) throw new UsageError('--end needs the ID of a principal');
  let ended = 0;
  const exitCode = await visit(invocation, await listGroups(invocation), async (admin) => {
    const count = await admin.endSessions(principal);
    ended += count;
  });
  const next = ended > 0 ? ' It can open new ones until `isRevoked` refuses it.' : '';
  report({ principal, ended }, [`Ended ${ended} session(s) of ${principal}.${next}`]);
  return exitCode;
}

const isBrief = ({ id }: SessionRecord): boolean => isBriefSession(id as SessionId);

/** Leaves out the leases of a part, which are copies of those in its root. */
async function readSessions(
  { timeoutMs }: Invocation,
  cluster: Cluster,
  principal: string | undefined,
): Promise<readonly SessionRecord[]> {
  const configuration = new ConfigurationClient(cluster, CONFIGURATION_NAME, { timeoutMs });
  const sessions: SessionRecord[] = [];
  for (;;) {
    const after = sessions.at(-1)?.id ?? 0;
    const page = await configuration.sessions({ after, ...(principal !== undefined && { principal }) });
    sessions.push(...page.sessions);
    if (!page.hasMore) return isChildGroup(cluster.groupName) ? sessions.filter(isBrief) : sessions;
  }
}

type Usage = Pick<SessionRecord, 'subscriptions' | 'pendingEvents' | 'keptReplyBytes'>;

function sumByPrincipal(sessions: readonly SessionRecord[]) {
  const totals = new Map<string, Usage & { readonly principal: string; readonly sessions: number }>();
  for (const { keptReplyBytes, pendingEvents, principal = 'decoraft:anonymous', subscriptions } of sessions) {
    const total = totals.get(principal);
    totals.set(principal, {
      principal,
      sessions: 1 + (total?.sessions ?? 0),
      subscriptions: subscriptions + (total?.subscriptions ?? 0),
      pendingEvents: pendingEvents + (total?.pendingEvents ?? 0),
      keptReplyBytes: keptReplyBytes + (total?.keptReplyBytes ?? 0),
    });
  }
  return [...totals.values()].toSorted(
    (left, right) => right.sessions - left.sessions || compareText(left.principal, right.principal),
  );
}

function formatUsage({ keptReplyBytes, pendingEvents, subscriptions }: Usage): readonly string[] {
  return [subscriptions, pendingEvents, keptReplyBytes].map((value) => formatNumber(value));
}

function format(
  labels: readonly string[],
  firstNumber: string,
  rows: readonly (readonly string[])[],
): readonly string[] {
  if (rows.length === 0) return ['No sessions.'];
  const numbers = [firstNumber, 'SUBSCRIPTIONS', 'UNREAD EVENTS', 'REPLY BYTES'];
  return formatTable(
    [...labels.map((title) => ({ title })), ...numbers.map((title) => ({ title, align: 'right' as const }))],
    rows,
  );
}
