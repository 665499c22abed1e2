/** Emits the two files that cover all classes with a name: one for nodes, and one for clients. */
import type { LockedClass } from '../lock/lock.js';
import type { Registration } from '../model.js';
import { clientFileName, Imports, operationsFileName, type OutputFile } from './imports.js';
import { header, indent, propertyName, quote, wrapLines } from './source-text.js';

export interface AppClass extends Pick<LockedClass, 'enums'> {
  readonly name: string;
  /** Absolute. */
  readonly sourcePath: string;
  /** The directory of its own generated files. */
  readonly directory: string;
  readonly registration: Registration;
}

const HEADER = header('all classes that state their names');
const CLIENT_RUNTIME = 'decoraft/generated/client';

/** Emits `machines` and `services`. */
export function emitAppServer(classes: readonly AppClass[], file: OutputFile): string {
  const imports = new Imports(file, ['machines', 'services']);
  const services = classes.filter(({ registration }) => registration.kind === 'service');
  const machines = classes.filter((each) => !services.includes(each));
  const emitOption = (option: string, members: readonly AppClass[]): readonly string[] => [
    `/** The option \`${option}\` of \`startNode\` and \`simulate\`. Spread it to add or replace entries. */`,
    `export const ${option} = {`,
    ...indent(members.flatMap((each) => emitFactory(each, imports))),
    '};',
    '',
  ];
  const body = [...emitOption('machines', machines), ...emitOption('services', services)];
  return wrapLines([...HEADER, ...imports.emit(), '', ...body]);
}

/** All types are written out, for the compiler option `isolatedDeclarations`. */
function emitFactory(each: AppClass, imports: Imports): readonly string[] {
  const { kind, name, needsArguments } = each.registration;
  const key = propertyName(name);
  const type = imports.value(`${each.directory}/${operationsFileName(each)}`, each.name);
  // Both the compiler and a node refuse a class in this place, so the user cannot forget to replace it.
  if (needsArguments)
    return [
      '/** Its constructor needs arguments, so replace this entry with an instance. */',
      `${key}: ${type} as typeof ${type},`,
    ];
  if (kind !== 'entities') return [`${key}: (): ${type} => new ${type}(),`];
  const result = imports.type('decoraft/server', 'Entities');
  const entities = imports.value('decoraft/server', 'entities');
  return [`${key}: (): ${result}<${type}> => ${entities}(${type}),`];
}

/** Emits `AppClient` and `createAppClient`. The file imports only clients, so it runs in browsers. */
export function emitAppClient(classes: readonly AppClass[], file: OutputFile): string {
  const imports = new Imports(file, ['AppClient', 'AppServices', 'createAppClient']);
  const cluster = imports.type('decoraft/client', 'Cluster');
  const options = imports.type('decoraft/client', 'CallOptions');
  const base = imports.type(CLIENT_RUNTIME, 'CombinedClients');
  const combine = imports.value(CLIENT_RUNTIME, 'combineClients');
  const services = classes.filter(({ registration }) => registration.kind === 'service');
  const node = services.length > 0 ? imports.type('decoraft/client', 'ClusterNode') : undefined;
  const clients = classes.map((each) => emitClientParts(each, imports));
  const documentation =
    '/** Returns the clients for a connection. Sends nothing. `defaults` applies to all of their calls. */';
  const head = [
    documentation,
    `export function createAppClient(cluster: ${cluster}, defaults: ${options} = {}): AppClient {`,
  ];
  // `ReturnType` takes the last overload, so that is the one with all clients.
  const overloadedHead = [
    '/** The clients of the services, which are all that a single server has. */',
    `export interface AppServices extends ${base} {`,
    ...indent(services.map((each) => emitClientParts(each, imports).property)),
    '}',
    '',
    '/** Returns the clients for `cluster.node(address)` or `ring.node(key)`. Sends nothing. */',
    `export function createAppClient(node: ${node}, defaults?: ${options}): AppServices;`,
    documentation,
    `export function createAppClient(cluster: ${cluster}, defaults?: ${options}): AppClient;`,
    `export function createAppClient(target: ${cluster} | ${node}, defaults: ${options} = {}): AppClient {`,
    `  const cluster = target as ${cluster};`,
  ];
  return wrapLines([
    ...HEADER,
    ...imports.emit(),
    '',
    '/** The clients of the application, by the names that its classes state. */',
    `export interface AppClient extends ${base} {`,
    ...indent(clients.map(({ property }) => property)),
    '}',
    '',
    ...(node ? overloadedHead : head),
    ...indent([
      `return ${combine}<AppClient>(defaults, {`,
      ...indent(clients.map(({ factory }) => factory)),
      '});',
    ]),
    '}',
    '',
    ...emitEnumExports(classes, imports),
  ]);
}

/** Passes on the enums of the clients. A name that stands for enums of several files stays with those clients. */
function emitEnumExports(classes: readonly AppClass[], imports: Imports): readonly string[] {
  const all = classes.flatMap((owner) =>
    Object.values(owner.enums ?? {}).flatMap(({ exports }) =>
      exports ? { name: exports[0], source: exports[1], owner } : [],
    ),
  );
  const lines = [...Map.groupBy(all, ({ name }) => name)].flatMap(([name, [first, ...others]]) => {
    const { owner, source } = first!;
    if (others.some((other) => other.source !== source)) return [];
    const specifier = imports.getSpecifier(`${owner.directory}/${clientFileName(owner)}`);
    return `export { ${name} } from ${quote(specifier)};`;
  });
  return lines.length > 0 ? [...lines.toSorted(), ''] : [];
}

function emitClientParts(each: AppClass, imports: Imports) {
  const { kind, name } = each.registration;
  const client = imports.value(`${each.directory}/${clientFileName(each)}`, `${each.name}Client`);
  const type =
    kind === 'entities' ? `${imports.type(CLIENT_RUNTIME, 'EntitiesClient')}<typeof ${client}>` : client;
  const create = kind === 'entities' ? `${client}.entities` : `new ${client}`;
  return {
    property: `readonly ${propertyName(name)}: ${type};`,
    factory: `${propertyName(name)}: (options) => ${create}(cluster, ${quote(name)}, options),`,
  };
}
