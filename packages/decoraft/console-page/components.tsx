import type { ComponentChildren } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { CallRecord } from '../src/features/console/records.js';
import { type Loaded, settle } from './hooks.js';

interface Parent {
  readonly children?: ComponentChildren;
}

export type Tone = 'good' | 'warn' | 'bad' | 'plain';

export function formatNumber(value: number | undefined): string {
  return value?.toLocaleString('en', { maximumFractionDigits: value < 100 ? 1 : 0 }) ?? '–';
}

/** Returns the local time as `2030-01-31 23:59:59`. */
export const formatTime = (timeMs: number): string => new Date(timeMs).toLocaleString('sv');

export const Badge = ({ children, tone = 'plain' }: Parent & { tone?: Tone }) => (
  <span class={`badge ${tone}`}>{children}</span>
);

/** Matches a string of JSON, or captures a number that is a time from 2017 to 2049. */
const STRING_OR_TIME = /"(?:[^"\\]|\\.)*"?|(?<![\d.-])((?:1[5-9]|2[0-4])\d{11})(?![\d.])/g;

/** Returns the time for a moment of today, and date and time otherwise. */
export function formatShortTime(timeMs: number): string {
  return formatTime(timeMs).replace(`${formatTime(Date.now()).split(' ')[0]} `, '');
}

/** Shows JSON with readable times. */
export function Json({ text }: { text: string }) {
  const parts: ComponentChildren[] = [];
  let end = 0;
  for (const { 1: digits, index } of text.matchAll(STRING_OR_TIME)) {
    if (!digits) continue;
    parts.push(text.slice(end, index), <time title={digits}>{formatShortTime(Number(digits))}</time>);
    end = index + digits.length;
  }
  return <>{[...parts, text.slice(end)]}</>;
}

export const CallText = ({ args, name }: Pick<CallRecord, 'args' | 'name'>) => (
  <code>
    <b>{name}</b>(<Json text={args} />)
  </code>
);

export const Figures = ({ values }: { values: Record<string, ComponentChildren> }) => (
  <dl class="figures">
    {Object.entries(values).map(([name, value]) => (
      <div>
        <dt>{name}</dt>
        <dd>{typeof value === 'number' || value === undefined ? formatNumber(value) : value}</dd>
      </div>
    ))}
  </dl>
);

/** Stands in for content that is loading, has failed or is empty. */
export const Placeholder = ({ children, source: { error, value } }: Parent & { source: Loaded<unknown> }) => (
  <p class={error ? 'empty bad' : 'empty'}>{error?.message ?? (value ? children : 'Loading…')}</p>
);

/** The classes set the width and alignment: see `style.css`. */
export type Column<Row> = readonly [title: string, classes: string, render: (row: Row) => ComponentChildren];

interface TableProps<Row> extends Parent {
  readonly rows: readonly Row[] | undefined;
  readonly columns: readonly Column<Row>[];
  readonly getKey: (row: Row) => string | number;
  readonly source?: Loaded<unknown>;
  readonly class?: string;
}

/** A table whose columns never move. Shows its children if there are no rows. */
export function Table<Row>(props: TableProps<Row>) {
  const { children, columns, getKey, rows, source = { value: rows } } = props;
  return (
    <div class={`card ${props.class ?? ''}`}>
      <table>
        <thead>
          <tr>
            {columns.map(([title, classes]) => (
              <th class={classes}>{title}</th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows?.map((row) => (
            <tr key={getKey(row)}>
              {columns.map(([title, classes, render]) => (
                <td class={classes} data-title={title}>
                  {render(row)}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
      {(!rows?.length || source.error) && <Placeholder source={source}>{children}</Placeholder>}
    </div>
  );
}

interface DialogProps extends Parent {
  readonly title: string;
  readonly onClose: () => void;
  /** Whether the change cannot be undone. */
  readonly isFinal?: boolean;
  /** A change to confirm. The dialog stays open until that has ended, and shows its error if it fails. */
  readonly action?: readonly [label: string, run: () => Promise<unknown>];
}

export function Dialog({ action, children, isFinal, onClose, title }: DialogProps) {
  const dialog = useRef<HTMLDialogElement>(null);
  const [state, setState] = useState<Loaded<unknown> & { isPending?: true }>({});
  useLayoutEffect(() => dialog.current?.showModal(), []);
  const confirm = async (run: () => Promise<unknown>): Promise<void> => {
    if (state.isPending) return;
    setState({ isPending: true });
    const result = await settle(run());
    setState(result);
    if (!result.error) dialog.current?.close();
  };
  return (
    <dialog ref={dialog} onClose={onClose} aria-label={title} closedby={state.isPending && 'none'}>
      <h2>{title}</h2>
      {children}
      <footer>
        <button disabled={state.isPending} onClick={() => dialog.current?.close()}>
          {action ? 'Cancel' : 'Close'}
        </button>
        {action && (
          <button
            class={isFinal ? 'primary bad' : 'primary'}
            aria-disabled={state.isPending}
            onClick={() => void confirm(action[1])}
          >
            {action[0]}
          </button>
        )}
      </footer>
      <p role="status" class={state.error && 'bad'}>
        {state.isPending ? 'Waiting for the leader…' : state.error?.message}
      </p>
    </dialog>
  );
}
