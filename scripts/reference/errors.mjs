import ts from 'typescript';
import { readConstant, readNodes, requireDocstring } from './declarations.mjs';
import { emitTable, toCode } from './markdown.mjs';

const SOURCE = 'packages/decoraft/src/toolkit/base/errors.ts';

export function emitErrors() {
  const find = (name) => readNodes(SOURCE).find((node) => ts.isStatement(node) && node.name?.text === name);
  const codeRows = readConstant(SOURCE, 'NEXT_STEP').properties.map((code) => [
    toCode(code.name.text),
    code.initializer.text,
    requireDocstring(code),
  ]);
  const fieldRows = find('DecoraftError')
    .members.filter((member) => ts.isGetAccessor(member) || (ts.isPropertyDeclaration(member) && member.type))
    .map((field) => [toCode(field.name.text), requireDocstring(field)]);
  return [
    '# Error codes',
    'A failed call rejects with a `DecoraftError`. [Errors](../calls/errors.md) shows how to handle it.',
    '## Codes',
    emitTable(['Code', 'Next step', 'Meaning'], codeRows),
    '## Next steps',
    requireDocstring(find('NextStep')),
    '## Fields',
    emitTable(['Field', 'Meaning'], fieldRows),
  ];
}
