import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { globSync } from 'tinyglobby';
import ts from 'typescript';
import { ROOT } from '../workspace.mjs';
import { readDocstring, readNodes } from './declarations.mjs';
import { emitList, toCode } from './markdown.mjs';

const INTRODUCTION = `# Metrics

Each node serves these metrics at \`/metrics\`. [Monitoring](../operations/monitoring.md) shows how to scrape them. The type and the labels follow each name. A metric whose description starts with "Whether" is 1 or 0. Counters start at 0 with the process, except for those of machines.`;

const SECTIONS = {
  node: '## The node and the cluster',
  group: `## Groups

Each of these metrics also has the label \`group\`. Every replica runs every command, so combine counts of several nodes with \`max\`, not \`sum\`.`,
  machine: `## Machines

These metrics come from the [dashboards](../web/dashboards.md) of the ready-made machines, and also have the labels \`group\` and \`machine\`. Their counters are replicated state, so they survive restarts. Combine several nodes with \`max\` or \`min\`, not \`sum\`.`,
};

const DECLARES_METRIC = /\.(gauge|counter|histogram)\(\s*'|name: 'decoraft_/;

const toItem = ({ help, labels, name, type }) => [
  `${toCode(name)} (${[type, ...labels.map(toCode)].join(', ')})`,
  help,
];

const getValue = (object, key) => object.properties?.find((each) => each.name.text === key)?.initializer;

export function emitMetrics() {
  const paths = globSync('packages/*/src/**/*.ts', { cwd: ROOT, ignore: ['**/releases/**'] });
  const nodes = paths
    .filter((path) => DECLARES_METRIC.test(readFileSync(join(ROOT, path), 'utf8')))
    .flatMap(readNodes);
  const metrics = nodes
    .filter((node) => ts.isStringLiteral(node) && /^(decoraft|nodejs|process|rpc)_/.test(node.text))
    .map((name) =>
      ts.isCallExpression(name.parent) ? readCall(name, nodes) : readDashboardMetric(name, nodes),
    )
    .toSorted((left, right) => (left.name < right.name ? -1 : 1));
  const sections = Object.entries(SECTIONS).flatMap(([key, text]) => [
    text,
    emitList(metrics.filter(({ section }) => section === key).map(toItem)),
  ]);
  return [INTRODUCTION, ...sections];
}

/** Reads a call such as `out.gauge(name, help, value)`. A docstring before its statement adds details. */
function readCall({ parent: call, text: name }, nodes) {
  const labels = listLabels(call.expression.expression, nodes);
  const isOfGroup = labels[0] === 'group';
  const help = `${readText(call.arguments[1], nodes)} ${readDocstring(call.parent)}`.trim();
  const section = isOfGroup ? 'group' : 'node';
  return { name, type: call.expression.name.text, section, labels: labels.slice(isOfGroup ? 1 : 0), help };
}

/** Reads an item of the `metrics` of a dashboard. A docstring before the item adds details. */
function readDashboardMetric({ parent: { parent: metric }, text: name }, nodes) {
  const label = getValue(metric.parent.parent.parent.parent, 'label');
  const help = `${readText(getValue(metric, 'help'), nodes)} ${readDocstring(metric.parent)}`.trim();
  const type = name.endsWith('_total') ? 'counter' : 'gauge';
  return { name, type, section: 'machine', labels: label ? [label.text] : [], help };
}

/** Follows a `MetricsWriter` back through variables, parameters and calls of `with`. */
function listLabels(writer, nodes) {
  if (ts.isNewExpression(writer)) return [];
  if (ts.isCallExpression(writer)) {
    const labels = findInitializer(writer.arguments[0], nodes) ?? writer.arguments[0];
    // An optional label has the form `...(condition && { name })`.
    const keys = labels.properties.map(
      (each) => each.name ?? each.expression.expression.right.properties[0].name,
    );
    return [...listLabels(writer.expression.expression, nodes), ...keys.map(({ text }) => text)];
  }
  const owner = ts.findAncestor(writer, ts.isFunctionDeclaration);
  const caller =
    owner && nodes.find((node) => ts.isCallExpression(node) && node.expression.text === owner.name.text);
  const origin = findInitializer(writer, nodes) ?? caller?.arguments[0];
  // The remaining writers are those that a group passes to the `measure` of its features.
  return origin ? listLabels(origin, nodes) : ['group'];
}

/** Returns the value of the nearest preceding variable that an identifier names. */
function findInitializer(identifier, nodes) {
  const earlier = nodes.filter((node) => ts.isVariableDeclaration(node) && node.pos < identifier.pos);
  const isNamed = ({ name }) =>
    name.getText() === identifier.text && name.getSourceFile() === identifier.getSourceFile();
  return earlier.findLast(isNamed)?.initializer;
}

/** Evaluates a literal, a constant, or a template of constants. */
function readText(node, nodes) {
  if (ts.isIdentifier(node)) return readText(findInitializer(node, nodes), nodes);
  if (!ts.isTemplateExpression(node)) return node.text;
  return (
    node.head.text +
    node.templateSpans.map((span) => readText(span.expression, nodes) + span.literal.text).join('')
  );
}
