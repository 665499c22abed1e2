/**
 * Distinguishes `const page = z.object({})`, which only computes a value, from `const Money = Decimal.set({})`,
 * which also changes another. It uses no types, because they take long to infer for schemas.
 */
import { ts } from 'ts-morph';
import { findAssignment, getFunction } from '../purity/syntax.js';
import { isErased } from './bindings.js';
import { findRoot, unwrap } from './syntax.js';
import type { UnitContext } from './unit.js';

/** The names of functions that change something, in the language or in a library. */
const CHANGES =
  /^(?:(?:set|define|delete|register)(?:[A-Z]\w*)?|add|assign|clear|config|configure|copyWithin|fill|next|pop|push|reverse|shift|sort|splice|unshift)$/;
/** Methods of arrays, maps and strings that only read. */
const READS =
  /^(?:at|concat|entries|every|filter|find|flat|flatMap|get|has|includes|indexOf|join|keys|map|reduce|slice|some|split|to[A-Z]\w*|trim|values)$/;

type Call = ts.CallExpression | ts.NewExpression | ts.TaggedTemplateExpression;

/** Whether the initial value of a declaration may change a variable or the settings of a library. In doubt, it may. */
export function mayChangeOthers(declaration: ts.Node, context: UnitContext): boolean {
  return new EffectSearch(context).search(declaration, false);
}

class EffectSearch {
  readonly #context: UnitContext;
  readonly #entered = new Set<ts.Node>();

  constructor(context: UnitContext) {
    this.#context = context;
  }

  /** @param isInSchema Whether the node is an argument of a schema, where an unknown call only computes a value. */
  search(node: ts.Node, isInSchema: boolean): boolean {
    if (ts.isFunctionLike(node) || isErased(node)) return false;
    if (ts.isExpressionStatement(node) || findAssignment(node)) return true;
    if (ts.isCallOrNewExpression(node) || ts.isTaggedTemplateExpression(node))
      return this.#searchCall(node, isInSchema);
    return ts.forEachChild(node, (child) => this.search(child, isInSchema)) === true;
  }

  #searchCall(call: Call, isInSchema: boolean): boolean {
    const callee = unwrap(ts.isTaggedTemplateExpression(call) ? call.tag : call.expression);
    const args = ts.isTaggedTemplateExpression(call) ? [call.template] : (call.arguments ?? []);
    const name = (ts.isPropertyAccessExpression(callee) ? callee.name : callee).getText();
    // A schema keeps its callbacks for later. `z.set()` describes a Set.
    if (this.#isSchema(callee))
      return (
        (name !== 'set' && CHANGES.test(name)) || [callee, ...args].some((part) => this.search(part, true))
      );
    const parts = [callee, ...args];
    if (parts.some((part) => this.search(part, isInSchema) || this.#enter(part, isInSchema))) return true;
    // The callee may call a function of a library that it receives, as in `plugins.map(dayjs.extend)`.
    const passesLibrary = args.some(
      (arg) => !ts.isCallExpression(arg) && this.#context.bindings.resolve(findRoot(arg))?.kind === 'opaque',
    );
    if (passesLibrary && !isInSchema) return true;
    if (this.#findFunction(callee)) return false;
    return CHANGES.test(name) || !(isInSchema || this.#isHarmless(call, callee, name));
  }

  /** Judges a call whose code the search cannot enter. */
  #isHarmless(call: Call, callee: ts.Node, name: string): boolean {
    const { bindings } = this.#context;
    const kind = bindings.resolve(findRoot(callee))?.kind;
    if (kind === 'global' || kind === 'decoraft')
      return name !== 'require' && name !== 'call' && name !== 'apply';
    if (ts.isNewExpression(call)) return kind === 'opaque';
    if (!READS.test(name)) return false;
    // The user's own method with such a name may do anything.
    const declarations = bindings.checker.getSymbolAtLocation(callee)?.declarations ?? [];
    return declarations.every((declaration) => declaration.getSourceFile().isDeclarationFile);
  }

  /** Searches the function that an expression stands for, if any. */
  #enter(expression: ts.Node, isInSchema: boolean): boolean {
    const called = this.#findFunction(unwrap(expression));
    if (!called || this.#entered.has(called)) return false;
    this.#entered.add(called);
    return ts.forEachChild(called, (child) => this.search(child, isInSchema)) === true;
  }

  #findFunction(expression: ts.Node): ts.Node | undefined {
    return getFunction(this.#findDeclaration(expression) ?? expression);
  }

  #findDeclaration(expression: ts.Node): ts.Node | undefined {
    const binding = this.#context.bindings.resolve(expression);
    return binding?.kind === 'source' ? binding.declarations[0] : undefined;
  }

  /** Whether an expression starts with a library of schemas, or with a constant that does. */
  #isSchema(wrapped: ts.Node, seen = new Set<ts.Node>()): boolean {
    const { bindings, modules } = this.#context;
    const node = unwrap(wrapped);
    if (seen.has(node)) return false;
    seen.add(node);
    const binding = bindings.resolve(node);
    if (binding?.kind === 'opaque') return modules.read(binding.specifier, binding.importer).hasSchemas;
    const declaration = this.#findDeclaration(node);
    if (declaration && ts.isVariableDeclaration(declaration) && declaration.initializer)
      return this.#isSchema(declaration.initializer, seen);
    return (
      (ts.isPropertyAccessExpression(node) || ts.isCallExpression(node)) &&
      this.#isSchema(node.expression, seen)
    );
  }
}
