/**
 * Joins the compiled modules of the package `decoraft` into a few chunks in `dist/bundled/`. Node.js spends more
 * time on finding and linking hundreds of modules than on running them. Runs after the compiler.
 *
 * The export condition `node` selects the chunks. Browsers get the single modules, so that their bundlers can
 * leave out whole files.
 *
 * A module in a chunk also gets a small file that exports its names from that chunk. If only tests need
 * that file, it is in `dist/unexported/`, which is not shipped.
 */
import { createHash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join, relative, sep } from 'node:path';
import { PACKAGES, readJson, ROOT } from './workspace.mjs';

const PACKAGE = join(ROOT, PACKAGES.decoraft);
const DIST = join(PACKAGE, 'dist');
const STAMP = join(DIST, 'unexported/inputs.sha256');

/**
 * Each chunk has the matching modules and all that they import, unless an earlier chunk has them. So a chunk
 * only imports earlier ones. All other modules remain single files.
 *
 * A module with an `import()` must be in a small chunk. tsx rewrites each file that has one at every start, which
 * would take a second for `server`.
 */
const CHUNKS = {
  base: /^(?:entries\/node-version|toolkit\/(?:base|protocol)\/index)/,
  socket: /^toolkit\/rpc\/websocket\.node/,
  client: /^entries\/(?:generated-)?client/,
  // Machines and certificates both need it, and a client with a secret should not load the machines.
  reflection: /node_modules\/reflect-metadata/,
  machines: /^entries\/(?:index|generated-server)/,
  'workflow-classes': /^entries\/workflows/,
  membership: /^entries\/membership/,
  sharding: /^entries\/sharding/,
  tls: /^toolkit\/rpc\/security\/client-tls/,
  certificates: /^toolkit\/rpc\/security\/certificates/,
  loaders: /^toolkit\/(?:rpc\/security\/server-tls|storage\/(?:directory-lock|rows\/engine))\./,
  'console-loader': /^features\/console\/page\./,
  // A node that is assembled by hand only loads its own features. Each follows those that it builds on.
  parts: /^entries\/parts/,
  ...Object.fromEntries(
    ['pauses', 'export', 'workflows', 'placement', 'backup', 'monitoring', 'erasure', 'repair'].map(
      (name) => [name, new RegExp(`^features/${name}/public`)],
    ),
  ),
  server: /^entries\/server/,
  testing: /^entries\/testing/,
};

/**
 * The libraries in the chunks: they load slowly, as CommonJS or with much unused code. All others are
 * imported, above all those that parse bytes from the network, so that users can update them.
 */
const LIBRARIES = [
  '@noble/ciphers',
  '@noble/hashes',
  ...readdirSync(join(ROOT, 'node_modules/@peculiar')).map((name) => `@peculiar/${name}`),
  // Jest in CommonJS only transforms the ES modules that a project lists, and existing lists lack this one.
  '@rgrove/parse-xml',
  'asn1js',
  'eventemitter3',
  'reflect-metadata',
  'sorted-btree',
  'tslib',
  'tsyringe',
  'valibot',
];
/** Includes built-in modules, but not a path with a drive letter. */
const OTHER_PACKAGES = new RegExp(`^(?!${LIBRARIES.join('|')})[@a-z](?!:)`);

/** The launcher finds files relative to its own path, and is in no chunk. */
const LAUNCHER = 'entries/bin.js';
/** Only text, and large: see `console-page/build.mjs`. */
const CONSOLE_PAGE = join(DIST, 'features/console/bundle.js');

const { exports } = readJson(join(PACKAGE, 'package.json'));
const modules = listModules();
const stamp = hashInputs();
if (!existsSync(STAMP) || readFileSync(STAMP, 'utf8') !== stamp) {
  for (const folder of ['unexported', 'bundled'])
    rmSync(join(DIST, folder), { recursive: true, force: true });
  await bundle();
  writeFileSync(join(DIST, 'bundled/LICENSES.txt'), LIBRARIES.map(readLicense).join('\n\n'));
  writeFileSync(STAMP, stamp);
}

/** Returns paths within `dist/`. Reads `src/`, because the compiler keeps the output of deleted files. */
function listModules() {
  const paths = readdirSync(join(PACKAGE, 'src'), { recursive: true })
    .filter((path) => path.endsWith('.ts') && !path.endsWith('.d.ts'))
    .map((path) => path.replaceAll(sep, '/').replace(/ts$/, 'js'))
    .filter((path) => path !== LAUNCHER);
  // The inputs run in this order. The server decides the order of the modules of an import cycle.
  const first = ['entries/node-version.js', 'entries/server.js'];
  return [...new Set([...first, ...paths.toSorted((one, other) => (one < other ? -1 : 1))])];
}

function readLicense(name) {
  const folder = join(ROOT, 'node_modules', name);
  const file = readdirSync(folder).find((each) => each.startsWith('LICENSE'));
  return `# ${name}\n\n${readFileSync(join(folder, file), 'utf8')}`;
}

function hashInputs() {
  const hash = createHash('sha256');
  const compiled = modules.flatMap((path) => [join(DIST, path), join(DIST, `${path}.map`)]);
  const settings = [import.meta.filename, join(PACKAGE, 'package.json'), join(ROOT, 'package-lock.json')];
  for (const path of [...settings, ...compiled]) hash.update(readFileSync(path));
  return hash.digest('hex');
}

/** A file is shipped if it has code of its own, or if `import()` or an export of the package names it. */
function getOutputPath({ facadeModuleId, moduleIds, name }, importedLater) {
  const isNamed = Object.values(exports).some(({ node }) => node === `./dist/bundled/${name}.js`);
  const isExported = isNamed || name.endsWith('/index');
  const isShipped = moduleIds.length > 0 || importedLater.has(facadeModuleId) || isExported;
  return `${isShipped ? 'bundled' : 'unexported'}/${name}.js`;
}

async function bundle() {
  const { build } = await import('rolldown');
  const groups = Object.entries(CHUNKS).map(([name, pattern]) => ({
    name,
    test: (id) => pattern.test(relative(DIST, id).replaceAll(sep, '/')),
  }));
  const importedLater = new Set();
  const compiledModules = {
    name: 'compiled-modules',
    load: (id) => (id.startsWith(DIST) ? loadWithMap(id) : undefined),
    moduleParsed({ dynamicallyImportedIds }) {
      for (const id of dynamicallyImportedIds) importedLater.add(id);
    },
  };
  await build({
    cwd: PACKAGE,
    input: Object.fromEntries(modules.map((path) => [path.replace(/\.js$/, ''), join(DIST, path)])),
    platform: 'node',
    tsconfig: false,
    checks: { pluginTimings: false },
    external: [OTHER_PACKAGES, CONSOLE_PAGE],
    preserveEntrySignatures: 'strict',
    optimization: { inlineConst: false },
    plugins: [compiledModules],
    output: {
      dir: DIST,
      entryFileNames: (chunk) => getOutputPath(chunk, importedLater),
      chunkFileNames: 'bundled/chunks/[name].js',
      codeSplitting: { groups },
      // Errors and the registration of machines use the names of classes.
      keepNames: true,
      minify: false,
      minifyInternalExports: false,
      // One other character would make V8 keep the whole chunk with two bytes for each.
      charset: 'ascii',
      comments: { jsdoc: false },
      sourcemap: true,
      sourcemapExcludeSources: true,
    },
  });
}

/** With the compiler's maps, those of the chunks lead to the TypeScript files. */
function loadWithMap(path) {
  return { code: readFileSync(path, 'utf8'), map: readFileSync(`${path}.map`, 'utf8') };
}
