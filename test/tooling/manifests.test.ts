import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';

interface Manifest {
  readonly name: string;
  readonly version?: string;
  readonly files?: readonly string[];
  readonly exports?: object;
  readonly sideEffects?: unknown;
  readonly dependencies?: Readonly<Record<string, string>>;
  readonly devDependencies?: Readonly<Record<string, string>>;
}

const read = (path: string): string => readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8');
const readManifest = (folder: string) => JSON.parse(read(`./${folder}/package.json`)) as Manifest;

const { packages: locked } = JSON.parse(read('package-lock.json')) as {
  readonly packages: Readonly<Record<string, Manifest>>;
};
const folders = Object.keys(locked).filter((path) => !path.includes('node_modules/'));
const parts = folders.filter((folder) => /^(?:packages\/|codegen$)/.test(folder));
const root = readManifest('');

it('the root exports the files of packages/decoraft', () => {
  const { exports, sideEffects } = readManifest('packages/decoraft');
  const fromRoot = JSON.stringify({ exports, sideEffects }).replaceAll(
    './dist/',
    './packages/decoraft/dist/',
  );
  const expected = JSON.parse(fromRoot) as Manifest;
  expect(root.exports).toEqual({ ...expected.exports, './monitoring/*': './monitoring/*' });
  expect(root.sideEffects).toEqual(expected.sideEffects);
});

it.each(parts)('the root links %s, and has its dependencies', (folder) => {
  const manifest = readManifest(folder);
  expect(root.dependencies?.[manifest.name]).toBe(manifest.name === root.name ? undefined : `file:${folder}`);
  expect(Object.keys(manifest).filter((key) => /dependencies|scripts/i.test(key))).toEqual([]);
});

// npm 12 makes a rule of each file that a pattern matches, and tests each file against all rules. That takes minutes.
it('the files of the package are listed by folder', () => {
  expect(root.files?.filter((pattern) => pattern.includes('**'))).toEqual([]);
});

// With another version, npm would look for the package in the registry instead of the workspace.
it('all manifests and the lock file have the latest version of the changelog', () => {
  const [, latest] = /^## (\d\S*)$/m.exec(read('CHANGELOG.md')) ?? [];
  const wrong = folders.filter((folder) =>
    [readManifest(folder), locked[folder]!].flatMap(listVersions).some((version) => version !== latest),
  );
  expect(wrong).toEqual([]);
});

/** Returns a package's own version, and those of the Decoraft packages that it depends on. */
function listVersions({ dependencies, devDependencies, version }: Manifest): readonly string[] {
  const own = Object.entries({ ...dependencies, ...devDependencies }).filter(
    ([name, wanted]) => /^(?:decoraft$|@decoraft\/)/.test(name) && !wanted.startsWith('file:'),
  );
  return [...(version === undefined ? [] : [version]), ...own.map(([, wanted]) => wanted)];
}
