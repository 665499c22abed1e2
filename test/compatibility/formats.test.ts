import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { globSync } from 'tinyglobby';
import { describe, expect, it } from 'vitest';
import { ROOT } from './released.js';

const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8');
const rows = Array.from(
  read('docs/contributing/compatibility.md').matchAll(/\| (\d+) +\| \[`(\w+)`\]\(\.\.\/\.\.\/(.+?)\)/g),
  ([, version = '', name = '', path = '']) => ({ version, name, path }),
);

describe('the table of formats in docs/contributing/compatibility.md', () => {
  it('has the versions of the sources', () => {
    // The version is the last number in the line that defines the name.
    const outdated = rows.filter(({ name, path, version }) => {
      const definition = new RegExp(`\\b${name}(?::| =).*?(\\d+)[^\\w\\n]*$`, 'm');
      return definition.exec(read(path))?.[1] !== version;
    });
    expect(outdated).toEqual([]);
  });

  it('has each constant that is named like a format', () => {
    const paths = globSync('{codegen,packages/*}/src/**/*.ts', { cwd: ROOT, ignore: ['**/releases'] });
    const constants = paths.flatMap((path) => {
      const names = read(path).matchAll(
        /^(?:export )?const (?!EARLIER_)((?:[A-Z]+_)*(?:FORMAT|VERSION)) = \d+;/gm,
      );
      return Array.from(names, ([, name]) => `${path}: ${name}`);
    });
    const listed = new Set(rows.map(({ name, path }) => `${path}: ${name}`));
    expect(constants.filter((constant) => !listed.has(constant))).toEqual([]);
  });
});
