/**
 * Finds the functions that may keep random bytes in variables of their module, as those of nanoid and uuid do.
 * A node resets these variables after each call: see Decoraft's `realm/pools.ts`.
 */
import { ts } from 'ts-morph';
import { isAssigned, isPropertyName, listOwnNodes } from './syntax.js';

/** The bundler may append a number to a name. uuid's `v7` counts on from the bytes of `options.rng`. */
export const DRAWS_BYTES = /\b(?:getRandomValues|randomFillSync|randomBytes)\d*\b|\.rng\b/;

export interface RandomPool {
  /** The variables of the module that the function assigns. */
  readonly assigned: readonly string[];
  /** The other ones that it uses, whose properties it may change. */
  readonly used: readonly string[];
}

export function findRandomPool(owner: ts.FunctionLikeDeclaration): RandomPool | undefined {
  if (isModule(owner) || !DRAWS_BYTES.test(owner.getText())) return undefined;
  const nodes = listOwnNodes(owner);
  if (!nodes.some((node) => ts.isCallExpression(node) && DRAWS_BYTES.test(node.expression.getText())))
    return undefined;
  const variables = listModuleVariables(owner);
  const uses = nodes
    .filter(ts.isIdentifier)
    .filter((node) => variables.has(node.text) && !isPropertyName(node));
  if (uses.length === 0) return undefined;
  const assigned = new Set(uses.filter(isAssigned).map(({ text }) => text));
  const used = new Set(uses.map(({ text }) => text).filter((name) => !assigned.has(name)));
  return { assigned: [...assigned], used: [...used] };
}

/** Returns the statement with which the function starts. @param number Unique within the script. */
export function emitPoolSave({ assigned, used }: RandomPool, number: number): string {
  const read = `() => [${[...assigned, ...used].join(', ')}]`;
  return `$$pools.save(${number}, ${read}, ($$values) => { [${assigned.join(', ')}] = $$values; }); `;
}

/** Returns the variables of modules that are visible in a function or module. */
function listModuleVariables(scope: ts.Node): Set<string> {
  const outer = ts.findAncestor(scope.parent, (node) => ts.isFunctionLike(node) || ts.isSourceFile(node));
  const names = outer ? listModuleVariables(outer) : new Set<string>();
  for (const node of listOwnNodes(scope)) {
    const isBinding = ts.isVariableDeclaration(node) || ts.isBindingElement(node) || ts.isParameter(node);
    if (!isBinding || !ts.isIdentifier(node.name)) continue;
    if (!isModule(scope)) names.delete(node.name.text);
    else if (isDeclaredAtTop(node, scope)) names.add(node.name.text);
  }
  return names;
}

function isDeclaredAtTop(declaration: ts.Node, module: ts.Node): boolean {
  const statement = declaration.parent.parent;
  const body = ts.isMethodDeclaration(module) ? module.body : module;
  return ts.isVariableStatement(statement) && statement.parent === body;
}

/** The bundler writes a CommonJS module as `__commonJS({ "path"(exports) { … } })`. */
function isModule(node: ts.Node): boolean {
  if (!ts.isMethodDeclaration(node)) return ts.isSourceFile(node);
  const call = node.parent.parent;
  return ts.isCallExpression(call) && /^__(?:commonJS|esm)$/.test(call.expression.getText());
}
