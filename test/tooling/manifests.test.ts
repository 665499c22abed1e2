import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';

interface Manifest {
  readonly name: string;
  readonly version?: string;
  readonly private?: true;
  readonly keywords?: readonly string[];
  readonly engines?: object;
  readonly dependencies?: Readonly<Record<string, string>>;
  readonly devDependencies?: Readonly<Record<string, string>>;
}

const toUrl = (path: string): URL => new URL(`../../${path}`, import.meta.url);
const read = (path: string): string => readFileSync(toUrl(path), 'utf8');
const readManifest = (folder: string) => JSON.parse(read(`${folder}/package.json`)) as Manifest;

const { packages: locked } = JSON.parse(read('package-lock.json')) as {
  readonly packages: Readonly<Record<string, Manifest>>;
};
const folders = Object.keys(locked).filter((path) => path !== '' && !path.includes('node_modules/'));
const published = folders.filter((folder) => !readManifest(folder).private);

it('six packages are published', () => {
  expect(published.map((folder) => readManifest(folder).name).toSorted()).toEqual([
    '@decoraft/better-auth',
    '@decoraft/cli',
    '@decoraft/codegen',
    '@decoraft/collections',
    '@decoraft/react',
    'decoraft',
  ]);
});

// With another version, npm would look for the package in the registry instead of the workspace.
it('all manifests and the lock file have the latest version of the changelog', () => {
  // Before the first release, the changelog has no version.
  const [, latest = readManifest('packages/decoraft').version] =
    /^## (\d\S*)$/m.exec(read('CHANGELOG.md')) ?? [];
  const wrong = folders.filter((folder) =>
    [readManifest(folder), locked[folder]!].flatMap(listVersions).some((version) => version !== latest),
  );
  expect(wrong).toEqual([]);
});

describe.each(published)('%s', (folder) => {
  const manifest = readManifest(folder);

  it('has a README and the licence', () => {
    expect(read(`${folder}/README.md`).split('\n')[0]).toBe(`# ${manifest.name}`);
    expect(read(`${folder}/LICENSE`)).toBe(read('LICENSE'));
  });

  it('has keywords and the engines of the workspace, and is not marked as released', () => {
    expect(manifest).toMatchObject({ license: 'MIT', engines: readManifest('.').engines });
    expect(manifest.keywords).toContain('raft');
    expect(manifest).not.toHaveProperty('isReleased');
  });
});

/** Returns a package's own version, and those of the Decoraft packages that it depends on. */
function listVersions({ dependencies, devDependencies, version }: Manifest): readonly string[] {
  const own = Object.entries({ ...dependencies, ...devDependencies }).filter(([name]) =>
    /^(?:decoraft$|@decoraft\/)/.test(name),
  );
  return [...(version === undefined ? [] : [version]), ...own.map(([, wanted]) => wanted)];
}
