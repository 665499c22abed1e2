import { InvariantViolation, unreachable } from 'decoraft/internal/base';
import type { ParameterModel } from '../model.js';
import {
  type Definition,
  type Definitions,
  getInlineObstacle,
  type PropertyModel,
  type TypeModel,
} from '../type-model.js';
import type { Imports } from './imports.js';
import { emitLiteral, propertyName } from './source-text.js';

/** Emits types for one file: by name if the name can be imported, otherwise in full. */
export class TypeText {
  readonly #definitions: Definitions;
  readonly #imports: Imports;

  constructor(definitions: Definitions, imports: Imports) {
    this.#definitions = definitions;
    this.#imports = imports;
  }

  emit(model: TypeModel): string {
    const type = this.#visible(model);
    switch (type.kind) {
      case 'primitive':
        return type.name;
      case 'date':
        return 'Date';
      case 'bytes':
        return 'Uint8Array';
      case 'literal':
        return emitLiteral(type.value);
      case 'template':
        return type.text;
      case 'union':
        return type.options.map((option) => this.emit(option)).join(' | ');
      case 'array':
        return `${type.isReadonly ? 'readonly ' : ''}${this.#emitElement(type.element)}[]`;
      case 'tuple':
        return this.#emitTuple(type);
      case 'record':
        return `Record<string, ${this.emit(type.value)}>`;
      case 'map':
        return this.emitReference(type.isReadonly ? 'ReadonlyMap' : 'Map', [type.key, type.value]);
      case 'set':
        return this.emitReference(type.isReadonly ? 'ReadonlySet' : 'Set', [type.element]);
      case 'object':
        if (type.properties.length === 0) return 'Record<string, never>';
        return `{ ${type.properties.map((property) => this.emitProperty(property)).join('; ')} }`;
      case 'named':
        return this.emitReference(this.#getName(type.definition), type.typeArguments);
      case 'enum-member':
        return `${this.#getName(type.definition)}.${type.member}`;
      case 'unchecked':
        return 'unknown';
      case 'brand':
        return this.emit(type.type);
      case 'unsupported':
        throw new InvariantViolation(
          `a ${type.kind} type cannot be emitted: the checks should have rejected it`,
        );
      default:
        return unreachable(type);
    }
  }

  /** `Promise<…>`. */
  emitReference(name: string, typeArguments: readonly TypeModel[]): string {
    return typeArguments.length === 0
      ? name
      : `${name}<${typeArguments.map((type) => this.emit(type)).join(', ')}>`;
  }

  emitProperty({ isOptional, isReadonly, name, type }: PropertyModel): string {
    const key = `${propertyName(name)}${isOptional ? '?' : ''}`;
    return `${isReadonly ? 'readonly ' : ''}${key}: ${this.emit(type)}`;
  }

  /** `(first: string, last?: number)`. */
  emitParameters(parameters: readonly ParameterModel[], ...more: readonly string[]): string {
    return `(${[...parameters.map((parameter) => this.#emitParameter(parameter)), ...more].join(', ')})`;
  }

  #emitParameter({ name, type, isOptional, isRest, isStream }: ParameterModel): string {
    if (isStream) return `${name}: ${this.emitReference('AsyncIterable', [type])}`;
    if (isRest) return `...${name}: ${this.#emitElement(type)}[]`;
    return `${name}${isOptional ? '?' : ''}: ${this.emit(type)}`;
  }

  /** Emits a type in front of `[]` or `?`, in parentheses if necessary. */
  #emitElement(element: TypeModel): string {
    const type = this.#visible(element);
    const isReadonly = (type.kind === 'array' || type.kind === 'tuple') && type.isReadonly;
    return type.kind === 'union' || isReadonly ? `(${this.emit(type)})` : this.emit(type);
  }

  #emitTuple({ elements, isReadonly, rest }: TypeModel & { readonly kind: 'tuple' }): string {
    const items = elements.map(({ type, isOptional, label }) => {
      if (label !== undefined) return `${label}${isOptional ? '?' : ''}: ${this.emit(type)}`;
      return isOptional ? `${this.#emitElement(type)}?` : this.emit(type);
    });
    if (rest)
      items.push(`...${rest.label === undefined ? '' : `${rest.label}: `}${this.#emitElement(rest.type)}[]`);
    return `${isReadonly ? 'readonly ' : ''}[${items.join(', ')}]`;
  }

  /** The type as it is written: a name that cannot be imported is replaced by its definition. */
  #visible(type: TypeModel): TypeModel {
    if (type.kind === 'unchecked' && type.type) return this.#visible(type.type);
    if (type.kind !== 'named' || this.#isWrittenByName(type.definition)) return type;
    return this.#visible(this.#definitions.get(type.definition)!.structure);
  }

  /** A reference also names types that cannot be imported. The checks keep these out of clients. */
  #isWrittenByName(key: string): boolean {
    const definition = this.#definitions.get(key);
    return (
      definition?.origin.kind !== 'not-exported' ||
      getInlineObstacle(key, definition, this.#definitions) !== undefined
    );
  }

  #getName(key: string): string {
    const definition = this.#definitions.get(key);
    return definition ? this.#import(definition) : '';
  }

  #import({ name, origin }: Definition): string {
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
