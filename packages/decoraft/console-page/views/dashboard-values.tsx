/** Shows the values of dashboards: cells, facts, charts and timelines. */
import {
  type Cell,
  type DashboardBar,
  type DashboardChart,
  type DashboardField,
  type FactRecord,
  formatDuration,
  formatRelativeTime,
} from '../../src/toolkit/dashboard/index.js';
import { Badge, formatNumber, formatShortTime, formatTime } from '../components.js';
import { resolveLink } from '../links.js';

/** Longer texts get a line of their own. */
const MAX_TILE_LENGTH = 24;

export function Value({ field, nowMs, value }: { field: DashboardField; value: Cell; nowMs: number }) {
  if (value === undefined) return <span class="muted missing">–</span>;
  const tone = value === 0 ? 'muted' : field.tone;
  switch (field.type ?? 'text') {
    case 'count':
      return <span class={tone}>{formatNumber(Number(value))}</span>;
    case 'duration':
      return <span class={tone}>{formatDuration(Number(value))}</span>;
    case 'time':
      return (
        <span class={tone} title={formatTime(Number(value))}>
          {formatRelativeTime(Number(value), nowMs)}
        </span>
      );
    case 'date':
      return <span class={tone}>{formatTime(Number(value))}</span>;
    case 'state':
      return <Badge tone={field.tones?.[value] ?? field.tone ?? 'plain'}>{value}</Badge>;
    case 'error':
    case 'data':
      return <code class={`message ${field.type === 'error' ? 'bad' : (tone ?? '')}`}>{value}</code>;
    default:
      return (
        <span class={tone} title={String(value)}>
          {value}
        </span>
      );
  }
}

function isLong({ type, value }: FactRecord): boolean {
  return type === 'error' || type === 'data' || (typeof value === 'string' && value.length > MAX_TILE_LENGTH);
}

export function Facts({
  facts,
  group,
  nowMs,
}: {
  facts: readonly FactRecord[];
  group: string;
  nowMs: number;
}) {
  const tiles = facts.filter((fact) => !isLong(fact));
  return (
    <>
      {tiles.length > 0 && (
        <dl class="card panel facts">
          {tiles.map((fact) => (
            <div>
              <dt>{fact.title}</dt>
              <dd>
                {fact.link ? (
                  <a href={resolveLink(fact.link, group)}>{fact.value}</a>
                ) : (
                  <Value field={fact} value={fact.value} nowMs={nowMs} />
                )}
                {fact.type === 'time' && <small class="muted">{formatShortTime(Number(fact.value))}</small>}
              </dd>
            </div>
          ))}
        </dl>
      )}
      {facts.filter(isLong).map(({ link, title, type, value }) => (
        <section class="card panel">
          <h2>{title}</h2>
          <pre class={type === 'error' ? 'bad' : ''} tabIndex={0}>
            {link ? <a href={resolveLink(link, group)}>{value}</a> : value}
          </pre>
        </section>
      ))}
    </>
  );
}

const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);

export function Chart({ chart: { series, startMs, stepMs, title } }: { chart: DashboardChart }) {
  const bars = (series[0]?.values ?? []).map((_, at) => series.map(({ values }) => values[at] ?? 0));
  const max = Math.max(1, ...bars.map(sum));
  const getTime = (at: number): string => formatShortTime(startMs + at * stepMs).replace(/:00$/, '');
  const describe = (bar: readonly number[], at: number): string =>
    `${getTime(at)}: ${series.map((each, index) => `${formatNumber(bar[index])} ${each.title}`).join(', ')}`;
  return (
    <section class="card panel chart">
      <h2>
        {title}
        {series.map((each) => (
          <small>
            <span class={each.tone}>■</span> {formatNumber(sum(each.values))} {each.title}
          </small>
        ))}
      </h2>
      <span class="muted">{formatNumber(max)}</span>
      <svg viewBox={`0 0 ${bars.length} ${max}`} preserveAspectRatio="none" role="img" aria-label={title}>
        {bars.map((bar, at) => (
          <g>
            <title>{describe(bar, at)}</title>
            <rect x={at} width={1} height={max} fill="transparent" />
            {bar.map((value, index) => (
              <rect
                class={series[index]?.tone}
                x={at + 0.12}
                y={max - sum(bar.slice(0, index + 1))}
                width={0.76}
                height={value}
              />
            ))}
          </g>
        ))}
      </svg>
      <footer class="muted">
        {[0, Math.floor(bars.length / 2), bars.length - 1].map((at) => (
          <span>{getTime(at)}</span>
        ))}
      </footer>
    </section>
  );
}

export function Timeline({ bars }: { bars: readonly DashboardBar[] }) {
  const fromMs = Math.min(...bars.map(({ offsetMs }) => offsetMs));
  const spanMs = Math.max(1, ...bars.map(({ durationMs, offsetMs }) => offsetMs + durationMs - fromMs));
  const toPercent = (ms: number): string => `${(100 * ms) / spanMs}%`;
  return (
    <section class="card panel timeline">
      <h2>Timeline</h2>
      {bars.map(({ durationMs, offsetMs, title, tone = 'plain' }) => (
        <>
          <span title={title}>{title}</span>
          <div>
            <div
              class={tone}
              style={{ marginLeft: toPercent(offsetMs - fromMs), width: toPercent(durationMs) }}
            />
          </div>
          <small class="muted">{formatDuration(durationMs)}</small>
        </>
      ))}
      <footer class="muted">
        <small>{formatDuration(fromMs)}</small>
        <small>{formatDuration(fromMs + spanMs)}</small>
      </footer>
    </section>
  );
}
