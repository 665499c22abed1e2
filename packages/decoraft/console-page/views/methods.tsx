import { useState } from 'preact/hooks';
import { getNodeName } from '../../src/toolkit/protocol/index.js';
import { Badge, type Column, Figures, formatNumber, Table } from '../components.js';
import type { ViewProps } from '../connection.js';
import { settle, usePoll } from '../hooks.js';
import {
  addSample,
  getKey,
  type History,
  listRows,
  type MethodRow,
  type Period,
  sum,
} from '../method-rows.js';
import { readFrom } from '../other-nodes.js';
import { isUp } from './groups.js';

const POLL_MS = 2_000;

function formatDuration(durationMs: number | undefined): string {
  if (durationMs === undefined) return '–';
  if (durationMs < 1) return `${durationMs.toFixed(3)} ms`;
  return durationMs < 10_000 ? `${formatNumber(durationMs)} ms` : `${formatNumber(durationMs / 1_000)} s`;
}

function formatP99({ buckets }: MethodRow): string {
  const total = buckets.at(-1)?.count;
  if (!total) return '–';
  const at = buckets.findIndex(({ count }) => count >= 0.99 * total);
  const isAbove = at === buckets.length - 1;
  return `${isAbove ? '>' : '≤'} ${formatNumber(buckets[isAbove ? at - 1 : at]?.boundMs)} ms`;
}

function Sparkline({ rates }: Pick<MethodRow, 'rates'>) {
  const max = Math.max(1, ...rates);
  const bars = rates.map((rate, age) => `M${59 - 2 * age} 20v${(-19 * rate) / max}`);
  return (
    <svg class="sparkline" width="60" height="20" aria-hidden>
      <path d={bars.join('')} />
    </svg>
  );
}

function Sharing({ results, viewers }: NonNullable<MethodRow['live']>) {
  if (viewers === 1 || results === 0) return <>–</>;
  if (results >= viewers) return <Badge>not shared</Badge>;
  return <Badge tone="good">{formatNumber(viewers / results)} viewers per result</Badge>;
}

const METHOD: Column<MethodRow> = [
  'Method',
  'full',
  ({ kind, name }) => (
    <>
      <Badge>
        <code>{kind}</code>
      </Badge>{' '}
      <code title={name}>
        <b>{name}</b>
      </code>
    </>
  ),
];
const RUNS: Column<MethodRow> = ['Runs', 'count fit stacked', ({ count }) => formatNumber(count)];
const RATE: Column<MethodRow> = ['Runs/s', 'count fit stacked', ({ rate }) => formatNumber(rate)];

const COLUMNS: readonly Column<MethodRow>[] = [
  METHOD,
  [
    'Share',
    'count fit stacked',
    ({ share }) => (share === undefined ? '–' : <b>{formatNumber(100 * share)} %</b>),
  ],
  ['Total', 'count fit stacked', ({ totalMs }) => formatDuration(totalMs)],
  RUNS,
  RATE,
  ['Trend', 'fit optional', ({ rates }) => <Sparkline rates={rates} />],
  ['Mean', 'count fit stacked', ({ meanMs }) => formatDuration(meanMs)],
  ['p99', 'count fit stacked', formatP99],
  ['Max', 'count fit stacked', ({ maxMs }) => formatDuration(maxMs)],
  [
    'Errors',
    'count fit stacked',
    ({ failures }) => <span class={failures ? 'bad' : 'muted'}>{formatNumber(failures)}</span>,
  ],
];

const LIVE_COLUMNS: readonly Column<MethodRow>[] = [
  METHOD,
  ['Sharing', 'fit bare', ({ live }) => <Sharing {...live!} />],
  ['Viewers', 'count fit stacked', ({ live }) => formatNumber(live?.viewers)],
  ['Results', 'count fit stacked', ({ live }) => formatNumber(live?.results)],
  RUNS,
  RATE,
];

/** Polls the members of the group. The result has those that respond, by their names. */
function useHistories(props: ViewProps) {
  const { group, node } = props;
  const names = group.members.filter(isUp).map(({ id }) => getNodeName(id));
  const readAll = async (previous: ReadonlyMap<string, History> | undefined) => {
    const histories = new Map<string, History>();
    const read = async (name: string): Promise<void> => {
      const { service } = name === getNodeName(node.id) ? props : readFrom(props, name);
      histories.set(name, addSample(previous?.get(name) ?? [], await service.sample(group.name)));
    };
    await Promise.all(names.map((name) => settle(read(name))));
    return histories;
  };
  return usePoll<ReadonlyMap<string, History>>(readAll, [names.join()], POLL_MS);
}

export function Methods(props: ViewProps) {
  const { group } = props;
  const [selected, setSelected] = useState('');
  const [period, setPeriod] = useState<Period>('since start');
  const source = useHistories(props);
  const { value: histories } = source;
  const names = [...new Set(group.members.map(({ id }) => getNodeName(id)))];
  const shown = names.includes(selected) ? [selected] : names;
  const missing = shown.filter((name) => histories && !histories.has(name));
  const rows =
    histories &&
    listRows(
      shown.map((name) => histories.get(name) ?? []),
      period,
    );
  const liveRows = rows?.filter(({ live }) => live) ?? [];
  const hasRates = shown.some((name) => histories?.get(name)?.[1]);
  const getRate = (wanted: MethodRow['kind']) =>
    rows && hasRates ? sum(rows.map(({ kind, rate = 0 }) => (kind === wanted ? rate : 0))) : undefined;
  return (
    <>
      <Figures
        values={{
          'Commands/s': getRate('cmd'),
          'Queries/s': getRate('qry'),
          'Service calls/s': getRate('rpc'),
          Errors: rows && sum(rows.map(({ failures = 0 }) => failures)),
        }}
      />
      <div class="toolbar rows">
        <select aria-label="Node" onChange={(event) => setSelected(event.currentTarget.value)}>
          <option value="">All nodes</option>
          {names.map((name) => (
            <option key={name} value={name}>
              Node {name}
            </option>
          ))}
        </select>
        <select aria-label="Period" onChange={(event) => setPeriod(event.currentTarget.value as Period)}>
          <option value="since start">Since the start</option>
          <option value="last minute">Last minute</option>
        </select>
      </div>
      {missing.length > 0 && (
        <p class="bad">The figures lack the nodes that do not respond: {missing.join(', ')}.</p>
      )}
      <Table source={source} rows={rows} getKey={getKey} columns={COLUMNS} class="flexible">
        No method has run in this period. <a href={`#call/${group.name}`}>Call one</a>.
      </Table>
      {liveRows.length > 0 && (
        <>
          <h2>Live queries</h2>
          <Table rows={liveRows} getKey={getKey} columns={LIVE_COLUMNS} class="flexible" />
        </>
      )}
    </>
  );
}
