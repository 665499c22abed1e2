/**
 * Reads the compiler's types into plain models. This file decides which types become definitions, and its
 * neighbours read one level of each kind of type.
 *
 * A definition is read only after the type that refers to it, and only if a checked value can have its type. So
 * a chain of any length needs no stack, and neither `Unchecked` nor a type argument is ever expanded.
 */
import {
  type ClassDeclaration,
  Node,
  ts,
  type Type,
  type TypeNode,
  type Symbol as TypeScriptSymbol,
} from 'ts-morph';
import { type Definition, type Definitions, getTypeParts, type TypeModel } from '../../type-model.js';
import type { DecoraftImports } from '../decoraft-imports.js';
import { hasFlags, isUnresolved, withoutNoInfer } from './compiler.js';
import { createUnsupported, getPlace, type TypeContext } from './context.js';
import { findNonData } from './non-data.js';
import { readObject } from './objects.js';
import { NUMBER, readEnum, readEnumMembers, readScalar } from './scalars.js';
import {
  aliasedNode,
  argumentNodes,
  findName,
  getDeclaredName,
  type Library,
  nameAsWritten,
  type Origins,
  type TypeName,
  writtenAs,
} from './type-names.js';
import { findUnchecked } from './unchecked.js';
import { readUnion } from './unions.js';

/** A structure without a name becomes a definition at this depth, or if it repeats and has this many parts. */
const INLINE_DEPTH = 16;
const INLINE_PARTS = 100;

/** A type counts as endless beyond these: levels of one definition, a chain of computed ones, all parts. */
const MAX_DEPTH = 64;
const MAX_COMPUTED_CHAIN = 1_000;
const MAX_PARTS = 1_000_000;

const INFERRED = 'Inferred';

/** Reads the types of one class, and collects their named types. */
export class TypeReader implements TypeContext {
  readonly library: Library;
  readonly #origins: Origins;
  readonly #machine: ClassDeclaration;
  readonly #imports: DecoraftImports;
  readonly #definitions = new Map<string, Definition>();
  /** The readers of the definitions that lack their structure. */
  readonly #unread = new Map<string, () => TypeModel>();
  /** The definitions that were read with all that they refer to. */
  readonly #complete = new Set<string>();
  readonly #numbers = new Map<Type, number>();
  /** The number of parts of each structure without a name; `Infinity` while it is being read. */
  readonly #sizes = new Map<Type, number>();
  /** The name of the definition that is being read. */
  #scope = INFERRED;
  #depth = 0;
  #parts = 0;

  constructor(machine: ClassDeclaration, library: Library, origins: Origins, imports: DecoraftImports) {
    this.#machine = machine;
    this.library = library;
    this.#origins = origins;
    this.#imports = imports;
  }

  get definitions(): Definitions {
    return this.#definitions;
  }

  getType(symbol: TypeScriptSymbol): Type {
    return symbol.getTypeAtLocation(this.#machine);
  }

  read(type: Type, node: TypeNode | undefined): TypeModel {
    if (this.#depth > 0) return this.#readPart(type, node);
    this.#depth = 1;
    this.#parts = 0;
    this.#scope = INFERRED;
    try {
      const model = this.#readPart(type, node);
      this.#readDefinitions(model);
      return model;
    } catch (thrown) {
      // The compiler throws one too, when a type exhausts its stack or the length of a string.
      if (thrown instanceof RangeError) return createUnsupported('too-deep', type);
      throw thrown;
    } finally {
      this.#depth = 0;
    }
  }

  /** Depth first, so that an endless type reaches a limit before it spreads. */
  #readDefinitions(root: TypeModel): void {
    const seen = new Set<string>();
    const pending = [{ type: root, chain: 0 }];
    for (let next; (next = pending.pop());) {
      const { chain, type } = next;
      if (chain > MAX_COMPUTED_CHAIN) throw new RangeError('the type has no end');
      for (const part of getTypeParts(type)) pending.push({ type: part.type, chain });
      if (type.kind !== 'named' || seen.has(type.definition) || this.#complete.has(type.definition)) continue;
      seen.add(type.definition);
      const isComputed = type.typeArguments.length > 0 || type.definition.startsWith('#');
      pending.push({ type: this.#readDefinition(type.definition), chain: isComputed ? chain + 1 : 0 });
    }
    for (const key of seen) this.#complete.add(key);
  }

  #readDefinition(key: string): TypeModel {
    const definition = this.#definitions.get(key)!;
    this.#scope = definition.name;
    const structure = this.#unread.get(key)?.() ?? definition.structure;
    this.#unread.delete(key);
    this.#definitions.set(key, { ...definition, structure });
    return structure;
  }

  #define(key: string, definition: Omit<Definition, 'structure'>, read: () => TypeModel): void {
    if (this.#definitions.has(key)) return;
    this.#definitions.set(key, {
      ...definition,
      structure: { kind: 'unsupported', fault: 'too-deep', text: definition.name },
    });
    this.#unread.set(key, read);
  }

  #getKey(type: Type): string {
    if (!this.#numbers.has(type)) this.#numbers.set(type, this.#numbers.size);
    return `#${this.#numbers.get(type)}`;
  }

  #readPart(type: Type, node: TypeNode | undefined): TypeModel {
    if (++this.#depth > MAX_DEPTH || ++this.#parts > MAX_PARTS) throw new RangeError('the type has no end');
    const marked = findUnchecked(node, type, this.#imports);
    const model = marked ? this.#readUnchecked(type, marked) : this.#readChecked(type, writtenAs(node, type));
    this.#depth--;
    return model;
  }

  #readUnchecked(whole: Type, marked: TypeNode): TypeModel {
    const [shown] = argumentNodes(marked);
    // The mark itself is unresolved until Decoraft is installed.
    const type = isUnresolved(whole) ? shown?.getType() : whole;
    if (type && isUnresolved(type)) return createUnsupported('unresolved', type);
    if (!type || type.isAny() || type.isUnknown())
      return { kind: 'unchecked', type: { kind: 'keyword', name: 'unknown' } };
    const found = findNonData(type, this, 'required');
    return found ? { kind: 'unsupported', ...found } : { kind: 'unchecked', type: this.read(type, shown) };
  }

  #readChecked(type: Type, written: TypeNode | undefined): TypeModel {
    const name = type.isAny() || type.isNever() ? undefined : findName(type, written, this.library);
    return name && this.#isUsable(name, written)
      ? this.#readNamed(name, type, written)
      : this.#readUnnamed(type, written);
  }

  /**
   * Whether a name describes data. In `z.infer<typeof schema>`, the type argument is a program, and only the
   * resolved type is sent. The generic aliases that a library uses to compute it, such as `Simplify<…>`,
   * would only make tables and messages longer.
   */
  #isUsable({ symbol, typeArguments }: TypeName, written: TypeNode | undefined): boolean {
    if (typeArguments.length === 0) return true;
    const isComputed = symbol
      .getDeclarations()
      .some((node) => Node.isTypeAliasDeclaration(node) && node.getSourceFile().isInNodeModules());
    if (isComputed && this.#findOrigin(symbol, written).origin.kind === 'not-exported') return false;
    return typeArguments.every(({ type }) => !findNonData(type, this, 'required'));
  }

  #findOrigin(
    symbol: TypeScriptSymbol,
    written: TypeNode | undefined,
  ): Pick<Definition, 'namespaces' | 'origin'> {
    const users = [written ?? [], this.#machine].flat().map((node) => node.getSourceFile());
    // A client may be unable to import the dependencies of a package.
    return this.#origins.find(
      symbol,
      users.filter((file) => !file.isInNodeModules()),
    );
  }

  #readUnnamed(type: Type, written: TypeNode | undefined): TypeModel {
    if (!type.isIntersection() && !type.isObject()) return this.#readStructure(type, written);
    const key = this.#getKey(type);
    const reference: TypeModel = { kind: 'named', definition: key, typeArguments: [] };
    const wasDefined = this.#definitions.has(key);
    const isLarge = this.#depth > INLINE_DEPTH || (this.#sizes.get(type) ?? 0) > INLINE_PARTS;
    // Only the source of `Unchecked<Item>[]` shows its mark, whereas each property has a declaration.
    const needsSource =
      written !== undefined && (type.getTypeArguments().length > 0 || type.getProperties().length === 0);
    if ((wasDefined || isLarge) && !needsSource) {
      const definition = {
        name: this.#scope,
        namespaces: [],
        origin: { kind: 'not-exported' },
        isEnum: false,
      } as const;
      this.#define(key, definition, () => this.#readStructure(type, undefined));
      return reference;
    }
    const before = this.#parts;
    this.#sizes.set(type, Infinity);
    const structure = this.#readStructure(type, written);
    this.#sizes.set(type, this.#parts - before);
    return !wasDefined && this.#definitions.has(key) ? reference : structure;
  }

  #readNamed(
    { symbol, typeArguments }: TypeName,
    type: Type,
    written?: TypeNode,
  ): TypeModel & { kind: 'named' } {
    const models = typeArguments.map((argument) => this.read(argument.type, argument.node));
    const isEnum = (symbol.getFlags() & ts.SymbolFlags.Enum) !== 0;
    const key = getPlace(symbol.getDeclarations()[0]!) + (isEnum ? '' : this.#getKey(type));
    const definition = {
      name: getDeclaredName(symbol),
      ...this.#findOrigin(symbol, written),
      isEnum,
      ...(isEnum && readEnumMembers(symbol)),
    };
    this.#define(key, definition, () => (isEnum ? readEnum(symbol) : this.#readAliased(symbol, type)));
    return { kind: 'named', definition: key, typeArguments: models };
  }

  /**
   * Reads the right side of an alias: as a named type if it is a name, otherwise as a structure, so that the
   * alias does not refer to itself.
   */
  #readAliased(symbol: TypeScriptSymbol, type: Type): TypeModel {
    const node = aliasedNode(symbol, type);
    return nameAsWritten(node, this.library) ? this.read(type, node) : this.#readStructure(type, node);
  }

  #readStructure(given: Type, written: TypeNode | undefined): TypeModel {
    const type = withoutNoInfer(given);
    const scalar = readScalar(type);
    if (scalar) return scalar;
    if (type.isUnion()) return readUnion(this, type, written);
    if (hasFlags(type, ts.TypeFlags.EnumLike)) return this.readEnumMember(type);
    return type.isObject() || type.isIntersection()
      ? readObject(this, type, written)
      : createUnsupported('type-parameter', type);
  }

  readEnumMember(type: Type): TypeModel {
    const member = type.getSymbol()?.getDeclarations().find(Node.isEnumMember);
    const value = member?.getValue();
    if (!member || value === undefined) return { kind: 'widened', type: NUMBER };
    const named = this.#readNamed({ symbol: member.getParent().getSymbolOrThrow(), typeArguments: [] }, type);
    if (member.getParent().getType() === type) return named;
    return {
      kind: 'enum-member',
      definition: named.definition,
      member: member.getSymbolOrThrow().getName(),
      value,
    };
  }
}
