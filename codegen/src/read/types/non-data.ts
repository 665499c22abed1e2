/** Finds the parts of a type that no snapshot or message can contain. Accepts more types than nodes can check. */
import { MEMORY_CLASSES } from 'decoraft/internal/base';
import { ts, type Type } from 'ts-morph';
import { addsData, findCarrier, getEntryTypes, hasSymbolKey, needsSymbolKey } from './carrier.js';
import { getIndexSignatures, hasFlags } from './compiler.js';
import type { TypeContext } from './context.js';
import { isClassSymbol } from './type-names.js';

interface NonData {
  readonly fault: 'class' | 'function' | 'library' | 'promise' | 'symbol';
  /** The compiler's name for the part. */
  readonly text: string;
  /** The path that leads to it: `.tags[]`. */
  readonly steps: string;
}

interface Part {
  readonly type: Type;
  readonly step: string;
  readonly isRequired?: boolean;
}

/** These end the search in types that refer to themselves with new type arguments each time. */
const MAX_DEPTH = 24;
const MAX_TYPES = 20_000;

/**
 * Returns the outermost part that is not data. Accepts the types that do not tell (`unknown`, `any`, `object`,
 * an open type parameter): nodes check the values.
 *
 * @param among `required` only searches the parts that every value has.
 */
export function findNonData(
  root: Type,
  context: TypeContext,
  among: 'all' | 'required',
): NonData | undefined {
  const places = new Map([[root, { steps: '', depth: 0 }]]);
  for (const [type, { depth, steps }] of places) {
    const parts = inspect(type, context);
    if (typeof parts === 'string')
      return { fault: parts, text: type.getText(undefined, ts.TypeFormatFlags.None), steps };
    if (depth === MAX_DEPTH || places.size > MAX_TYPES) continue;
    for (const part of parts)
      if (!places.has(part.type) && (among === 'all' || part.isRequired))
        places.set(part.type, { steps: steps + part.step, depth: depth + 1 });
  }
  return undefined;
}

/** Returns the fault of a type, or else its parts. */
function inspect(type: Type, context: TypeContext): NonData['fault'] | readonly Part[] {
  const { library } = context;
  if (type.isUnion()) return type.getUnionTypes().map((option) => ({ type: option, step: '' }));
  const own = type.getSymbol();
  if (own && type.isObject() && isClassSymbol(own) && !library.findType(own)) return 'class';
  const carrier = findCarrier(type, library) ?? type;
  if (hasFlags(carrier, ts.TypeFlags.ESSymbolLike)) return 'symbol';
  if (!carrier.isObject() && !carrier.isIntersection()) return [];
  if (carrier.isTuple())
    return carrier.getTupleElements().map((each, at) => ({ type: each, step: `[${at}]` }));
  if (carrier.isArray()) return getIndexSignatures(type).map(({ value }) => ({ type: value, step: '[]' }));
  const symbol = carrier.getSymbol();
  const libraryType = symbol && library.findType(symbol);
  if (!libraryType) return inspectMembers(carrier, context);
  if (libraryType === 'promise' || libraryType === 'function') return libraryType;
  if (addsData(type, carrier, library)) return 'library';
  if (libraryType === 'date' || MEMORY_CLASSES.some(({ name }) => name === symbol.getName())) return [];
  if (libraryType === 'secret') return [];
  if (libraryType === 'other') return 'library';
  const steps = libraryType.endsWith('map') ? [' (value)', ' (key)'] : ['[]', '[]'];
  return getEntryTypes(type, (each) => context.getType(each)).map((each, at) => ({
    type: each,
    step: steps[at]!,
  }));
}

function inspectMembers(type: Type, context: TypeContext): NonData['fault'] | readonly Part[] {
  if (type.getCallSignatures().length + type.getConstructSignatures().length > 0) return 'function';
  if (needsSymbolKey(type)) return 'symbol';
  return [
    ...type
      .getProperties()
      .filter((each) => !hasSymbolKey(each))
      .map((each) => ({
        type: context.getType(each),
        step: `.${each.getName()}`,
        isRequired: !each.isOptional(),
      })),
    ...getIndexSignatures(type).map(({ value }) => ({ type: value, step: '[key]' })),
  ];
}
