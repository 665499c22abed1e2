import { DEFAULT_SETTINGS } from 'decoraft/internal/host';
import { DEFAULT_GROUP_LIMITS } from 'decoraft/internal/protocol';
import { defaultLimits } from 'decoraft/internal/rpc';
import { DEFAULT_QUOTAS } from 'decoraft/internal/rpc/server';
import ts from 'typescript';
import {
  checker,
  ENTRY_POINTS,
  isInternal,
  listNodes,
  readConstant,
  readDocstring,
  requireDocstring,
  resolveAlias,
} from './declarations.mjs';
import { emitList, emitTable, listCode, toCode } from './markdown.mjs';

const INTRODUCTION = `# Options

The options of nodes and clients come first, and then all others by entry point. Times are in milliseconds and sizes in bytes, as their names say. You may omit an option whose name ends in \`?\`, and every setting, limit and quota. For a node or a client, an unknown name or an invalid value is an error, and \`undefined\` means the default.`;

/** These types come first, under these titles, and with their tables of defaults. */
const MAIN_TYPES = {
  NodeOptions: { title: 'startNode' },
  NodeSettings: { title: 'Settings', defaults: DEFAULT_SETTINGS },
  GroupLimitOptions: { title: 'Group limits', defaults: DEFAULT_GROUP_LIMITS },
  ConnectionLimits: { title: 'Connection limits', defaults: defaultLimits },
  Quotas: { title: 'Quotas', defaults: DEFAULT_QUOTAS },
  ConnectOptions: { title: 'connect' },
  CallOptions: { title: 'Options of a call' },
};

const OPTION_TYPE = /(Options|Settings|Limits|Quotas)$|^(TlsFiles|GroupDescription)$/;

const VARIABLES = `## Environment variables

\`startNode\` reads a variable if you omit its option. An option overrides its variable, except that \`dataDir\` and \`backup\` must not contradict theirs. An empty variable counts as missing. Any other name that begins with \`DECORAFT_\` is [refused](../operations/nodes.md#lost-settings).`;

const CONSTANTS = `## Constants

These values cannot be changed.

- A leader sends a heartbeat every 100 ms.
- A node without a leader serves \`session\` queries for another 5 s.
- A connection counts as broken after ${defaultLimits.keepAliveTimeoutMs / 1_000} s of silence.
- A node takes a snapshot once it has spent 500 ms on applying entries, and at least 400 ms for each MiB of state in the heap. It does so at most every 10 s.
- Up to 32 MiB of commands wait for their commit on one node, and take about six times as much memory. Further commands get \`Overloaded\`.
- A session has up to ${formatDefault(DEFAULT_GROUP_LIMITS.cachedReplies, false)} unacknowledged replies, with ${formatDefault(DEFAULT_GROUP_LIMITS.cachedReplyBytes, true)} in all. Further commands get \`Overloaded\`.
- The metadata of a call has up to ${formatDefault(defaultLimits.maxMetadataBytes, true)}.`;

const printer = ts.createPrinter({ removeComments: true });

export function emitOptions() {
  const types = findOptionTypes();
  const variables = readConstant('packages/decoraft/src/toolkit/base/variables.ts', 'OWN_VARIABLES').elements;
  const variableRows = variables.map((node) => [toCode(node.text), requireDocstring(node)]);
  const main = types.filter(({ entryPoint }) => !entryPoint).flatMap((type) => emitType(type, '##', types));
  const others = ENTRY_POINTS.flatMap(({ name }) => {
    const own = types.filter(({ entryPoint }) => entryPoint === name);
    return own.length > 0
      ? [`## ${toCode(name)}`, ...own.flatMap((type) => emitType(type, '###', types))]
      : [];
  });
  const variableTable = emitTable(['Variable', 'Meaning'], variableRows);
  return [INTRODUCTION, ...main, VARIABLES, variableTable, CONSTANTS, ...others];
}

/** An option type is exported, or named by a parameter of an exported value, or by an option of a main type. */
function findOptionTypes() {
  const entryPoints = new Map();
  const add = (symbol, entryPoint) => {
    const isType = (symbol.flags & ts.SymbolFlags.Value) === 0;
    if (!isType || !OPTION_TYPE.test(symbol.name) || entryPoints.has(symbol)) return;
    entryPoints.set(symbol, entryPoint);
    if (!(symbol.name in MAIN_TYPES)) return;
    for (const { declaration } of listOptions(checker.getDeclaredTypeOfSymbol(symbol)))
      for (const named of listNamedTypes(declaration)) add(named, entryPoint);
  };
  for (const { exports, name } of ENTRY_POINTS)
    for (const [, symbol] of exports) {
      const parameters = symbol.valueDeclaration
        ? listNodes(symbol.valueDeclaration).filter(ts.isParameter)
        : [];
      for (const type of [symbol, ...parameters.flatMap(listNamedTypes)]) add(type, name);
    }
  const types = Array.from(entryPoints, ([symbol, entryPoint]) => ({
    node: symbol.declarations[0],
    options: listOptions(checker.getDeclaredTypeOfSymbol(symbol)),
    ...(MAIN_TYPES[symbol.name] ?? { title: symbol.name, entryPoint }),
  }));
  const main = Object.values(MAIN_TYPES).map(({ title }) => types.find((type) => type.title === title));
  return [...new Set([...main, ...types])];
}

/** Returns our own types that a declaration names. */
function listNamedTypes(node) {
  return listNodes(node)
    .filter(ts.isTypeReferenceNode)
    .flatMap(({ typeName }) => checker.getSymbolAtLocation(typeName) ?? [])
    .map(resolveAlias)
    .filter(
      ({ declarations }) => declarations?.[0]?.getSourceFile().fileName.includes('/node_modules/') === false,
    );
}

/** The properties of an inline object follow their option, as in `visitors.trustedProxies`. */
function listOptions(type, prefix = '') {
  return type.getProperties().flatMap(({ declarations: [declaration] = [], flags, name }) => {
    if (!declaration?.type || isInternal(declaration)) return [];
    const object = (declaration.type.types ?? [declaration.type]).find(ts.isTypeLiteralNode);
    const nested = object?.members.some(readDocstring)
      ? listOptions(checker.getTypeAtLocation(object), `${name}.`)
      : [];
    return [
      { name: prefix + name, declaration, isOptional: (flags & ts.SymbolFlags.Optional) !== 0 },
      ...nested,
    ];
  });
}

/** An option that several types have is explained once: in the type that declares it, or else in the first. */
function emitType(type, level, types) {
  const findHome = ({ declaration }) =>
    types.find(({ node }) => node === declaration.parent) ??
    types.find(({ options }) => options.some((option) => option.declaration === declaration));
  const { defaults, node, options, title } = type;
  const listAt = (home) => options.filter((option) => findHome(option) === home);
  const own = listAt(type);
  const body = defaults
    ? emitTable(
        ['Option', 'Default', 'Meaning'],
        own.map((option) => toRow(option, defaults)),
      )
    : emitList(own.map(toItem));
  const homes = [...new Set(options.map(findHome))].filter((home) => home !== type);
  return [
    `${level} ${title}`,
    requireDocstring(node),
    body,
    ...homes.map((home) => `See "${home.title}" for ${listCode(listAt(home).map(({ name }) => name))}.`),
  ];
}

function toRow({ declaration, name }, defaults) {
  return [toCode(name), formatDefault(defaults[name], name.endsWith('Bytes')), describe(declaration)];
}

function toItem({ declaration, isOptional, name }) {
  const label = toCode(isOptional ? `${name}?` : name);
  return [`**${label}** (${formatType(declaration.type)})`, describe(declaration)];
}

/** An option without a docstring has that of its type. */
function describe(declaration) {
  const type = listNamedTypes(declaration)[0]?.declarations[0];
  return requireDocstring(declaration, readDocstring(declaration) || (type && readDocstring(type)));
}

function formatType(node) {
  const text = printer.printNode(ts.EmitHint.Unspecified, node, node.getSourceFile());
  return toCode(text.replaceAll(/readonly | \| undefined$/g, ''));
}

function formatDefault(value, isSize) {
  if (typeof value !== 'number') return value === undefined ? '' : toCode(value);
  const power = isSize ? [3, 2, 1].find((each) => value % 1_024 ** each === 0) : undefined;
  return power ? `${value / 1_024 ** power} ${'KMG'[power - 1]}iB` : value.toLocaleString('en');
}
