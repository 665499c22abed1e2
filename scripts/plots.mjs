/**
 * Draws the plots of `docs/performance.md`. Each image there shows the table that follows it, so a
 * figure is recorded in one place only. With `--check`, writes nothing and fails if a plot is out of date.
 */
import { readFileSync, writeFileSync } from 'node:fs';

const PAGE = new URL('../docs/performance.md', import.meta.url);
const [TEAL, LIGHT_TEAL, GREY, LIGHT_GREY] = ['#0b7a70', '#5cc4b8', '#66707c', '#b9c0c8'];
const SYSTEMS = { Decoraft: TEAL, etcd: GREY, Skeleton: LIGHT_GREY };

/** By file name. `columns` has the colours of bars by heading, and `curves` those of lines by row label. */
const PLOTS = {
  'replicated-application': {
    title: 'Operations per second on three nodes; each pair has its own scale',
    columns: { Decoraft: TEAL, PostgreSQL: GREY },
    scalesEachRow: true,
  },
  commands: {
    title: 'Durable commands per second on three nodes; each group has its own scale',
    columns: SYSTEMS,
    scalesEachRow: true,
  },
  latency: {
    title: 'Latency against load: p50 solid, p99 dashed; lower and further right is better',
    curves: SYSTEMS,
  },
  'fail-over': {
    title: 'Slowest write when the leader fails; shorter is better',
    columns: { Decoraft: TEAL, etcd: GREY },
  },
  counters: {
    title: 'Durable increments per second on one node; each group has its own scale',
    columns: { Decoraft: TEAL, Restate: GREY, workerd: LIGHT_GREY },
    scalesEachRow: true,
  },
  checkouts: {
    title: 'Finished checkouts per second on one node; each group has its own scale',
    columns: { Decoraft: TEAL, Restate: GREY },
    scalesEachRow: true,
  },
  rivals: {
    title: 'Operations per second; each group has its own scale',
    columns: {
      'Decoraft, 3 nodes': TEAL,
      'Decoraft, 1 node': LIGHT_TEAL,
      'Redis, fsync': GREY,
      'Redis, no disk': LIGHT_GREY,
    },
    scalesEachRow: true,
  },
};

// In pixels.
const WIDTH = 720;
const MARGIN = 16;
const LEGEND_ITEM_WIDTH = 168;
const BAR = { left: 260, maxLength: 380, height: 16 };
const AREA = { left: 80, right: 680, top: 76, bottom: 360 };

const parseNumber = (cell) => Number.parseFloat(cell.replaceAll(',', ''));

/** Returns the label of each row of the table after an image, and its cells under `headings`. */
function readRows(page, image, headings) {
  const table = /^\n\n((?:\|.*\n)+)/.exec(page.split(`](${image})`)[1] ?? '')?.[1];
  if (!table) throw new Error(`performance.md must show ${image}, followed by its table`);
  const [head, , ...rows] = table
    .trim()
    .split('\n')
    .map((line) => line.split(/\s*\|\s*/).slice(1, -1));
  return rows.map((row) => {
    const cells = headings.map((heading) => row[head.indexOf(heading)] ?? '');
    const invalid = cells.findIndex((cell) => Number.isNaN(parseNumber(cell)));
    if (invalid >= 0) throw new Error(`${image}: "${row[0]}" needs a number under "${headings[invalid]}"`);
    return { label: row[0].replaceAll(/[`*]/g, ''), cells };
  });
}

const drawText = (x, y, text, attributes = '') =>
  `<text x="${x}" y="${y}"${attributes}>${text.replaceAll('&', '&amp;').replaceAll('<', '&lt;')}</text>`;
const drawBox = (x, y, width, height, colour) =>
  `<rect x="${x}" y="${y}" width="${width}" height="${height}" fill="${colour}"/>`;
const drawLine = (points, colour, attributes = '') =>
  `<polyline points="${points.join(' ')}" fill="none" stroke="${colour}"${attributes}/>`;

function drawLegend(columns) {
  return Object.entries(columns).flatMap(([heading, colour], at) => {
    const x = MARGIN + at * LEGEND_ITEM_WIDTH;
    return [drawBox(x, 43, 12, 12, colour), drawText(x + 18, 54, heading)];
  });
}

/** Draws one group of horizontal bars per row. All bars start at zero. */
function drawBars({ columns, scalesEachRow, title }, rows) {
  const colours = Object.values(columns);
  const legend = colours.length > 1 ? drawLegend(columns) : [];
  const shapes = [...legend];
  let y = legend.length > 0 ? 72 : 48;
  for (const { cells, label } of rows) {
    const max = Math.max(...(scalesEachRow ? cells : rows.flatMap((row) => row.cells)).map(parseNumber));
    shapes.push(
      drawText(BAR.left - 10, y + (cells.length * BAR.height) / 2 + 4, label, ' text-anchor="end"'),
    );
    for (const [at, cell] of cells.entries()) {
      const length = Math.round((BAR.maxLength * parseNumber(cell)) / max);
      shapes.push(drawBox(BAR.left, y, length, BAR.height - 2, colours[at]));
      shapes.push(drawText(BAR.left + length + 6, y + 12, cell));
      y += BAR.height;
    }
    y += MARGIN;
  }
  return drawImage(title, y, shapes);
}

/** Returns a logarithmic axis between two pixels, with ticks at 1, 3, 10 and so on that enclose `values`. */
function createAxis(values, from, to) {
  const all = Array.from({ length: 10 }, (_, at) => [10 ** at / 100, (3 * 10 ** at) / 100]).flat();
  const min = all.findLast((tick) => tick <= Math.min(...values));
  const max = all.find((tick) => tick > Math.max(...values));
  const toPixel = (value) => Math.round(from + ((to - from) * Math.log(value / min)) / Math.log(max / min));
  const ticks = all.filter((tick) => tick >= min && tick <= max);
  return { toPixel, ticks: ticks.map((tick) => [toPixel(tick), tick.toLocaleString('en-US')]) };
}

/** Draws p50 and p99 against the rate, through all rows with the same label. */
function drawCurves({ curves, title }, rows) {
  const { bottom, left, right, top } = AREA;
  const [rates, p50, p99] = [0, 1, 2].map((at) => rows.map(({ cells }) => parseNumber(cells[at])));
  const [xAxis, yAxis] = [createAxis(rates, left, right), createAxis([...p50, ...p99], bottom, top)];
  const shapes = drawLegend(curves);
  for (const [x, text] of xAxis.ticks) {
    shapes.push(drawBox(x, top, 1, bottom - top, '#eee'));
    shapes.push(drawText(x, bottom + 20, text, ' text-anchor="middle"'));
  }
  for (const [y, text] of yAxis.ticks) {
    shapes.push(drawBox(left, y, right - left, 1, '#eee'));
    shapes.push(drawText(left - 8, y + 4, `${text} ms`, ' text-anchor="end"'));
  }
  shapes.push(drawText((left + right) / 2, bottom + 42, 'commands per second', ' text-anchor="middle"'));
  for (const [label, colour] of Object.entries(curves)) {
    const toPoints = (latencies) =>
      latencies
        .map((latency, at) => [xAxis.toPixel(rates[at]), yAxis.toPixel(latency)])
        .filter((_, at) => rows[at].label === label);
    shapes.push(drawLine(toPoints(p99), colour, ' stroke-width="1.5" stroke-dasharray="5"'));
    shapes.push(drawLine(toPoints(p50), colour, ' stroke-width="3"'));
    shapes.push(...toPoints(p50).map(([x, y]) => drawBox(x - 4, y - 4, 8, 8, colour)));
  }
  return drawImage(title, bottom + 42 + MARGIN, shapes);
}

function drawImage(title, height, shapes) {
  const size = `viewBox="0 0 ${WIDTH} ${height}" width="${WIDTH}" height="${height}"`;
  return [
    '<!-- Generated by `node scripts/plots.mjs` from ../performance.md. Do not edit. -->',
    `<svg xmlns="http://www.w3.org/2000/svg" ${size} font-family="sans-serif" font-size="13">`,
    drawBox(0, 0, WIDTH, height, '#fff'),
    drawText(MARGIN, 28, title, ' font-size="15" font-weight="bold"'),
    ...shapes,
    '</svg>\n',
  ].join('\n');
}

const page = readFileSync(PAGE, 'utf8');
for (const [name, plot] of Object.entries(PLOTS)) {
  const image = `plots/${name}.svg`;
  const file = new URL(image, PAGE);
  const svg = plot.curves
    ? drawCurves(plot, readRows(page, image, ['Per second', 'p50', 'p99']))
    : drawBars(plot, readRows(page, image, Object.keys(plot.columns)));
  if (!process.argv.includes('--check')) writeFileSync(file, svg);
  else if (readFileSync(file, 'utf8') !== svg)
    throw new Error(`${image} does not match its table; run node scripts/plots.mjs`);
}
