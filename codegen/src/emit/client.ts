import { InvariantViolation, unreachable } from 'decoraft/internal/base';
import { type ClientEnum, listClientEnums } from '../enums.js';
import { createErrorType, createProperty } from '../lock/error-types.js';
import {
  isIndexMember,
  isInternal,
  type MemberModel,
  type NamedClass,
  type NamedMachine,
  type ParameterModel,
} from '../model.js';
import {
  type ClientOptions,
  emitClassDocumentation,
  emitDocumentation,
  SourceLinks,
} from './documentation.js';
import { emitEnums, getCopyName } from './enums.js';
import { Imports, type OutputFile, relativePath, tableFileName } from './imports.js';
import { TABLE_NAME } from './operations.js';
import { emitLiteral, header, indent, propertyName, quote, wrapLines } from './source-text.js';
import { TypeText } from './type-text.js';

/** Names in a client's file that concern the errors of its machine or service. */
interface ErrorNames {
  readonly errors: string;
  readonly guard: string;
}

/** Returns `undefined` if no method declares an error. */
export function getErrorNames(name: string, members: readonly MemberModel[]): ErrorNames | undefined {
  if (members.every(({ errors }) => errors.length === 0)) return undefined;
  return { errors: `${name}Errors`, guard: `is${name}Error` };
}

/** Returns the names that the file of a client declares, which its imports must avoid. */
export function listDeclaredNames(
  className: string,
  errors: ErrorNames | undefined,
  enums: readonly ClientEnum[],
): readonly string[] {
  return [className, ...(errors ? [errors.errors, errors.guard] : []), ...enums.map(getCopyName)];
}

/** Emits the errors of each method as a type, and a type guard for them. */
export function emitErrors(
  { errors, guard }: ErrorNames,
  members: readonly MemberModel[],
  {
    imports,
    types,
    client,
  }: { readonly imports: Imports; readonly types: TypeText; readonly client: string },
): readonly string[] {
  const declaring = members.filter((member) => member.errors.length > 0);
  const properties = declaring.map((member) => createProperty(member.name, createErrorType(member.errors)));
  const create = imports.value(client, 'errorGuard');
  return [
    '/** Errors that methods declare with `@throws`. */',
    `export interface ${errors} {`,
    ...indent(properties.map((property) => `${types.emitProperty(property)};`)),
    '}',
    '',
    '/** Whether a method declares this error; its `data` then has the code and the data of the thrown error. */',
    `export const ${guard} = ${create}<${errors}>(${emitErrorCodes(declaring)});`,
    '',
  ];
}

/** Emits an object with the error codes that each method declares. */
function emitErrorCodes(declaring: readonly MemberModel[]): string {
  const properties = declaring.map(({ errors, name }) => {
    const codes = new Set(errors.map(({ code }) => emitLiteral(code)));
    return `${propertyName(name)}: [${[...codes].join(', ')}]`;
  });
  return `{ ${properties.join(', ')} }`;
}

/** The names that the methods of events import from the runtime. */
interface EventNames {
  readonly subscription: string;
  readonly unsubscribe: string;
}

/** Returns `undefined`, and imports nothing, if no member is an event. */
export function importEventNames(
  members: readonly MemberModel[],
  imports: Imports,
  client: string,
): EventNames | undefined {
  if (!members.some((member) => getKind(member) === 'sub')) return undefined;
  return {
    subscription: imports.type(client, 'Subscription'),
    unsubscribe: imports.type(client, 'Unsubscribe'),
  };
}

/**
 * Emits the client class of a machine.
 */
export function emitClient(machine: NamedMachine, file: OutputFile, { hasLinks }: ClientOptions): string {
  const className = `${machine.name}Client`;
  const members = machine.members.filter((member) => !isInternal(member) && !isIndexMember(member));
  const errors = getErrorNames(machine.name, members);
  const enums = listClientEnums(machine);
  const imports = new Imports(file, listDeclaredNames(className, errors, enums));
  const { client } = machine.runtime;
  // Names of the runtime are imported first, so that clashing names of the user get the alias.
  const head = emitClassHead(machine, {
    className,
    base: machine.workflow ? 'WorkflowClient' : 'MachineClient',
    imports,
  });
  const eventNames = importEventNames(members, imports, client);
  const live = emitLive(className, members, () => imports.type(client, 'LiveQueries'));
  const types = new TypeText(machine, imports);
  const links = hasLinks ? new SourceLinks(machine, imports) : undefined;
  const methods = members.flatMap((member) => [
    '',
    ...emitMember({ member, types, eventNames, link: links?.toMember(member.name) }),
  ]);
  const indexes = emitIndexes(machine, imports, types, links);
  const declared = errors ? emitErrors(errors, members.map(toThrower), { imports, types, client }) : [];
  const copies = emitEnums(enums, types);
  return wrapLines([
    ...header(relativePath(file.path, machine.sourcePath)),
    ...imports.emit(),
    '',
    ...emitClassDocumentation(machine, links),
    ...head,
    ...indent([...indexes, ...methods, ...live]),
    '}',
    '',
    ...declared,
    ...copies,
  ]);
}

/** The errors of a workflow reach the callers of `run`, not those of `start`. */
function toThrower(member: MemberModel): MemberModel {
  return member.decorators[0]?.alias === 'workflow' ? { ...member, name: 'run' } : member;
}

/** Emits the types that `MachineClient.entities` adds to its result, if the machine has indexes. */
function emitIndexes(
  machine: NamedMachine,
  imports: Imports,
  types: TypeText,
  links: SourceLinks | undefined,
): readonly string[] {
  const indexes = machine.members
    .filter((member) => isIndexMember(member) && !isInternal(member))
    .flatMap((member) => [
      ...emitDocumentation(member.documentation, links?.toMember(member.name)),
      `readonly ${propertyName(member.name)}: ${imports.type(machine.runtime.client, 'IndexQuery')}<${types.emitResult(member)}>;`,
    ]);
  if (indexes.length === 0) return [];
  return [
    '',
    '/** Only a type: call these on the result of `entities()`. */',
    'static readonly indexes?: {',
    ...indent(indexes),
    '};',
  ];
}

/** Emits the property `live`, if the machine has queries. */
function emitLive(
  className: string,
  members: readonly MemberModel[],
  importType: () => string,
): readonly string[] {
  const queries = members.filter((member) => getKind(member) === 'qry');
  if (queries.length === 0) return [];
  const levels = queries.map(({ decorators, name }) => {
    const consistency = decorators[0]?.consistency;
    const key = name === '__proto__' ? `[${quote(name)}]` : propertyName(name);
    return `${key}: ${quote(consistency?.kind === 'given' ? consistency.value : 'session')},`;
  });
  const names = queries.map(({ name }) => quote(name)).join(' | ');
  return [
    '',
    '/** The queries as live queries: the current value, then each change. */',
    `get live(): ${importType()}<${className}, ${names}> {`,
    ...indent(['return this.liveQueries({', ...indent(levels), '});']),
    '}',
  ];
}

/** Emits the first lines of a client's class: its base, and the table that it shares with the nodes. */
export function emitClassHead(
  model: NamedClass,
  {
    base,
    className,
    imports,
  }: { readonly base: string; readonly className: string; readonly imports: Imports },
): readonly string[] {
  const parent = imports.value(model.runtime.client, base);
  const table = imports.value(imports.getSpecifier(tableFileName(model)), TABLE_NAME);
  const field = `protected static override readonly table: string = ${table};`;
  return [`export class ${className} extends ${parent} {`, ...indent([field])];
}

/** A method of the client. */
interface Method {
  readonly member: MemberModel;
  readonly types: TypeText;
  readonly eventNames: EventNames | undefined;
  /** Link to the member in the user's class. */
  readonly link: string | undefined;
}

function getKind({ decorators }: MemberModel) {
  return decorators[0]?.name ?? 'sub';
}

function emitMember(method: Method): readonly string[] {
  const { link, member } = method;
  const documentation = emitDocumentation(member.documentation, link);
  const kind = getKind(member);
  switch (kind) {
    case 'cmd':
    case 'qry':
      return [...documentation, ...emitCall(method, kind === 'cmd' ? 'command' : 'query')];
    case 'sub':
      return emitEvent(method, 'subscribe');
    case 'index':
    case 'rpc':
      throw new InvariantViolation(`${member.name} is an @${kind}, not a method of a machine's client`);
    default:
      return unreachable(kind);
  }
}

function emitCall({ member, types }: Method, verb: 'command' | 'query'): readonly string[] {
  const consistency = member.decorators[0]?.consistency;
  const declared = verb === 'query' && consistency?.kind === 'given' ? [quote(consistency.value)] : [];
  const parameters = types.emitParameters(member);
  const result = `Promise<${types.emitResult(member)}>`;
  return [`${propertyName(member.name)}${parameters}: ${result} {`, ...emitBody(member, verb, declared)];
}

/**
 * Emits one signature for streams, one for listeners, and the implementation. Editors show the comment of the
 * overload in use.
 */
export function emitEvent({ eventNames, link, member, types }: Method, verb: string): readonly string[] {
  const documentation = emitDocumentation(member.documentation, link);
  const listener = freeName('listener', member.parameters);
  const subscription = `${eventNames!.subscription}<${types.emitResult(member)}>`;
  const promise = `Promise<${eventNames!.unsubscribe}>`;
  const listenerType = `(value: ${types.emitResult(member)}) => void`;
  const emitHead = (...more: readonly string[]): string =>
    propertyName(member.name) + types.emitParameters(member, ...more);
  return [
    ...documentation,
    `${emitHead()}: ${subscription};`,
    ...documentation,
    `${emitHead(`${listener}: ${listenerType}`)}: ${promise};`,
    `${emitHead(`${listener}?: ${listenerType}`)}: ${subscription} | ${promise} {`,
    ...emitBody(member, verb, [listener]),
  ];
}

/** `return this.command('name', [arguments], …);` and the closing brace of the method. */
export function emitBody(member: MemberModel, verb: string, more: readonly string[]): readonly string[] {
  const values = member.parameters.filter(({ isStream }) => !isStream);
  const args = values.map(({ name, isRest }) => (isRest ? `...${name}` : name)).join(', ');
  return [`  return this.${verb}(${[quote(member.name), `[${args}]`, ...more].join(', ')});`, '}'];
}

/** Appends a number if a parameter has this name. */
function freeName(wanted: string, parameters: readonly ParameterModel[]): string {
  let name = wanted;
  for (let number = 2; parameters.some((parameter) => parameter.name === name); number++)
    name = `${wanted}${number}`;
  return name;
}
