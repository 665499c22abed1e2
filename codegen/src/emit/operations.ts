import { compareText, InvariantViolation, stableHash, unreachable } from 'decoraft/internal/base';
import {
  formatTable,
  type Operation,
  type OperationTable,
  type ParameterSchema,
  type Schema,
  type ServiceMethod,
  type ServiceTable,
} from 'decoraft/internal/protocol';
import {
  getOperationId,
  isRetired,
  type MemberModel,
  type NamedClass,
  type NamedMachine,
  type NamedService,
  type ParameterModel,
} from '../model.js';
import { type Definitions, getTypeName, type TypeModel } from '../type-model.js';
import { relativePath } from './imports.js';
import { emitLiteral, header, propertyName, WIDTH } from './source-text.js';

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
  return {
    id: getOperationId(member),
    name: member.name,
    kind,
    ...(isRetired(member) ? { retired: true } : {}),
    ...createArguments(member, schemas),
    result: schemas.of(member.result),
  };
}

export function createServiceMethod(member: MemberModel, schemas: Schemas): ServiceMethod {
  const at = member.parameters.findIndex(({ isStream }) => isStream);
  const source = member.parameters[at];
  return {
    id: stableHash(member.name),
    name: member.name,
    kind: getMethodKind(member),
    ...createArguments(member, schemas),
    ...(source ? { source: { name: source.name, at, item: schemas.of(source.type) } } : {}),
    result: schemas.of(member.result),
  };
}

/** Depends on whether the caller, the service or both send a stream. */
export function getMethodKind({ isStream, parameters }: MemberModel): ServiceMethod['kind'] {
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

/** Aliases of these types are replaced by the type itself. */
const NAMELESS: ReadonlySet<string> = new Set<TypeModel['kind']>([
  'primitive',
  'literal',
  'template',
  'brand',
  'date',
  'bytes',
  'named',
  'unchecked',
]);

/** Converts types to schemas, and collects the named types that these refer to. */
export class Schemas {
  readonly #definitions: Definitions;
  /** Names in the table by the keys of their definitions. */
  readonly #names = new Map<string, string>();
  readonly #types = new Map<string, Schema>();

  readonly #ofUnsupported: (type: TypeModel & { readonly kind: 'unsupported' }) => Schema;

  /** @param ofUnsupported Converts types that cannot be sent. By default they throw. */
  constructor(
    definitions: Definitions,
    ofUnsupported: (type: TypeModel & { readonly kind: 'unsupported' }) => Schema = throwUnsupportedType,
  ) {
    this.#definitions = definitions;
    this.#ofUnsupported = ofUnsupported;
  }

  types(): Readonly<Record<string, Schema>> {
    return Object.fromEntries([...this.#types].toSorted(([left], [right]) => compareText(left, right)));
  }

  of(type: TypeModel): Schema {
    switch (type.kind) {
      case 'primitive':
        return { kind: type.name === 'undefined' ? 'void' : type.name };
      case 'date':
      case 'bytes':
        return { kind: type.kind };
      case 'literal':
      case 'enum-member':
        return { kind: 'literal', value: type.value };
      case 'template':
        return { kind: 'string' };
      case 'array':
      case 'set':
        return { kind: type.kind, element: this.of(type.element) };
      case 'tuple':
        return this.#tuple(type);
      case 'record':
        return { kind: 'record', value: this.of(type.value) };
      case 'map':
        return { kind: 'map', key: this.of(type.key), value: this.of(type.value) };
      case 'object': {
        const properties = type.properties.map(({ name, type: property, isOptional }) => ({
          name,
          schema: this.of(property),
          optional: isOptional,
        }));
        return { kind: 'object', properties };
      }
      case 'union':
        return createUnionSchema(type.options.map((option) => this.of(option)));
      case 'named':
        return this.#named(type);
      case 'unchecked':
        return { kind: 'unknown' };
      case 'brand':
        return this.of(type.type);
      case 'unsupported':
        return this.#ofUnsupported(type);
      default:
        return unreachable(type);
    }
  }

  #tuple({ elements, rest }: TypeModel & { readonly kind: 'tuple' }): Schema {
    const positions = elements.map(({ type, isOptional }) => ({
      schema: this.of(type),
      optional: isOptional,
    }));
    return { kind: 'tuple', elements: positions, ...(rest ? { rest: this.of(rest.type) } : {}) };
  }

  #named(type: TypeModel & { readonly kind: 'named' }): Schema {
    const structure = this.#definitions.get(type.definition)?.structure ?? type;
    if (NAMELESS.has(structure.kind)) return this.of(structure);
    const known = this.#names.get(type.definition);
    if (known !== undefined) return { kind: 'reference', name: known };
    const name = this.#freeName(getTypeName(type, this.#definitions));
    this.#names.set(type.definition, name);
    this.#types.set(name, this.of(structure));
    return { kind: 'reference', name };
  }

  /** Types of different files may have the same name, or that of a built-in type. */
  #freeName(wanted: string): string {
    const taken = new Set([...BUILT_IN, ...this.#names.values()]);
    // In a table, ` = ` ends the name of a type.
    const plain = wanted.replaceAll(/\s*=\s*/g, '=');
    let name = plain;
    for (let number = 2; taken.has(name); number++) name = `${plain}${number}`;
    return name;
  }
}

const BUILT_IN = ['Date', 'Map', 'Record', 'Set', 'Uint8Array'];

function throwUnsupportedType({ text }: TypeModel & { readonly kind: 'unsupported' }): Schema {
  throw new InvariantViolation(`${text} has no schema: the checks should have rejected it`);
}

function createUnionSchema(options: readonly Schema[]): Schema {
  return {
    kind: 'union',
    options: options.flatMap((option) => (option.kind === 'union' ? option.options : [option])),
  };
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

export function emitTableLiteral(model: NamedClass, version: number | undefined): string {
  const table = model.kind === 'service' ? createServiceTable(model) : createOperationTable(model, version);
  const text = formatTable(table).flatMap(wrap).join('\n');
  return `\`\n${text.replaceAll(/[`\\]|\$\{/g, String.raw`\$&`)}\n\``;
}

/** Breaks a statement after `|`, `,` and `;` into lines of at most 110 columns where possible. */
function wrap(statement: string): readonly string[] {
  const lines = [''];
  for (const part of statement.match(/(?:"(?:[^"\\]|\\.)*"|[^"|,;])+[|,;]?/g) ?? []) {
    if ((lines.at(-1) + part).length > WIDTH) lines.push(` ${part}`);
    else lines[lines.length - 1] += part;
  }
  return lines;
}

/** Emits an object with the error codes that each method declares. */
export function emitErrorCodes(declaring: readonly MemberModel[]): string {
  const properties = declaring.map(({ errors, name }) => {
    const codes = new Set(errors.map(({ code }) => emitLiteral(code)));
    return `${propertyName(name)}: [${[...codes].join(', ')}]`;
  });
  return `{ ${properties.join(', ')} }`;
}
