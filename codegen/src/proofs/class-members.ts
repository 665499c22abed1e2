/** Finds the methods of a compiled class. A node checks that it has loaded the same ones: see `MethodProof.members`. */
import { ts } from 'ts-morph';
import { getName, isStatic } from '../read/fingerprint/members.js';
import { listOwnNodes } from '../modules/syntax.js';
import { type ReleasedCode, unwrap } from './released-code.js';

export type Member = ts.MethodDeclaration | ts.AccessorDeclaration;

export class ClassMembers {
  /** The class, and then its base classes, as far as the code names them. */
  readonly #chain: ts.ClassLikeDeclaration[] = [];

  constructor(code: ReleasedCode, module: string, variable: string) {
    let type = code.findVariable(module, variable);
    while (type.kind === 'class' && !this.#chain.includes(type.node)) {
      this.#chain.push(type.node);
      type = code.findBase(type.node);
    }
  }

  /**
   * Returns the method or accessor that an instance inherits.
   *
   * @param use The node that names the member. A `#` name belongs to the class around it.
   */
  find(name: string, use?: ts.Node): Member | undefined {
    const owners = name.startsWith('#') ? [ts.findAncestor(use, ts.isClassLike)!] : this.#chain;
    return owners
      .flatMap(({ members }) =>
        members.filter((member) => ts.isMethodDeclaration(member) || ts.isAccessor(member)),
      )
      .find((member) => !isStatic(member) && getName(member) === name);
  }
}

const decoratorTexts = new WeakMap<ts.Node, readonly string[]>();

/** Whether a member has a decorator of the user, which may replace it. */
export function hasForeignDecorator(member: Member): boolean {
  const name = getName(member);
  const statement = ts.findAncestor(member.parent, ts.isFunctionLike)!;
  // The compiler writes `_name_dec = [decorators]`, or `__decorateClass([decorators], prototype, "name", 1)`.
  const texts = decoratorTexts.getOrInsertComputed(statement, () =>
    listOwnNodes(statement)
      .filter((list) => ts.isArrayLiteralExpression(list) && list.getText().includes('$$module.decorator('))
      .map((list) => list.parent.getText()),
  );
  return texts.some((text) => text.startsWith(`_${name}_dec`) || text.includes(`.prototype, "${name}"`));
}

/**
 * With standard decorators, the compiler turns `this.#name(…)` into `__privateMethod(this, _, name_fn).call(this, …)`,
 * and assigns that variable after the class. Returns the function of such a call, unless a decorator assigns another.
 */
export function findCompiledPrivateMethod(call: ts.CallExpression): ts.FunctionExpression | undefined {
  const [, variable] = /^__privateMethod\(this, \w+, ([\w$]+)\)\.call\(this\b/.exec(call.getText()) ?? [];
  if (!variable || !call.expression.getText().endsWith(`${variable}).call`)) return undefined;
  const statement = ts.findAncestor(call, ({ parent }) => ts.isSourceFile(parent.parent.parent))!;
  const [assignment, replacement] = listOwnNodes(statement)
    .filter(ts.isBinaryExpression)
    .filter(({ left }) => left.getText() === variable);
  const value =
    assignment && [unwrap(assignment.right), ...listOwnNodes(assignment.right)].find(ts.isFunctionLike);
  return value && !replacement && ts.isFunctionExpression(value) ? value : undefined;
}
