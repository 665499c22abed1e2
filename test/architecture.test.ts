import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { basename, dirname, join, relative, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, it } from 'vitest';

const root = fileURLToPath(new URL('..', import.meta.url));

const BELOW_HOST = ['base', 'protocol', 'raft', 'rpc', 'state-machine', 'storage'] as const;

/** Ranks of packages: a package may import only packages of lower rank. The README shows this table. */
const MAY_IMPORT: Readonly<Record<string, readonly string[]>> = {
  base: [],
  protocol: ['base'],
  raft: ['base'],
  rpc: ['base'],
  'state-machine': ['base', 'protocol'],
  storage: ['base', 'raft'],
  client: ['base', 'protocol', 'rpc'],
  codegen: ['base', 'protocol'],
  host: ['base', 'protocol', 'raft', 'rpc', 'state-machine'],
  service: ['base', 'protocol', 'rpc', 'state-machine', 'client'],
  membership: ['base', 'protocol', 'rpc', 'state-machine', 'client', 'service'],
  sharding: ['base', 'protocol', 'rpc', 'state-machine', 'client', 'service', 'membership'],
  console: ['base', 'protocol', 'rpc', 'state-machine', 'client', 'host', 'service'],
  server: [...BELOW_HOST, 'console', 'host', 'service', 'membership', 'sharding'],
  testing: [...BELOW_HOST, 'client', 'host', 'service', 'membership', 'sharding', 'server'],
  decoraft: [
    'base',
    'protocol',
    'state-machine',
    'client',
    'service',
    'membership',
    'sharding',
    'server',
    'testing',
  ],
  cli: ['base', 'protocol', 'state-machine', 'client', 'codegen', 'service', 'server', 'testing'],
  // Test programs import only the public API, like users.
  collections: ['decoraft'],
  react: ['decoraft'],
};

/** Never a build tool: npm installs an optional peer in production if the project has it for development. */
const OPTIONAL_PEERS: Readonly<Record<string, readonly string[]>> = { decoraft: ['@opentelemetry/api'] };

/** Libraries of which the application must provide the only copy. */
const PEERS: Readonly<Record<string, readonly string[]>> = { react: ['react'] };

/** The only package that may import each library or each kind of I/O. */
const DOORS: Readonly<Record<string, readonly string[]>> = {
  ws: ['rpc'],
  croner: ['collections'],
  msgpackr: ['rpc'],
  // The certificate library needs it too.
  'reflect-metadata': ['state-machine', 'rpc'],
  '@peculiar/x509': ['rpc'],
  react: ['react'],
  jose: ['rpc'],
  'node:tls': ['rpc'],
  // The CLI hashes uploads, and the server compares the monitor token.
  'node:crypto': ['rpc', 'cli', 'server'],
  eventemitter3: ['base'],
  aws4fetch: ['cli'],
  '@opentelemetry/api': ['decoraft'],
  'ts-morph': ['codegen'],
  'node:http': ['rpc'],
  'node:net': ['rpc'],
  'node:stream': ['rpc'],
  'node:fs': ['storage', 'codegen', 'cli'],
  // `rpc` reads certificate files.
  'node:fs/promises': ['rpc', 'storage', 'codegen', 'cli'],
  // CRC-32 of records and of messages between nodes.
  'node:zlib': ['storage', 'host'],
  'node:v8': ['server'],
  'fs-native-extensions': ['storage'],
  'node:dns/promises': ['server'],
  'node:os': ['cli', 'storage', 'server'],
  'node:path': ['storage', 'codegen', 'cli', 'decoraft'],
  'node:url': ['codegen', 'cli', 'decoraft'],
  'node:util': ['cli', 'storage'],
  'node:module': ['cli', 'decoraft'],
  // Runs `git show` to read released lock files, `npx` to fetch the CLI, and `flock`.
  'node:child_process': ['cli', 'decoraft', 'storage'],
};

const MAX_LINES = 600;

interface SourceFile {
  readonly package: string;
  readonly path: string;
  readonly text: string;
  readonly imports: readonly string[];
}

const getDirectory = (name: string): string =>
  join(root, name === 'codegen' ? 'codegen' : `packages/${name}`);

function listSources(name: string): readonly SourceFile[] {
  const source = join(getDirectory(name), 'src');
  return readdirSync(source, { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('.ts'))
    .map((path) => {
      const text = readFileSync(join(source, path), 'utf8');
      return { package: name, path: join(source, path), text, imports: listImports(text) };
    });
}

function listImports(text: string): readonly string[] {
  const code = text.replaceAll(/\/\*[\s\S]*?\*\//g, '').replaceAll(/^\s*\/\/.*$/gm, '');
  const statements = code.matchAll(
    /^(?:import|export)\b[^'";]*?from\s+'([^']+)'|^import\s+'([^']+)'|\bimport\('([^']+)'\)/gm,
  );
  return [...statements].map((match) => match[1] ?? match[2] ?? match[3] ?? '');
}

const getPackage = (specifier: string): string =>
  specifier
    .split('/')
    .slice(0, specifier.startsWith('@') ? 2 : 1)
    .join('/');

const ownPackage = (specifier: string): string | undefined =>
  /^(?:@decoraft\/([^/]+)|(decoraft))(?:\/|$)/.exec(specifier)?.slice(1).find(Boolean);

const packages = Object.keys(MAY_IMPORT);
const sources = packages.flatMap(listSources);
const getName = ({ path }: SourceFile): string => relative(root, path);

function problemsIn(check: (source: SourceFile, specifier: string) => string | undefined): readonly string[] {
  return sources.flatMap((source) =>
    source.imports.flatMap((specifier) => {
      const problem = check(source, specifier);
      return problem ? [`${getName(source)}: ${problem}`] : [];
    }),
  );
}

const readJson = (path: string): Record<string, unknown> =>
  JSON.parse(readFileSync(path, 'utf8')) as Record<string, unknown>;

describe('package architecture', () => {
  it('lists all packages in the table', () => {
    expect(readdirSync(join(root, 'packages')).toSorted()).toEqual(
      packages.filter((name) => name !== 'codegen').toSorted(),
    );
  });

  it('imports only packages of lower rank', () => {
    const problems = problemsIn((source, specifier) => {
      const target = ownPackage(specifier);
      // Generated code imports its own package by name.
      if (!target || target === source.package) return undefined;
      if (MAY_IMPORT[source.package]?.includes(target)) return undefined;
      return `${source.package} may not import ${target}`;
    });
    expect(problems).toEqual([]);
  });

  it('keeps relative imports within a package', () => {
    const problems = problemsIn((source, specifier) => {
      if (!specifier.startsWith('.')) return undefined;
      const target = resolve(dirname(source.path), specifier);
      return target.startsWith(join(getDirectory(source.package), 'src'))
        ? undefined
        : `reaches out to ${specifier}`;
    });
    expect(problems).toEqual([]);
  });

  it('imports each library and each kind of I/O in one package only', () => {
    const problems = problemsIn((source, specifier) => {
      if (specifier.startsWith('.') || specifier.startsWith('#') || ownPackage(specifier)) return undefined;
      const library = specifier.startsWith('node:')
        ? specifier.replace(/\/posix$/, '')
        : getPackage(specifier);
      if (DOORS[library]?.includes(source.package)) return undefined;
      return `${library} does not enter through ${source.package}`;
    });
    expect(problems).toEqual([]);
  });

  it('declares exactly the imported dependencies in package.json', () => {
    for (const name of packages) {
      const imported = sources
        .filter((source) => source.package === name)
        .flatMap(({ imports }) => imports)
        .filter((specifier) => !/^(?:\.|#|node:)/.test(specifier))
        .map(getPackage)
        .filter((target) => target !== `@decoraft/${name}`);
      const { dependencies = {} } = readJson(join(getDirectory(name), 'package.json'));
      const declared = [
        ...Object.keys(dependencies as object),
        ...(OPTIONAL_PEERS[name] ?? []),
        ...(PEERS[name] ?? []),
      ];
      expect([name, ...[...new Set(imported)].toSorted()]).toEqual([name, ...declared.toSorted()]);
    }
  });

  it('declares optional dependencies as optional peers', () => {
    for (const name of packages) {
      const { peerDependencies = {}, peerDependenciesMeta = {} } = readJson(
        join(getDirectory(name), 'package.json'),
      );
      const allowed = OPTIONAL_PEERS[name] ?? [];
      expect([name, ...Object.keys(peerDependencies as object)]).toEqual([
        name,
        ...allowed,
        ...(PEERS[name] ?? []),
      ]);
      const optional = Object.fromEntries(allowed.map((peer) => [peer, { optional: true }]));
      expect(peerDependenciesMeta).toEqual(optional);
    }
  });

  it('matches the project references to the table', () => {
    for (const name of packages) {
      const { references = [] } = readJson(join(getDirectory(name), 'tsconfig.json')) as {
        references?: readonly { readonly path: string }[];
      };
      for (const { path } of references) {
        expect(MAY_IMPORT[name]).toContain(path.split('/').at(-1));
      }
    }
  });
});

describe('browser code', () => {
  /** All files that an entry point loads, across packages. Type imports do not count. */
  function reach(entry: string, seen = new Set<string>()): Set<string> {
    if (seen.has(entry)) return seen;
    seen.add(entry);
    const loaded = readFileSync(entry, 'utf8').replaceAll(/^(?:import|export) type [^;]*;$/gm, '');
    for (const specifier of listImports(loaded)) {
      const target = resolveSource(entry, specifier);
      if (target) reach(target, seen);
    }
    return seen;
  }

  function resolveSource(from: string, specifier: string): string | undefined {
    if (specifier.startsWith('.')) return resolve(dirname(from), specifier.replace(/\.js$/, '.ts'));
    if (specifier.startsWith('#')) return join(dirname(from), `${specifier.slice(1)}.ts`);
    const target = ownPackage(specifier);
    const [, , entry = 'index'] = specifier.split('/');
    return target ? join(getDirectory(target), `src/${entry}.ts`) : undefined;
  }

  const entries = ['client', 'membership'].map((name) => join(getDirectory('decoraft'), `src/${name}.ts`));
  const files = [...new Set(entries.flatMap((entry) => [...reach(entry)]))];

  it('includes only the client parts of collections', () => {
    const seen = new Set<string>();
    const outside: string[] = [];
    const follow = (file: string): void => {
      if (seen.has(file)) return;
      seen.add(file);
      // Type imports do not load anything.
      const loaded = readFileSync(file, 'utf8').matchAll(
        /^(?:import|export) (?!type )(?:[^;]*? from )?'([^']+)';/gm,
      );
      for (const [, from = ''] of loaded) {
        if (from.startsWith('.')) follow(resolve(dirname(file), from.replace(/\.js$/, '.ts')));
        else if (!['decoraft/client', 'croner'].includes(from))
          outside.push(`${relative(root, file)}: ${from}`);
      }
    };
    follow(join(getDirectory('collections'), 'src/client.ts'));
    expect(seen.size).toBeGreaterThan(5);
    expect(outside).toEqual([]);
  });

  it('includes only the client and packages below it', () => {
    expect(files.length).toBeGreaterThan(20);
    expect(files.every((file) => existsSync(file))).toBe(true);
  });

  it('uses no Node built-in modules or globals', () => {
    const problems = files.flatMap((file) => {
      const text = readFileSync(file, 'utf8');
      const builtIns = listImports(text).filter((specifier) => /^(?:node:|ws$)/.test(specifier));
      const code = text.replaceAll(/\/\*[\s\S]*?\*\/|\/\/.*$/gm, '');
      const named: readonly string[] =
        code.match(/\b(?:Buffer|process|setImmediate|__dirname)\b(?=[.(])/g) ?? [];
      const globals = named.filter((name) => !code.includes(`typeof ${name} === `));
      return [...builtIns, ...globals].map((what) => `${relative(root, file)}: ${what}`);
    });
    expect(problems).toEqual([]);
  });
});

describe('source files', () => {
  it(`have at most ${MAX_LINES} lines`, () => {
    const written = sources.filter(({ path }) => !path.includes('/generated/'));
    const long = written.filter(({ text }) => text.split('\n').length > MAX_LINES);
    expect(long.map(getName)).toEqual([]);
  });

  it("start with a chapter in every package's index.ts", () => {
    const silent = packages.filter((name) => {
      const path = join(getDirectory(name), 'src/index.ts');
      return !/^(?:#!.*\n)?\/\*\*\n? ?\*? ?# /.test(readFileSync(path, 'utf8'));
    });
    expect(silent).toEqual([]);
  });

  it('import only the client and types if they are generated clients', () => {
    const stubs = readdirSync(join(root, 'examples'), { recursive: true, encoding: 'utf8' }).filter(
      (path) => path.endsWith('.client.ts') && !path.includes('node_modules'),
    );
    expect(stubs.length).toBeGreaterThan(0);
    for (const stub of stubs) {
      const text = readFileSync(join(root, 'examples', stub), 'utf8');
      const values = [...text.matchAll(/^import (?!type )[^;]*? from '([^']+)';/gm)].map(([, from]) => from);
      const table = `./${basename(stub, '.client.ts')}.table.js`;
      expect([stub, ...values]).toEqual([stub, 'decoraft/client', table]);
    }
  });
});
