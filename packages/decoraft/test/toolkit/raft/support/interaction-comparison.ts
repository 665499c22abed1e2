/**
 * Normalizes a script's output for comparison. Omits:
 *
 * - log messages of etcd's core, except for configurations,
 * - whether a ready must be synced,
 * - messages between the threads of one server,
 * - the commit index in responses and in a peer's progress, which etcd added later and which affects nothing
 *   here,
 * - the difference between etcd's two formats for a change of one member.
 */
export function comparable(output: readonly string[]): readonly string[] {
  const lines: string[] = [];
  let isFromThread = false;
  for (const raw of joined(output)) {
    if (raw.startsWith('> ')) isFromThread = false;
    // The thread sends the same messages afterwards.
    if (raw === 'Processing:') isFromThread = true;
    if (raw === 'Responses:') isFromThread = false;
    if (!isFromThread && !isLeftOut(raw)) lines.push(tidied(raw));
  }
  return byReceiver(lines).filter((line, at, all) => !isEmptyHeading(line, all[at + 1]));
}

/** The order of messages from one server to several others has no meaning and varies. */
function byReceiver(lines: readonly string[]): readonly string[] {
  const sorted: string[] = [];
  let run: string[] = [];
  const getReceiver = (line: string): number => Number(line.slice(line.indexOf('>') + 1).split(' ')[0]);
  const getSender = (line: string | undefined): string | undefined => /^(\d+)->\d/.exec(line ?? '')?.[1];
  for (const line of [...lines, '']) {
    const sender = getSender(line);
    if (sender === undefined || sender !== getSender(run[0])) {
      sorted.push(...run.toSorted((left, right) => getReceiver(left) - getReceiver(right)));
      run = [];
    }
    if (sender === undefined) sorted.push(line);
    else run.push(line);
  }
  return sorted.slice(0, -1);
}

/** Joins lists of several lines. */
function joined(output: readonly string[]): readonly string[] {
  const lines: string[] = [];
  let depth = 0;
  for (const raw of output) {
    const line = raw.trim();
    const last = lines.at(-1) ?? '';
    if (depth > 0) lines[lines.length - 1] = last + (last.endsWith('[') || line === ']' ? '' : ', ') + line;
    else if (line.startsWith('Snapshot: ')) lines[lines.length - 1] = `${last} ${line}`;
    else lines.push(line);
    depth = Math.max(0, depth + line.split('[').length - line.split(']').length);
    if (/^(INFO|DEBUG|WARN|ERROR|FATAL) /.test(line)) depth = 0;
  }
  return lines;
}

function isLeftOut(line: string): boolean {
  if (/^(INFO|DEBUG|WARN|ERROR|FATAL) /.test(line)) return !line.includes('switched to configuration');
  if (/^(Ready MustSync|Messages:|Responses:|Processing:|<empty Ready>|ok\b|raft: cannot step)/.test(line))
    return true;
  if (/^(Append|Apply)Thread->|->(Append|Apply)Thread /.test(line)) return true;
  const link = /^(\d+)->(\d+) /.exec(line);
  return link !== null && link[1] === link[2];
}

function tidied(line: string): string {
  return line
    .replace(/^DEBUG /, '')
    .replaceAll('EntryConfChangeV2', 'EntryConfChange')
    .replace(/^(.*(?:MsgAppResp|MsgHeartbeatResp).*?) Commit:\d+$/, '$1')
    .replace(/ commit=\d+/, '')
    .replace('[full]', '');
}

function isEmptyHeading(line: string, next: string | undefined): boolean {
  return line.startsWith('> ') && (next === undefined || next.startsWith('> '));
}

/** A block of commands and their output. */
export interface Said {
  readonly commands: readonly string[];
  readonly lines: readonly string[];
}

/** The final state of a script: the last role, hard state and configuration of every server. */
export function getFinalState(blocks: readonly Said[]): Readonly<Record<string, string>> {
  const end: Record<string, string> = {};
  for (const { commands, lines } of blocks) {
    let node = commands.at(-1)?.split(' ')[1] ?? '';
    for (const line of lines) {
      node = /^> (\d+) /.exec(line)?.[1] ?? node;
      if (line.startsWith('Lead:')) end[`${node} role`] = line;
      if (line.startsWith('HardState ')) end[`${node} hard state`] = line;
      const [, member = '', configuration = ''] = /^INFO (\d+) switched to (.*)$/.exec(line) ?? [];
      if (member !== '') end[`${member} configuration`] = configuration;
    }
  }
  return end;
}
