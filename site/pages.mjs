/**
 * Fills `generated/`, the input of VitePress: the Markdown of the repository, the API reference and the
 * simulator.
 */
import { build } from 'esbuild';
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join, posix } from 'node:path';
import { Application } from 'typedoc';
import { toPage } from './page-paths.mjs';

export const SITE = import.meta.dirname;
export const ROOT = dirname(SITE);
export const PAGES = join(SITE, 'generated');

const read = (path) => readFileSync(join(ROOT, path), 'utf8');

function write(path, text) {
  mkdirSync(dirname(join(PAGES, path)), { recursive: true });
  writeFileSync(join(PAGES, path), text);
}

/**
 * Copies `docs/` and all files that it links to, so that the same links work in the repository and in the
 * site.
 */
export function copyPages() {
  const documents = readdirSync(join(ROOT, 'docs'), { recursive: true }).filter((path) =>
    path.endsWith('.md'),
  );
  const paths = new Set(documents.map((path) => `docs/${path.replaceAll('\\', '/')}`));
  // The set grows during the loop.
  for (const path of paths) {
    const rewriteLink = (_, label, href, anchor = '') => {
      const target = posix.join(posix.dirname(path), href);
      if (statSync(join(ROOT, target)).isDirectory()) return label;
      if (target.endsWith('.md')) {
        paths.add(target);
        return `[${label}](/${toPage(target)}${anchor})`;
      }
      if (/\.(png|svg)$/.test(target)) {
        write(`public/${target}`, readFileSync(join(ROOT, target)));
        return `[${label}](/${target})`;
      }
      write(`public/source/${target}.txt`, `\uFEFF${read(target)}`);
      return `[${label}](/source/${target}.txt)`;
    };
    const text = read(path).replaceAll(/(?<![\w\]])\[([^\]]+)\]\(([\w./-]+)(#[^)]*)?\)/g, rewriteLink);
    write(toPage(path), text);
  }
  write('index.md', read('site/front-page.md'));
}

/** Writes one page for each entry point of the packages that users import. */
export async function generateReference() {
  const names = new Map();
  for (const folder of [
    'packages/decoraft',
    'packages/collections',
    'packages/react',
    'packages/better-auth',
  ]) {
    const { exports, name } = JSON.parse(read(`${folder}/package.json`));
    for (const [subpath, target] of Object.entries(exports)) {
      const file = target.default ?? target;
      if (!file.endsWith('.js') || /^\.\/(?:internal|generated)\//.test(subpath)) continue;
      names.set(posix.join(folder, file).replace(/\.js$/, ''), posix.join(name, subpath));
    }
  }
  const app = await Application.bootstrapWithPlugins({
    name: 'API reference',
    entryPoints: [...names.keys()].map((path) => `../${path}.d.ts`),
    tsconfig: 'tsconfig.api.json',
    displayBasePath: ROOT,
    plugin: ['typedoc-plugin-markdown'],
    out: join(PAGES, 'api'),
    router: 'module',
    entryFileName: 'index',
    flattenOutputFiles: true,
    readme: 'none',
    logLevel: 'Error',
    skipErrorChecking: true,
    disableSources: true,
    excludeExternals: true,
    excludeInternal: true,
    hidePageHeader: true,
    hideBreadcrumbs: true,
    sanitizeComments: true,
    useHTMLAnchors: true,
    anchorPrefix: 'api-',
    parametersFormat: 'table',
    interfacePropertiesFormat: 'table',
    classPropertiesFormat: 'table',
    typeDeclarationFormat: 'table',
    tableColumnSettings: { hideInherited: true, hideModifiers: true, hideOverrides: true },
  });
  const project = await app.convert();
  if (!project) throw new Error('TypeDoc could not read the declarations; run npm run build');
  for (const module of project.children)
    module.name = names.get(module.name) ?? names.get(`${module.name}/index`);
  await app.generateOutputs(project);
}

export async function bundleSimulator() {
  const standIns = { path: join(SITE, 'simulator/node-modules.cjs') };
  const filter = /^(node:|(ws|jose|@peculiar\/x509|fs-native-extensions)$)/;
  await build({
    entryPoints: [join(SITE, 'simulator/worker.ts')],
    outfile: join(PAGES, 'public/simulator.js'),
    inject: [join(SITE, 'simulator/node-globals.js')],
    plugins: [{ name: 'stand-ins', setup: (bundler) => bundler.onResolve({ filter }, () => standIns) }],
    bundle: true,
    minify: true,
    keepNames: true,
    format: 'esm',
    target: 'es2022',
  });
}
