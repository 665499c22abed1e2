/** `decoraft status` for servers without a Raft group. */
import { callFunction } from 'decoraft/internal/rpc';
import { escapeControls, getErrorMessage, hasCode } from 'decoraft/internal/base';
import {
  DEFAULT_GROUP,
  describeProblem,
  type Finding,
  isUnready,
  isUrgent,
  mergeProblems,
  PLAIN_SERVER_SERVICE,
  type PlainServerReport,
  toProblem,
} from 'decoraft/internal/protocol';
import type { ClusterAdmin } from 'decoraft/server';
import { EXIT, type ExitCode, UsageError } from '../command.js';
import { formatCount, formatTable } from '../output.js';
import type { Invocation } from './cluster-command.js';

interface ServerStatus extends PlainServerReport {
  readonly address: string;
  readonly state: 'serving' | 'not-serving' | 'unchecked' | 'unreachable';
}

/** Prints the status of the given addresses. Returns `undefined`, and prints nothing, if none is a plain server. */
export async function checkPlainServers(
  admin: ClusterAdmin,
  invocation: Invocation,
): Promise<ExitCode | undefined> {
  const found = await Promise.all(invocation.addresses.map((address) => readServer(admin, address)));
  const servers = found.filter((server) => server !== undefined);
  const plain = servers.find(({ state }) => state !== 'unreachable');
  if (!plain) return undefined;
  if (servers.length === found.length) return reportServers(invocation, servers);
  throw new UsageError(
    `${plain.address} is a plain server, but other addresses are not; check the nodes separately`,
  );
}

/** Returns `undefined` for a server that responds, but is not a plain one. */
async function readServer(
  { channels, surveyTimeoutMs: timeoutMs }: ClusterAdmin,
  address: string,
): Promise<ServerStatus | undefined> {
  try {
    const channel = await channels.channel(address, { signal: AbortSignal.timeout(timeoutMs) });
    const report = (await callFunction(channel, PLAIN_SERVER_SERVICE, 'report', [], {
      timeoutMs,
    })) as PlainServerReport;
    // A server only knows the address on which it listens, which may be a wildcard.
    const problems = report.problems.map((problem) => ({ ...problem, node: address }));
    return { address, state: problems.some(isUnready) ? 'not-serving' : 'serving', ...report, problems };
  } catch (thrown) {
    if (hasCode(thrown, 'Unimplemented')) return undefined;
    const isDenied = hasCode(thrown, 'PermissionDenied');
    const finding: Finding = isDenied
      ? { code: 'node-unchecked', message: 'the token may not read its problems' }
      : { code: 'node-down', message: `it does not respond: ${getErrorMessage(thrown)}` };
    const problems = [toProblem(finding, { group: DEFAULT_GROUP, node: address })];
    return { address, state: isDenied ? 'unchecked' : 'unreachable', services: [], problems };
  }
}

function reportServers({ report }: Invocation, servers: readonly ServerStatus[]): ExitCode {
  const problems = mergeProblems(servers.flatMap((server) => server.problems));
  const rows = servers.map(({ address, services, state }) => [address, state, services.join(', ')]);
  const lines = problems.map(describeProblem);
  const summary =
    problems.length === 0
      ? 'Healthy: all these plain servers are serving. The nodes list the members of a cluster.'
      : `${problems.some(isUrgent) ? 'Degraded' : 'Needs attention'}: ${formatCount(problems.length, 'problem')}.`;
  report(
    {
      healthy: problems.length === 0,
      problems: lines,
      problemRecords: problems,
      servers: servers.map(({ address, services, state }) => ({ address, state, services })),
    },
    [
      ...formatTable(
        ['ADDRESS', 'STATE', 'SERVICES'].map((title) => ({ title })),
        rows,
      ),
      '',
      ...lines.map(escapeControls),
      summary,
    ],
  );
  return problems.some(isUrgent) ? EXIT.failed : EXIT.done;
}
