import { type Node, ts, type Type, type TypeNode, type Symbol as TypeScriptSymbol } from 'ts-morph';
import { type Definitions, type TypeFault, type TypeModel, withoutUndefined } from '../../type-model.js';
import { type Library, optionalWrittenAs } from './type-names.js';

/** Passed to the functions that read one kind of type, to read nested types. */
export interface TypeContext {
  readonly library: Library;
  readonly definitions: Definitions;
  /** @param node The type as written in the source, if available; ignored if it differs from `type`. */
  read(type: Type, node: TypeNode | undefined): TypeModel;
  /** Reads `Color.Red`, which the compiler distinguishes from `'red'`. The only member of an enum equals it. */
  readEnumMember(type: Type): TypeModel;
  /** Returns the type of a member, with the type arguments that the class passes to its base classes. */
  getType(symbol: TypeScriptSymbol): Type;
}

/** Reads the type of an optional parameter or property, without the implied `undefined`. */
export function readOptional(context: TypeContext, type: Type, node: TypeNode | undefined): TypeModel {
  const written = optionalWrittenAs(node, type);
  return written ? context.read(written.getType(), written) : withoutUndefined(context.read(type, node));
}

export function createUnsupported(fault: TypeFault, type: Type): TypeModel {
  return { kind: 'unsupported', fault, text: type.getText(undefined, ts.TypeFormatFlags.None) };
}

/** Identifies a declaration within one run. */
export function getPlace(node: Node): string {
  return `${node.getSourceFile().getFilePath()}:${node.getStart()}`;
}
