import { useState } from 'preact/hooks';
import type { CommandRecord } from '../../src/features/console/records.js';
import { CallText, Dialog, formatNumber, formatTime, Json, Table } from '../components.js';
import type { ViewProps } from '../connection.js';
import { usePoll } from '../hooks.js';

function describeCaller({ isMessage, principal, session }: CommandRecord): string {
  if (session) return principal ?? `session ${session}`;
  const cause = isMessage ? 'message' : 'timer';
  return principal ? `${cause} of ${principal}` : cause;
}

/** Returns the time for a command of today, and the date otherwise. */
function formatWhen({ timeMs }: CommandRecord): string | undefined {
  const [date = '', time] = formatTime(timeMs).split(' ');
  return formatTime(Date.now()).startsWith(date) ? time : date;
}

function Result({ command: { hasFailed, name, result } }: { command: CommandRecord }) {
  return (
    <code class={hasFailed ? 'bad' : ''}>
      {hasFailed ? '✕' : <span class="good">✓</span>}{' '}
      {hasFailed ? result.replace(`${name}: `, '') : result !== 'undefined' && <Json text={result} />}
    </code>
  );
}

/** Quotes a word for a POSIX shell, if it needs that. */
const quote = (word: string): string =>
  /^[\w%./:-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`;

/** The command lines that examine an entry, and that restore the state just before it. */
function WayBack({ group, index, node }: Pick<ViewProps, 'group' | 'node'> & { index: number }) {
  const source =
    quote(group.backupUrl ?? 'DATA_DIR') + (group.name === 'main' ? '' : ` --group ${group.name}`);
  const { address = 'HOST:PORT' } = group.members.find(({ id }) => id === node.id) ?? {};
  return (
    <>
      <p>See what this entry changed:</p>
      <pre class="command">{`npx decoraft history replay ${source} --show ${index}`}</pre>
      <p>Create a new cluster with the state just before it:</p>
      <pre class="command">
        {`npx decoraft backup restore ${source} --before ${index} --to restored --id ${quote(node.id)} --address ${quote(address)}`}
      </pre>
      {!group.backupUrl && (
        <p class="muted">
          There is no continuous backup. Copy the data directory of a node now: it keeps only recent entries.
        </p>
      )}
    </>
  );
}

export function Log({ group, node, service }: ViewProps) {
  const [text, setText] = useState('');
  const [onlyFailed, setOnlyFailed] = useState(false);
  const [showsHousekeeping, setShowsHousekeeping] = useState(false);
  const [isPaused, setPaused] = useState(false);
  const [opened, open] = useState<CommandRecord | undefined>(undefined);
  const source = usePoll(
    !isPaused && !opened && (() => service.commands(group.name, text, onlyFailed, showsHousekeeping)),
    [text, onlyFailed, showsHousekeeping],
    500,
  );
  return (
    <>
      <div class="toolbar">
        <input
          type="search"
          aria-label="Filter"
          aria-keyshortcuts="/"
          placeholder="Filter (press /)"
          disabled={isPaused}
          onInput={(event) => setText(event.currentTarget.value)}
        />
        <button
          aria-pressed={onlyFailed}
          aria-keyshortcuts="e"
          disabled={isPaused}
          onClick={() => setOnlyFailed(!onlyFailed)}
        >
          Errors{' '}
          <kbd class="optional" aria-hidden>
            e
          </kbd>
        </button>
        <button
          aria-pressed={showsHousekeeping}
          aria-keyshortcuts="h"
          title="Also show polling, renewals and timers of ready-made machines"
          disabled={isPaused}
          onClick={() => setShowsHousekeeping(!showsHousekeeping)}
        >
          Housekeeping{' '}
          <kbd class="optional" aria-hidden>
            h
          </kbd>
        </button>
        <button aria-pressed={isPaused} aria-keyshortcuts="p" onClick={() => setPaused(!isPaused)}>
          Pause{' '}
          <kbd class="optional" aria-hidden>
            p
          </kbd>
        </button>
      </div>
      <Table
        source={source}
        rows={source.value}
        getKey={({ key }) => key}
        columns={[
          ['Entry', 'narrow muted', ({ index }) => formatNumber(index)],
          ['When', 'narrow muted bare', formatWhen],
          ['Who', 'medium bare end', describeCaller],
          [
            'What',
            'full',
            (command) => (
              <button class="row" onClick={() => open(command)}>
                <CallText {...command} />
              </button>
            ),
          ],
          ['Result', 'large full', (command) => <Result command={command} />],
        ]}
      >
        {text || onlyFailed ? (
          'None of the latest commands matches.'
        ) : (
          <>
            No commands {showsHousekeeping ? 'since this node started' : 'lately, apart from housekeeping'}.{' '}
            <a href={`#call/${group.name}`}>Run one</a>.
          </>
        )}
      </Table>
      {opened && (
        <Dialog title={`Entry ${formatNumber(opened.index)}`} onClose={() => open(undefined)}>
          <p class="muted">
            {formatTime(opened.timeMs)} · term {opened.term} · {describeCaller(opened)}
          </p>
          <pre>
            <b>{opened.name}</b>({opened.args})
          </pre>
          <pre class={opened.hasFailed ? 'bad' : ''}>{opened.result}</pre>
          <WayBack group={group} node={node} index={opened.index} />
        </Dialog>
      )}
    </>
  );
}
