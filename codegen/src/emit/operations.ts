import { InvariantViolation } from 'decoraft/internal/base';
import {
  formatTable,
  type Operation,
  type OperationTable,
  type ParameterSchema,
  type ServiceMethod,
  type ServiceTable,
} from 'decoraft/internal/protocol';
import { createIndexQuery } from '../indexes.js';
import {
  getOperationId,
  isInternal,
  type MemberModel,
  type NamedClass,
  type NamedMachine,
  type NamedService,
  type ParameterModel,
} from '../model.js';
import { Schemas } from '../schemas.js';
import { relativePath } from './imports.js';
import { header, WIDTH } from './source-text.js';

/** Creates the table against which nodes check calls to a machine. */
export function createOperationTable(machine: NamedMachine, version = 1): OperationTable {
  const schemas = new Schemas(machine.definitions);
  const operations = machine.members.map((member) => createOperation(member, schemas));
  return {
    format: 1,
    machine: machine.name,
    ...(version > 1 && { version }),
    operations,
    types: schemas.types(),
  };
}

/** Creates the table against which nodes check calls to a service. */
export function createServiceTable(service: NamedService): ServiceTable {
  const schemas = new Schemas(service.definitions);
  const methods = service.members.map((member) => createServiceMethod(member, schemas));
  return { format: 1, service: service.name, methods, types: schemas.types() };
}

export function createOperation(member: MemberModel, schemas: Schemas): Operation {
  const kind = member.decorators[0]?.name ?? 'sub';
  if (kind === 'rpc')
    throw new InvariantViolation(`${member.name} is a method of a service, not an operation of a machine`);
  if (kind === 'index')
    return {
      id: getOperationId(member),
      name: member.name,
      ...createIndexQuery(member, schemas, isCounted(member)),
    };
  return {
    id: getOperationId(member),
    name: member.name,
    kind,
    ...(isInternal(member) ? { internal: true } : {}),
    ...createArguments(member, schemas),
    result: schemas.of(member.result),
  };
}

const isCounted = ({ decorators }: MemberModel): boolean => decorators[0]?.isCounted === true;

export function createServiceMethod(member: MemberModel, schemas: Schemas): ServiceMethod {
  const at = member.parameters.findIndex(({ isStream }) => isStream);
  const source = member.parameters[at];
  return {
    id: getOperationId(member),
    name: member.name,
    kind: getMethodKind(member),
    ...createArguments(member, schemas),
    ...(source ? { source: { name: source.name, at, item: schemas.of(source.type) } } : {}),
    result: schemas.of(member.result),
  };
}

/** Depends on whether the caller, the service or both send a stream. */
export function getMethodKind({ form, isStream, parameters }: MemberModel): ServiceMethod['kind'] {
  if (form === 'event') return 'sub';
  if (!parameters.some((parameter) => parameter.isStream)) return isStream ? 'stream' : 'unary';
  return isStream ? 'bidirectional-stream' : 'client-stream';
}

/** Leaves out the parameter that is a stream. */
function createArguments(member: MemberModel, schemas: Schemas): Pick<ServiceMethod, 'parameters' | 'rest'> {
  const values = member.parameters.filter(({ isRest, isStream }) => !isRest && !isStream);
  const rest = member.parameters.find(({ isRest }) => isRest);
  return {
    parameters: values.map((parameter) => createParameter(parameter, schemas)),
    ...(rest ? { rest: createParameter(rest, schemas) } : {}),
  };
}

function createParameter({ name, type, isOptional }: ParameterModel, schemas: Schemas): ParameterSchema {
  return { name, schema: schemas.of(type), optional: isOptional };
}

/** The name of the constant in a table's file. */
export const TABLE_NAME = 'TABLE';

/**
 * Emits the table of a machine or service: its operations, and the types in their signatures. It imports
 * nothing, so that clients and nodes can share it. `parseTable` of `decoraft/internal/protocol` reads it.
 *
 * @param path The file to write, absolute.
 */
export function emitTable(model: NamedClass, path: string, version?: number): string {
  return [
    ...header(relativePath(path, model.sourcePath)),
    '',
    `/** The operations of \`${model.name}\` and their types, for its client and for nodes. */`,
    `export const ${TABLE_NAME} = ${emitTableLiteral(model, version)};`,
    '',
  ].join('\n');
}

function emitTableLiteral(model: NamedClass, version: number | undefined): string {
  const table = model.kind === 'service' ? createServiceTable(model) : createOperationTable(model, version);
  const text = formatTable(table).flatMap(wrap).join('\n');
  return `\`\n${text.replaceAll(/[`\\]|\$\{/g, String.raw`\$&`)}\n\``;
}

/** Breaks a statement after `|`, `,` and `;` into lines of at most 110 columns where possible. */
function wrap(statement: string): readonly string[] {
  const lines = [''];
  for (const part of statement.match(/(?:"(?:[^"\\]|\\.)*"|[^"|,;])+[|,;]*/g) ?? []) {
    if ((lines.at(-1) + part).length > WIDTH) lines.push(` ${part}`);
    else lines[lines.length - 1] += part;
  }
  return lines;
}
