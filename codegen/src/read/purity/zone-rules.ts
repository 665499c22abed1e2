/**
 * Finds the calls of `Temporal` that use the rules of a time zone, or a calendar other than ISO 8601. Each version of
 * Node.js has its own copy of that data. Only the call that names a zone is reported, and not the uses of its result.
 */
import { ts } from 'ts-morph';
import type { Symbols } from './symbols.js';
import { getNameNode, isInNamespace } from './syntax.js';

/** Only calls with these names are resolved, which is expensive. */
const NAMES =
  /^(?:from|compare|until|since|equals|round|total|toString|with(?:TimeZone|Calendar)|toZonedDateTime|\w+ISO|ZonedDateTime|Plain\w+)$/;

/** The names of the parameters and properties that take a zone or a calendar. */
const ZONE_NAMES = /^(?:timeZone|relativeTo|calendar(?:Like)?)$/;

/** UTC, a fixed offset or the ISO calendar, or a date and time that has at most one of these in brackets. */
const FIXED_TEXT = /^(?:(?:Etc\/)?(?:UTC|GMT)|iso8601|[\d+-][^[]*(?:\[(?:UTC|[+-][\d:]+)\])?)$/i;

export function usesZoneRules(call: ts.CallExpression | ts.NewExpression, symbols: Symbols): boolean {
  if (!call.arguments?.length || !NAMES.test(getNameNode(call.expression).getText())) return false;
  const declaration = symbols.checker.getResolvedSignature(call)?.declaration;
  if (!declaration || ts.isJSDocSignature(declaration) || !isInNamespace(declaration, 'Temporal'))
    return false;
  return call.arguments.some((argument, at) => {
    const parameter = declaration.parameters[at];
    const takesZone =
      ZONE_NAMES.test(parameter?.name.getText() ?? '') || parameter?.type?.getText() === 'ZonedDateTimeLike';
    return mayNameZone(symbols.getType(argument), takesZone, symbols);
  });
}

/** @param takesZone Whether a text in this place may name a zone or a calendar. */
function mayNameZone(type: ts.Type, takesZone: boolean, symbols: Symbols): boolean {
  if (type.isUnion()) return type.types.some((option) => mayNameZone(option, takesZone, symbols));
  if (type.isStringLiteral()) return takesZone && !FIXED_TEXT.test(type.value);
  if (type.flags & ts.TypeFlags.Undefined) return false;
  if (type.flags & ts.TypeFlags.Any || symbols.isPrimitiveType(type)) return takesZone;
  // Each type such as `PlainDateLike` has an optional calendar, which its users hardly ever pass.
  const properties = type
    .getProperties()
    .filter(
      ({ flags, name }) => ZONE_NAMES.test(name) && !(name === 'calendar' && flags & ts.SymbolFlags.Optional),
    );
  return properties.some((property) => mayNameZone(getWrittenType(property, symbols), true, symbols));
}

/** The compiler widens the property of `{ timeZone: 'UTC' }` to `string`. */
function getWrittenType(property: ts.Symbol, symbols: Symbols): ts.Type {
  const declaration = property.valueDeclaration;
  const isLiteral = declaration !== undefined && ts.isPropertyAssignment(declaration);
  return isLiteral ? symbols.getType(declaration.initializer) : symbols.checker.getTypeOfSymbol(property);
}
