import { Node, ts, type Type, type Symbol as TypeScriptSymbol } from 'ts-morph';
import { hasFlags } from './compiler.js';
import type { Library } from './type-names.js';

/**
 * Returns the type that the values of a composed type have at run time: the primitive, array or library class
 * that an intersection contains, that an interface extends or that a type such as `Readonly` maps; or the only part of an
 * intersection that is not a brand. `undefined` for other types.
 */
export function findCarrier(type: Type, library: Library): Type | undefined {
  if (isBuiltIn(type, library)) return undefined;
  const parts = getComponents(type, library);
  const builtIn = parts
    .map((part) => findCarrier(part, library) ?? part)
    .filter((part) => isBuiltIn(part, library));
  const real = parts.filter((part) => !isBrand(part));
  return (
    builtIn.find((part) => !part.isObject()) ??
    builtIn[0] ??
    (type.isIntersection() && real.length === 1 ? real[0] : undefined)
  );
}

/** Whether a type is a primitive, an array or a library class. */
export function isBuiltIn(type: Type, library: Library): boolean {
  if (!type.isObject()) return !type.isIntersection() && !hasFlags(type, ts.TypeFlags.NonPrimitive);
  const symbol = type.getSymbol();
  return type.isArray() || type.isTuple() || (symbol !== undefined && library.findType(symbol) !== undefined);
}

function getComponents(type: Type, library: Library): readonly Type[] {
  if (type.isIntersection()) return type.getIntersectionTypes();
  const isMapped = (type.getObjectFlags() & ts.ObjectFlags.Mapped) !== 0;
  return isMapped ? findMappedSources(type, library) : (type.getTargetType() ?? type).getBaseTypes();
}

/** A mapped type keeps the declarations of the methods of its source. */
function findMappedSources(type: Type, library: Library): readonly Type[] {
  return ['getTime', 'forEach', 'valueOf']
    .flatMap((name) => {
      const symbol = type.getProperty(name);
      const method = symbol && library.has(symbol) && symbol.getDeclarations().find(Node.isMethodSignature);
      // A branded primitive is mapped as its wrapper, such as `String`.
      return method ? (name === 'valueOf' ? method.getReturnType() : method.getParent().getType()) : [];
    })
    .slice(0, 1);
}

/** Schema libraries brand objects with a symbol as a key. */
function isBrand(type: Type): boolean {
  return type.getProperties().length > 0 && type.getProperties().every(hasSymbolKey);
}

/** Whether a type adds a property to an array or library class. No message would carry it. */
export function addsData(type: Type, carrier: Type, library: Library): boolean {
  if (!carrier.isObject() || !isBuiltIn(carrier, library)) return false;
  const added = type.getProperties().filter((property) => !carrier.getProperty(property.getName()));
  // Symbols, positions and the usual names of brands.
  return added.some(
    (property) => !/^(?:__|[\d~ ]|_?brand$)/i.test(property.getName()) && !library.has(property),
  );
}

/** Whether every value of an object type has a symbol as a key. */
export function needsSymbolKey(type: Type): boolean {
  const parts = type.isIntersection() ? type.getIntersectionTypes().filter((part) => !isBrand(part)) : [type];
  return parts.some((part) => part.getProperties().some((each) => hasSymbolKey(each) && !each.isOptional()));
}

export function hasSymbolKey(property: TypeScriptSymbol): boolean {
  return property.getEscapedName().startsWith('__@');
}

/**
 * Returns the types of the values and keys of a Map or Set, from `forEach`. That also works for a type that
 * only derives from one.
 */
export function getEntryTypes(type: Type, getType: (symbol: TypeScriptSymbol) => Type): readonly Type[] {
  const getParameters = (symbol: TypeScriptSymbol | undefined) =>
    (symbol && getType(symbol).getCallSignatures()[0]?.getParameters()) ?? [];
  const [callback] = getParameters(type.getProperty('forEach'));
  return getParameters(callback).slice(0, 2).map(getType);
}
