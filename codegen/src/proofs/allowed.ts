/**
 * The operations that a proved method may use. The state and the arguments of a call are data, so a method with one of
 * these names is the built-in one, or belongs to a table, whatever the receiver is.
 */
import { ts } from 'ts-morph';

const toSet = (names: string): ReadonlySet<string> => new Set(names.split(/\s+/));
const toPattern = (patterns: string): RegExp => new RegExp(`^(?:${patterns.split(/\s+/).join('|')})$`);

/** Syntax that changes nothing, and calls no code except `valueOf` and the like. */
const PLAIN_SYNTAX = toSet(`ArrayBindingPattern ArrayLiteralExpression BigIntLiteral BinaryExpression
  BindingElement Block BreakStatement CaseBlock CaseClause CatchClause ComputedPropertyName ConditionalExpression
  ContinueStatement DefaultClause DoStatement ElementAccessExpression EmptyStatement ExpressionStatement
  ForInStatement ForOfStatement ForStatement IfStatement LabeledStatement ObjectBindingPattern
  ObjectLiteralExpression OmittedExpression Parameter ParenthesizedExpression PrefixUnaryExpression
  PropertyAssignment ReturnStatement ShorthandPropertyAssignment SpreadAssignment SpreadElement SwitchStatement
  TemplateExpression TemplateSpan ThrowStatement TryStatement TypeOfExpression VariableDeclaration
  VariableDeclarationList VariableStatement VoidExpression WhileStatement`);

/** The array methods that pass each element to a callback, which may be a scan: see `scans.ts`. */
export const VISITING_METHODS = toSet('every filter find findIndex flatMap forEach map some');

/** The methods that change nothing, and return a primitive or a new object. */
export const COPYING_METHODS = toSet(
  'concat filter flat flatMap map range slice split toArray toReversed toSorted toSpliced with',
);

/** The methods that do not change their receiver, unless it is an iterator or a regular expression. */
export const READING_METHODS = new Set([
  ...VISITING_METHODS,
  ...COPYING_METHODS,
  ...toSet(`findLast findLastIndex at entries get has includes indexOf join keys lastIndexOf reduce reduceRight subarray values
    difference intersection isDisjointFrom isSubsetOf isSupersetOf symmetricDifference union drop next take
    charAt charCodeAt codePointAt endsWith exec localeCompare match matchAll normalize padEnd padStart repeat replace
    replaceAll search startsWith substring test toFixed toLowerCase toString toUpperCase trim trimEnd trimStart
    getTime getUTCDate getUTCDay getUTCFullYear getUTCHours getUTCMinutes getUTCMonth toISOString
    count index page random randomUUID reveal`),
]);

/** The methods that change their receiver, and return it. */
export const CHAINING_METHODS = toSet('add fill reverse set sort');

/** The methods that change their receiver, and no other object. */
export const WRITING_METHODS = new Set([
  ...CHAINING_METHODS,
  ...toSet('clear delete getOrInsert pop push setTime shift splice unshift'),
]);

/** The position of the callback, by the name of a method or a built-in function. */
export const CALLBACK_POSITIONS: ReadonlyMap<string, number> = new Map([
  ...[...VISITING_METHODS, ...toSet('findLast findLastIndex reduce reduceRight sort toSorted')].map(
    (name) => [name, 0] as const,
  ),
  ...Array.from(
    toSet('Array.from JSON.parse JSON.stringify Map.groupBy Object.groupBy'),
    (name) => [name, 1] as const,
  ),
]);

/** The engine or a built-in function may call or read a property with one of these names on any object. */
export const IMPLICIT_NAMES = toSet(
  '__proto__ constructor exec has keys next return toJSON toString valueOf',
);

/** The members of `StateMachine` that only a command may call. */
export const EFFECT_METHODS = toSet('cancel declareOwner destroy schedule scheduleReserved send sendEach');

/** The built-in functions that change nothing, and return a primitive or a new object. */
export const COPYING_FUNCTIONS = toPattern(`BigInt Boolean Number String isFinite isNaN parseFloat parseInt
  structuredClone crypto\\.randomUUID (?:de|en)codeURIComponent Math\\.[a-z]\\w* Number\\.(?:is|parse)\\w+ Date\\.(?:now|parse|UTC)
  Array\\.(?:from|isArray) JSON\\.stringify (?:Map|Object)\\.groupBy Object\\.(?:entries|fromEntries|hasOwn|is|keys|values)`);

/** The other built-in functions. The compiler and `modules/guards.ts` add those that start with `_` or `$`. */
export const OTHER_FUNCTIONS =
  toPattern(`JSON\\.parse Object\\.assign decoraft\\.ref(?:\\.asSystem|\\.exists)?
  __name __publicField \\$\\$(?:enter|nest|spread|guard\\.\\w+|module\\.noteEffect)`);

export const BUILT_IN_VALUES = toPattern(
  'undefined NaN Infinity arguments (?:Math|Number)\\.[A-Z]\\w* \\$\\$(?:NO_\\w+|guard\\.\\w+)',
);

export const ERROR_CLASSES = toPattern('(?:Range|Type)?Error decoraft\\.DecoraftError');
/** Lacks the typed arrays, which may be views of stored memory. */
export const CONTAINER_CLASSES = toPattern('Array Date Map RegExp Set');

const PROTOTYPES = [Array, Date, Function, Iterator, Map, Number, RegExp, Set, String, Uint8Array].map(
  ({ prototype }): object => prototype,
);

/** Whether reading a property of data may return a function. */
export function mayNameFunction(name: string): boolean {
  if (['length', 'name', 'size'].includes(name)) return false;
  return READING_METHODS.has(name) || PROTOTYPES.some((prototype) => name in prototype);
}

const PLAIN_KINDS = new Set(Array.from(PLAIN_SYNTAX, (name): unknown => Reflect.get(ts.SyntaxKind, name)));

export function isPlainSyntax(node: ts.Node): boolean {
  if (ts.isToken(node)) return ![ts.SyntaxKind.SuperKeyword, ts.SyntaxKind.AwaitKeyword].includes(node.kind);
  // `using` calls a method of its value.
  const isUsing = ts.isVariableDeclarationList(node) && (node.flags & ts.NodeFlags.Using) !== 0;
  return PLAIN_KINDS.has(node.kind) && !isUsing;
}
