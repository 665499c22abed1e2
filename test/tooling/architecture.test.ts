import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { basename, dirname, join, posix, relative, resolve, sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, it } from 'vitest';

const root = fileURLToPath(new URL('../..', import.meta.url));

type Imports = Readonly<Record<string, readonly string[]>>;

const BELOW_HOST = ['base', 'protocol', 'raft', 'rpc', 'state-machine', 'storage'] as const;

/** The layers of `src/toolkit/`, each with those that it may import. docs/contributing/code-paths.md draws them. */
const TOOLKIT: Imports = {
  base: [],
  descriptors: [],
  heap: [],
  protocol: ['base'],
  raft: ['base'],
  rpc: ['base', 'descriptors', 'heap'],
  rows: ['base'],
  sandbox: ['base', 'descriptors', 'heap'],
  'state-machine': ['base', 'protocol', 'rows'],
  storage: ['base', 'descriptors', 'raft', 'rows'],
  client: ['base', 'protocol', 'rpc'],
  // The releases of Decoraft's own machines, and the file that lists them.
  releases: [],
  generated: ['base', 'protocol', 'state-machine', 'releases'],
  host: ['base', 'protocol', 'raft', 'rpc', 'state-machine'],
  service: ['base', 'protocol', 'rpc', 'state-machine', 'client', 'generated'],
  dashboard: ['base', 'protocol', 'rpc', 'state-machine', 'client', 'host', 'service'],
  project: ['base', 'protocol', 'state-machine'],
  server: [
    ...BELOW_HOST,
    'descriptors',
    'heap',
    'project',
    'sandbox',
    'client',
    'dashboard',
    'host',
    'service',
  ],
};

/** The folders of `src/features/`, each with the features that it builds on. All may import the toolkit. */
const FEATURES: Imports = {
  export: [],
  files: [],
  membership: [],
  pauses: [],
  workflows: ['pauses'],
  monitoring: ['membership'],
  http: ['monitoring'],
  sharding: ['membership'],
  split: ['export', 'pauses'],
  placement: ['membership', 'split'],
  backup: ['files', 'pauses', 'placement'],
  console: ['backup', 'placement'],
  replay: ['backup', 'files', 'membership', 'pauses', 'placement', 'split'],
  dump: ['backup', 'pauses', 'placement', 'replay', 'split'],
  erasure: ['backup', 'export', 'placement', 'replay', 'split'],
  repair: ['backup', 'replay', 'split'],
};

const TOOLKIT_LAYERS = Object.keys(TOOLKIT);
const BELOW_NODE = [...TOOLKIT_LAYERS, ...Object.keys(FEATURES)];

const MAY_IMPORT: Imports = {
  ...TOOLKIT,
  ...Object.fromEntries(
    Object.entries(FEATURES).map(([name, others]) => [name, [...TOOLKIT_LAYERS, ...others]]),
  ),
  node: BELOW_NODE,
  testing: [...BELOW_NODE, 'node'],
  entries: [...BELOW_NODE, 'node', 'testing'],
  codegen: ['base', 'protocol'],
  cli: [...BELOW_NODE, 'node', 'testing', 'entries', 'codegen'],
  // These import only the public API, like users.
  'better-auth': ['entries'],
  collections: ['entries'],
  react: ['entries'],
};

/** The layers that are packages of their own. All others are folders of `decoraft`. */
const PACKAGES: Readonly<Record<string, string>> = {
  'better-auth': 'packages/better-auth',
  cli: 'packages/cli',
  codegen: 'codegen',
  collections: 'packages/collections',
  react: 'packages/react',
};

/** Entry points of layers in addition to `index.ts`. Most keep server code out of browsers. */
const FURTHER_ENTRIES = new Set([
  'client/workflow-client.ts',
  'dashboard/server.ts',
  'membership/server/index.ts',
  'rpc/security/login-tokens.ts',
  'rpc/server/dispensable-bodies.ts',
  'rpc/server/index.ts',
  'rpc/visitors/address.ts',
  'rpc/visitors/network.ts',
  'server/group/revocation-lists.ts',
  'service/client.ts',
  'service/standard/index.ts',
  'sharding/server.ts',
  'workflows/engine/steps.ts',
  'workflows/engine/workflow.ts',
  'storage/simulated.ts',
]);

/**
 * The folders of the large layers, lowest first. A folder imports only those before it; folders in one string
 * do not import each other. The files directly in the layer come last.
 */
const FOLDERS: Readonly<Record<string, readonly string[]>> = {
  // The core, up to `replica`, imports no feature.
  'state-machine': [
    'realm',
    'api',
    'fields semantics',
    'modules',
    'entry sections',
    'supervision quotas sessions',
    'timers',
    'machines',
    'events live',
    'instances',
    'seams',
    'registry',
    'messages snapshot',
    'store',
    'store/pages',
    'store/indexes',
    'store/tables',
    'store/entities',
    'store/sweep',
    'transaction',
    'replica',
    'features/access features/keys features/operator features/removal features/rollback',
    'features/checks features/space',
  ],
  host: [
    'common',
    'peers',
    'snapshots',
    'members',
    'containment',
    'verification',
    'health',
    'node',
    'duties',
    'services',
  ],
  server: ['health history', 'group', 'admin'],
  client: ['connection', 'commands', 'reads', 'events'],
  collections: [
    'releases',
    'generated support',
    'barriers channels counter cron elections locks map pages queue rate-limits results semaphores set value',
    'adapters http',
  ],
};

/** The only layers that may import each library or each kind of I/O. */
const DOORS: Readonly<Record<string, readonly string[]>> = {
  ws: ['rpc'],
  '@harperfast/rocksdb-js': ['storage'],
  'sorted-btree': ['rows'],
  msgpackr: ['rpc'],
  // The certificate library needs it too.
  'reflect-metadata': ['state-machine', 'rpc'],
  '@peculiar/x509': ['rpc'],
  react: ['react'],
  '@noble/ciphers': ['state-machine'],
  '@noble/hashes': ['rows'],
  jose: ['rpc'],
  'ipaddr.js': ['rpc'],
  'node:tls': ['rpc'],
  // Hashes of files and uploads, encrypted backups, and the comparison of the monitor token.
  'node:crypto': ['rpc', 'storage', 'backup', 'monitoring', 'collections', 'codegen', 'better-auth'],
  'better-auth': ['better-auth'],
  'better-auth/adapters': ['better-auth'],
  'better-auth/api': ['better-auth'],
  'better-auth/cookies': ['better-auth'],
  'better-auth/node': ['better-auth'],
  'better-auth/plugins/organization': ['better-auth'],
  '@better-auth/core': ['better-auth'],
  express: ['better-auth'],
  // Fastify reports the end of a handler there, and a node announces itself to `decoraft dev`.
  'node:diagnostics_channel': ['collections', 'node', 'cli'],
  'socket.io-adapter': ['collections'],
  // Its timers can be unreferenced, so that neither the Socket.IO adapter nor the logouts keep a process alive.
  'node:timers/promises': ['collections', 'better-auth'],
  eventemitter3: ['base'],
  '@aws-sdk/credential-provider-node': ['storage'],
  '@jridgewell/sourcemap-codec': ['project'],
  aws4fetch: ['storage'],
  '@rgrove/parse-xml': ['storage'],
  commander: ['cli'],
  '@duckdb/node-api': ['cli'],
  '@opentelemetry/api': ['entries'],
  esbuild: ['codegen'],
  'magic-string': ['codegen'],
  chokidar: ['cli'],
  tinyglobby: ['codegen'],
  'ts-morph': ['codegen'],
  valibot: ['base', 'codegen'],
  // The login has the web server of a page. The node only imports types.
  'node:http': ['rpc', 'better-auth', 'node/program-requests.ts'],
  // `decoraft dev` sends lines to its nodes through a local socket. A signal closes the ports of the program.
  'node:net': ['rpc', 'cli', 'better-auth', 'node/program-requests.ts'],
  'node:readline': ['cli'],
  'node:cluster': ['rpc'],
  // The parser of CSV is a stream.
  'node:stream': ['rpc', 'cli'],
  // `collections` reads uploads that a parser has written to disk.
  'node:fs': ['descriptors', 'sandbox', 'project', 'storage', 'codegen', 'cli', 'collections'],
  // `rpc` reads certificate files.
  'node:fs/promises': ['rpc', 'storage', 'codegen', 'cli'],
  // CRC-32 of records and of messages between nodes.
  'node:zlib': ['storage', 'host', 'backup', 'collections'],
  // A server derives its limit for the arguments of users from that of the heap.
  'node:v8': ['heap', 'sandbox', 'server', 'monitoring', 'codegen'],
  'node:vm': ['sandbox', 'server', 'node'],
  // The login finds the queue whose request hashes a password, and the check that a read belongs to.
  'node:async_hooks': ['better-auth'],
  'node:inspector': ['sandbox'],
  'node:worker_threads': ['heap', 'sandbox', 'storage', 'cli'],
  'node:events': ['storage', 'better-auth'],
  'fs-native-extensions': ['storage'],
  'node:dns/promises': ['server'],
  'node:os': ['cli', 'heap', 'storage', 'server', 'node'],
  // The tools compare paths with those of TypeScript and Vite, and write them into files: always with slashes.
  pathe: ['codegen', 'cli'],
  // These only pass paths to the system, which may be those of network shares.
  'node:path': ['sandbox', 'project', 'storage', 'entries', 'cli/paths.ts', 'collections'],
  'node:url': ['project', 'storage', 'backup', 'replay', 'codegen', 'cli', 'entries'],
  'node:util': ['cli', 'codegen', 'storage'],
  'node:module': ['project', 'codegen', 'storage', 'cli', 'entries'],
  // Runs `git show` to read released lock files, `npx` to fetch the CLI, `flock`, and the trial of a package.
  'node:child_process': ['cli', 'codegen', 'entries', 'storage'],
};

const MAX_CYCLE_FILES = 5;

interface SourceFile {
  readonly layer: string;
  readonly path: string;
  readonly text: string;
  readonly imports: readonly string[];
}

const SOURCES = join(root, 'packages/decoraft/src');

function getDirectory(layer: string): string {
  if (layer in PACKAGES) return join(root, `${PACKAGES[layer]}/src`);
  if (layer in TOOLKIT) return join(SOURCES, 'toolkit', layer);
  return layer in FEATURES ? join(SOURCES, 'features', layer) : join(SOURCES, layer);
}

function listSources(layer: string): readonly SourceFile[] {
  return readdirSync(getDirectory(layer), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.ts'))
    .map((name) => {
      const path = join(getDirectory(layer), name);
      const text = readFileSync(path, 'utf8');
      return { layer, path, text, imports: listImports(text) };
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

/** Returns the source file that a specifier names within its package, as a browser resolves it. */
function resolveSource(from: string, specifier: string): string | undefined {
  // The only alias: Node and browsers need different files.
  if (specifier === '#websocket') return join(getDirectory('rpc'), 'websocket.ts');
  return specifier.startsWith('.') ? resolve(dirname(from), specifier.replace(/\.js$/, '.ts')) : undefined;
}

/** Returns the layer that a specifier names, or `undefined` for a library. */
function findLayer(from: string, specifier: string): string | undefined {
  const path = resolveSource(from, specifier);
  if (path) return layers.find((layer) => path.startsWith(getDirectory(layer) + sep));
  const name = /^(?:decoraft\/internal\/(?:features\/)?|@decoraft\/)([^/]+)/.exec(specifier)?.[1];
  return name ?? (getPackage(specifier) === 'decoraft' ? 'entries' : undefined);
}

/** Returns the path of a file within its layer, with slashes. */
const getLocalPath = (layer: string, path: string): string =>
  relative(getDirectory(layer), path).replaceAll(sep, '/');

const layers = Object.keys(MAY_IMPORT);
const sources = layers.flatMap(listSources);
const getName = ({ path }: SourceFile): string => relative(root, path);

function problemsIn(check: (source: SourceFile, specifier: string) => string | undefined): readonly string[] {
  return sources.flatMap((source) =>
    source.imports.flatMap((specifier) => {
      const problem = check(source, specifier);
      return problem ? [`${getName(source)}: ${problem}`] : [];
    }),
  );
}

describe('the layers', () => {
  it('are all listed in the table', () => {
    const folders = readdirSync(SOURCES).flatMap((name) =>
      name === 'toolkit' || name === 'features' ? readdirSync(join(SOURCES, name)) : name,
    );
    const packages = readdirSync(join(root, 'packages')).filter((name) => name !== 'decoraft');
    expect([...folders, ...packages, 'codegen'].toSorted()).toEqual(layers.toSorted());
  });

  it('import only layers of lower rank', () => {
    const problems = problemsIn(({ layer, path }, specifier) => {
      const target = findLayer(path, specifier);
      if (!target || target === layer || MAY_IMPORT[layer]?.includes(target)) return undefined;
      return `${layer} may not import ${target}`;
    });
    expect(problems).toEqual([]);
  });

  it('form no cycle, and the toolkit imports no feature', () => {
    const upward = layers.filter((name, rank) =>
      MAY_IMPORT[name]?.some((other) => !layers.slice(0, rank).includes(other)),
    );
    expect(upward).toEqual([]);
  });

  it.each(Object.entries(FEATURES))(
    'the chapter of %s names the features that it imports',
    (name, others) => {
      const own = sources.filter(({ layer }) => layer === name);
      const imported = own.flatMap(({ imports, path }) =>
        imports.map((specifier) => findLayer(path, specifier)),
      );
      expect(others.filter((other) => !imported.includes(other))).toEqual([]);
      const [sentence = ''] =
        /Builds on [^.]*/.exec(readFileSync(join(getDirectory(name), 'index.ts'), 'utf8')) ?? [];
      expect(sentence).not.toBe('');
      expect(Array.from(sentence.matchAll(/`(\w+)`/g), ([, other]) => other)).toEqual(others);
    },
  );

  it('import each other only through their entry points', () => {
    const problems = problemsIn(({ layer, path }, specifier) => {
      const [target, file] = [findLayer(path, specifier), resolveSource(path, specifier)];
      if (!target || !file || target === layer) return undefined;
      if (layer in PACKAGES) return `leaves its package with ${specifier}`;
      // The generator imports a type from the file that declares it.
      if (basename(dirname(path)) === 'generated') return undefined;
      // The replicated part of a feature works with the internals of a replica.
      if (layer in FEATURES && target === 'state-machine') return undefined;
      const name = getLocalPath(target, file);
      const isEntry = name === 'index.ts' || FURTHER_ENTRIES.has(`${target}/${name}`);
      return isEntry ? undefined : `reaches into ${specifier}`;
    });
    expect(problems).toEqual([]);
  });

  it('import each library and each kind of I/O through its door', () => {
    const problems = problemsIn(({ layer, path }, specifier) => {
      if (findLayer(path, specifier)) return undefined;
      const library = specifier.startsWith('node:') ? specifier : getPackage(specifier);
      const isDoor = (door: string): boolean =>
        door === layer || door === `${layer}/${getLocalPath(layer, path)}`;
      return DOORS[library]?.some(isDoor) ? undefined : `${library} does not enter through ${layer}`;
    });
    expect(problems).toEqual([]);
  });
});

describe.each(Object.entries(FOLDERS))('the folders of %s', (name, ranks) => {
  const folders = ranks.flatMap((names, rank) => names.split(' ').map((folder) => ({ folder, rank })));
  const top = { folder: 'the top', rank: ranks.length };
  /** Returns the deepest listed folder that contains a file. A folder that lists a subfolder must list all. */
  const findFolder = (path: string) => {
    const directory = posix.dirname(getLocalPath(name, path));
    if (directory === '.') return top;
    const isLeaf = (folder: string): boolean =>
      !folders.some((other) => other.folder.startsWith(`${folder}/`));
    return folders.find(
      ({ folder }) => directory === folder || (directory.startsWith(`${folder}/`) && isLeaf(folder)),
    );
  };

  it('are all listed in the table', () => {
    expect(sources.filter(({ layer, path }) => layer === name && !findFolder(path)).map(getName)).toEqual([]);
  });

  it('import only folders of lower rank', () => {
    const problems = problemsIn(({ layer, path }, specifier) => {
      const file = resolveSource(path, specifier);
      if (layer !== name || !file || findLayer(path, specifier) !== name) return undefined;
      const [from = top, to = top] = [findFolder(path), findFolder(file)];
      return from === to || to.rank < from.rank ? undefined : `${from.folder} may not import ${specifier}`;
    });
    expect(problems).toEqual([]);
  });
});

describe('the host', () => {
  it('leaves the details of a split to the replica', () => {
    const files = sources.filter(({ layer }) => layer === 'host');
    expect(
      files
        .filter(({ path }) => /\bownership\b[.;}]|{ ownership/.test(readFileSync(path, 'utf8')))
        .map(getName),
    ).toEqual([]);
  });
});

describe('the interface ReplicaFeature', () => {
  it('has only optional members', () => {
    const seams = readFileSync(join(getDirectory('state-machine'), 'seams/seams.ts'), 'utf8');
    const [body = ''] = /^export interface ReplicaFeature \{$.*?^\}$/ms.exec(seams) ?? [];
    const members = Array.from(body.matchAll(/^ {2}(?:readonly )?(\w+\??)/gm), ([, name = '']) => name);
    expect(members).toContain('entries?');
    expect(members.filter((name) => !name.endsWith('?'))).toEqual([]);
  });
});

describe('browser code', () => {
  /** All files that an entry point loads, across layers. Type imports do not count. */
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

  const entries = ['client', 'generated-client', 'membership'].map((name) =>
    join(getDirectory('entries'), `${name}.ts`),
  );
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
        else if (!['decoraft/client', 'decoraft/generated/client'].includes(from))
          outside.push(`${relative(root, file)}: ${from}`);
      }
    };
    follow(join(getDirectory('collections'), 'client.ts'));
    expect(seen.size).toBeGreaterThan(5);
    expect(outside).toEqual([]);
  });

  it('includes only the client and the layers below it', () => {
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
  it(`form no import cycle of more than ${MAX_CYCLE_FILES} files, types included`, () => {
    const targets = new Map(
      sources.map(({ imports, path }) => [path, imports.flatMap((name) => resolveSource(path, name) ?? [])]),
    );
    const findReachable = (path: string): ReadonlySet<string> => {
      const found = new Set(targets.get(path));
      for (const next of found) for (const target of targets.get(next) ?? []) found.add(target);
      return found;
    };
    const reachable = new Map(sources.map(({ path }) => [path, findReachable(path)]));
    const cycles = [...reachable].map(([path, others]) =>
      [...others].filter((other) => reachable.get(other)?.has(path)).map((other) => relative(root, other)),
    );
    expect(cycles.find((cycle) => cycle.length > MAX_CYCLE_FILES)).toBeUndefined();
  });

  it('declare one name at a time, not several through an array', () => {
    const dense = sources.filter(({ text }) =>
      /^\s*(?:export )?(?:const|let) \[[^=\n]*,[^=\n]*\] = \[(?!\.\.\.)[^\n]*\];$/m.test(text),
    );
    expect(dense.map(getName)).toEqual([]);
  });

  it("start with a chapter in every layer's index.ts", () => {
    const written = layers.filter((name) => name !== 'generated' && name !== 'releases');
    const silent = written.filter((name) => {
      const path = join(getDirectory(name), 'index.ts');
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
      expect([stub, ...values]).toEqual([stub, 'decoraft/generated/client', table]);
    }
  });
});
