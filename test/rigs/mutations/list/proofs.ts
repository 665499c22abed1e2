import type { Edit, Mutation } from '../mutation.js';

const FIELDS = 'packages/decoraft/src/toolkit/state-machine/fields';
const TESTS = 'test/toolkit/state-machine/proofs';

const random = (name: string, file: Edit['file'], find: string, replace: string): Mutation => ({
  name: `proofs: ${name}`,
  file,
  find,
  replace,
  test: `${TESTS}/random-methods.slow.test.ts`,
});
const scripted = (...edit: Parameters<typeof random>): Mutation => ({
  ...random(...edit),
  test: `${TESTS}/proofs.slow.test.ts`,
});

export const PROOFS: readonly Mutation[] = [
  random(
    'sort counts as a read',
    'codegen/src/proofs/read-method.ts',
    'if (WRITING_METHODS.has(name))',
    "if (name === 'sort');\n    else if (WRITING_METHODS.has(name))",
  ),
  random(
    'an increment counts as a read',
    'codegen/src/proofs/read-method.ts',
    'return this.#visitTarget(node.operand, node);',
    'return this.#visit(node.operand);',
  ),
  random(
    'an imported function is not followed',
    'codegen/src/proofs/read-method.ts',
    "if (meaning.kind === 'function') this.#follow(meaning.node, call);",
    "if (meaning.kind === 'function');",
  ),
  random(
    'a variable keeps its first value',
    'codegen/src/proofs/values.ts',
    '...(facts.variableValues.get(symbol) ?? [])',
    '',
  ),
  random(
    'only one branch of a condition counts',
    'codegen/src/proofs/values.ts',
    '[node.whenTrue, node.whenFalse]',
    '[node.whenTrue]',
  ),
  random(
    'a method of the machine counts as a built-in one',
    'codegen/src/proofs/values.ts',
    'isThis(callee.expression)',
    'false',
  ),
  random(
    'a function may take the name of a built-in method',
    'codegen/src/proofs/prove.ts',
    'if (!facts.mayHoldFunction) return undefined;',
    'if (facts) return undefined;',
  ),
  random(
    'a command may change an argument that it stores',
    'codegen/src/proofs/prove.ts',
    'changed.every((node) => isUnassignedField(facts, node))',
    'true',
  ),
  scripted(
    'a scan may change its elements',
    'codegen/src/proofs/scans.ts',
    'callbacks.some((callback) => withChanges.has(callback))',
    'false',
  ),
  scripted(
    'a scan receives an element with an object',
    `${FIELDS}/scans.ts`,
    'if (isReference(value)) return false;',
    '',
  ),
  random(
    'a live query loses its views',
    'packages/decoraft/src/toolkit/state-machine/instances/read-instance.ts',
    'isProved && !observer',
    'isProved',
  ),
  scripted(
    'a scanned element takes a later path',
    `${FIELDS}/undo-log.ts`,
    'if (scanned) return scanned;',
    '',
  ),
  scripted('a scan ignores pending changes', `${FIELDS}/undo-log.ts`, 'isPending ? undefined : ', ''),
  scripted('a replaced method keeps its proof', `${FIELDS}/proofs.ts`, 'proofs.byMethod.delete(name);', ';'),
  {
    name: 'proofs: a scan does not trace its reads',
    file: `${FIELDS}/scans.ts`,
    find: 'this.#log.traceRead(this.holder, ACCESS.value, at, value);',
    replace: '',
    test: `${TESTS}/guards.test.ts`,
    title: 'damaged leader',
  },
];
