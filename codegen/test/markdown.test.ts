import { describe, expect, test } from 'vitest';
import { toMarkdown } from '../src/emit/documentation.js';

describe('a comment becomes Markdown', () => {
  test.each([
    [undefined, []],
    ['/** One. */', ['One.']],
    ['/**\n * One,\n * two.\n *\n * Three.\n */', ['One,\ntwo.\n\nThree.']],
    ['/** @deprecated Use {@link A.b | the other}. */', ['- **deprecated** Use the other.']],
    [
      '/**\n * @param a - First,\n * more.\n * @returns {@link A}.\n */',
      ['- `a`: First,\n  more.\n- **returns** `A`.'],
    ],
    [
      '/**\n * One.\n * @example\n * ```ts\n * @cmd put() {}\n * ```\n * @returns Two.\n */',
      ['One.', '- **returns** Two.', 'Example:\n\n```ts\n@cmd put() {}\n```'],
    ],
  ])('%j', (comment, blocks) => expect(toMarkdown(comment)).toEqual(blocks));
});
