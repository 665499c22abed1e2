import { InvariantViolation, unreachable } from 'decoraft/internal/base';
import { describeSchema } from 'decoraft/internal/protocol';
import type { MemberModel, NamedClass } from '../model.js';
import {
  type Definition,
  isWritable,
  type TypeSource,
  type PropertyModel,
  type TypeModel,
} from '../type-model.js';
import type { Imports } from './imports.js';
import { emitLiteral, propertyName, quote } from './source-text.js';

/**
 * Emits the types of a client: by name if the name can be imported, otherwise in full. If neither form is
 * exact, the client takes the type from the class: `Parameters<Shop['buy']>[0]`.
 */
export class TypeText {
  readonly #model: NamedClass;
  readonly #imports: Imports;

  constructor(model: NamedClass, imports: Imports) {
    this.#model = model;
    this.#imports = imports;
  }

  /** `(first: string, last?: number)`. */
  emitParameters(member: MemberModel, ...more: readonly string[]): string {
    const parameters = member.parameters.map(({ isOptional, isRest, isStream, name, type }, at) => {
      const head = `${isRest ? '...' : ''}${name}${isOptional ? '?' : ''}`;
      if (!isWritable(type, this.#model.definitions))
        return `${head}: Parameters<${this.#emitMember(member)}>[${at}]${isRest ? '[]' : ''}`;
      if (isStream) return `${head}: AsyncIterable<${this.#emit(type)}>`;
      return `${head}: ${isRest ? `${this.#emitElement(type)}[]` : this.#emit(type)}`;
    });
    return `(${[...parameters, ...more].join(', ')})`;
  }

  /** Emits the type of a result, of the items of a stream, or of the values of an event. */
  emitResult(member: MemberModel): string {
    if (isWritable(member.result, this.#model.definitions)) return this.#emit(member.result);
    const returned = `ReturnType<${this.#emitMember(member)}>`;
    if (member.form === 'event') return `Parameters<${returned}['notify']>[0]`;
    if (this.#model.kind === 'machine') return returned;
    return `Awaited<${returned}>${member.isStream ? ' extends AsyncIterable<infer Item> ? Item : never' : ''}`;
  }

  #emitMember({ name }: MemberModel): string {
    return `${this.#imports.classType(this.#model)}[${quote(name)}]`;
  }

  #emit(model: TypeModel): string {
    const type = this.#visible(model);
    switch (type.kind) {
      case 'keyword':
        return type.name;
      case 'date':
        return 'Date';
      case 'bytes':
        return 'Uint8Array';
      case 'secret':
        return this.#imports.type('decoraft/generated/client', 'Secret');
      case 'literal':
        return emitLiteral(type.value);
      case 'template':
        return describeSchema(type);
      case 'union':
        return type.options.map((option) => this.#emit(option)).join(' | ');
      case 'array':
        return `${type.isReadonly ? 'readonly ' : ''}${this.#emitElement(type.element)}[]`;
      case 'tuple':
        return this.#emitTuple(type);
      case 'map':
        return this.#emitReference(type.isReadonly ? 'ReadonlyMap' : 'Map', [type.key, type.value]);
      case 'set':
        return this.#emitReference(type.isReadonly ? 'ReadonlySet' : 'Set', [type.element]);
      case 'object':
        if (type.indexes?.[0])
          return this.#emitReference('Record', [type.indexes[0].key, type.indexes[0].value]);
        return `{ ${type.properties.map((property) => this.emitProperty(property)).join('; ')} }`;
      case 'named':
        return this.#emitReference(
          this.getName(this.#model.definitions.get(type.definition)!),
          type.typeArguments,
        );
      case 'enum-member': {
        const name = this.getName(this.#model.definitions.get(type.definition)!);
        const member = propertyName(type.member);
        return member === type.member ? `${name}.${member}` : `(typeof ${name})[${member}]`;
      }
      case 'unchecked':
      case 'widened':
      case 'unsupported':
        throw new InvariantViolation(`a type that is ${type.kind} cannot be written`);
      default:
        return unreachable(type);
    }
  }

  #emitReference(name: string, typeArguments: readonly TypeModel[]): string {
    return typeArguments.length === 0
      ? name
      : `${name}<${typeArguments.map((type) => this.#emit(type)).join(', ')}>`;
  }

  /** Its type must be writable. */
  emitProperty({ isOptional, isReadonly, name, type }: PropertyModel): string {
    const key = `${propertyName(name)}${isOptional ? '?' : ''}`;
    return `${isReadonly ? 'readonly ' : ''}${key}: ${this.#emit(type)}`;
  }

  /** Emits a type in front of `[]` or `?`, in parentheses if necessary. */
  #emitElement(element: TypeModel): string {
    const type = this.#visible(element);
    const isReadonly = (type.kind === 'array' || type.kind === 'tuple') && type.isReadonly;
    return type.kind === 'union' || isReadonly ? `(${this.#emit(type)})` : this.#emit(type);
  }

  #emitTuple({ elements, isReadonly }: TypeModel & { readonly kind: 'tuple' }): string {
    const items = elements.map(({ type, isOptional, isRest, label }) => {
      if (isRest) return `...${label === undefined ? '' : `${label}: `}${this.#emitElement(type)}[]`;
      if (label !== undefined) return `${label}${isOptional ? '?' : ''}: ${this.#emit(type)}`;
      return isOptional ? `${this.#emitElement(type)}?` : this.#emit(type);
    });
    return `${isReadonly ? 'readonly ' : ''}[${items.join(', ')}]`;
  }

  /** The type as it is written: a name that cannot be imported is replaced by its definition. */
  #visible(type: TypeModel): TypeModel {
    if (type.kind === 'unchecked') return this.#visible(type.type);
    const definition = type.kind === 'named' ? this.#model.definitions.get(type.definition) : undefined;
    return definition?.origin.kind === 'not-exported' ? this.#visible(definition.structure) : type;
  }

  /** Imports a named type, and returns its name in this file. */
  getName({ name, namespaces, origin }: Definition): string {
    const [outermost, ...members] = [...namespaces, name];
    return [this.#import(outermost, origin), ...members].join('.');
  }

  #import(name: string, origin: TypeSource): string {
    switch (origin.kind) {
      case 'file':
        return this.#imports.type(this.#imports.getSpecifier(origin.path), origin.exportedName, name);
      case 'package':
        return this.#imports.type(origin.specifier, origin.exportedName, name);
      case 'global':
      case 'not-exported':
        return name;
      default:
        return unreachable(origin);
    }
  }
}
