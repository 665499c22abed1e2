import { expect, test } from 'vitest';
import { toScript } from '../src/releases/script.js';

const LIBRARY = '// node_modules/math/index.js\nvar square = (x) => x * x;\n\n';

test('a kept module gets a guard when an edit elsewhere passes its function on', () => {
  expect(convert('square(2)').code).toContain('var square = (x) => x * x;');
  expect(convert('[2].map(square)').code).toContain('var square = (x) => { $$enter();');
});

test('another copy of a kept module has its own sources', () => {
  convert('1', '/first.js');
  expect(convert('1', '/second.js').sources).toEqual(['/second.js']);
});

test('a template literal may contain the start of a module', () => {
  const literal = '`\n\n// other.js\nwhile (true) run();`';
  expect(convert(literal).code).toContain(literal);
});

function convert(expression: string, path = '/main.js') {
  const text = `${LIBRARY}// main.js\nvar main = ${expression};\nexport { main as default };\n`;
  return toScript({ text, hash: '', required: [], findSource: (line) => ({ path, line: line + 1 }) });
}
