import { readdirSync, readFileSync } from 'node:fs';
import { posix } from 'node:path';
import { defineConfig } from 'vitepress';
import llms from 'vitepress-plugin-llms';
import { toPage } from '../page-paths.mjs';

const PAGES = new URL('../generated/', import.meta.url);
const BASE = process.env.SITE_BASE ?? '/';

/** Follows the index of the documentation, so that the next page of a guide is the next step. */
function createSidebar() {
  const index = readFileSync(new URL('../../docs/README.md', import.meta.url), 'utf8');
  const sections = index
    .split(/^## /m)
    .slice(1)
    .map((section) => {
      const paths = Array.from(section.matchAll(/\]\(([\w./-]+\.md)\)/g), ([, path]) =>
        posix.join('docs', path),
      );
      return { text: section.split('\n')[0], items: paths.map(toPage).map(createItem) };
    });
  const apiPaths = readdirSync(new URL('api/', PAGES), { recursive: true }).filter((path) =>
    path.endsWith('.md'),
  );
  return [
    ...sections,
    {
      text: 'API',
      items: apiPaths
        .toSorted((left, right) => left.localeCompare(right))
        .map((path) => createItem(`api/${path}`)),
    },
  ];
}

function createItem(path) {
  const [, title = path] = /^# (.*)/m.exec(readFileSync(new URL(path, PAGES), 'utf8')) ?? [];
  return { text: title.replaceAll(/[`\\]/g, ''), link: `/${path.slice(0, -'.md'.length)}` };
}

/** Passes each `mermaid` block to the component that draws it in the browser. */
function drawDiagrams(markdown) {
  const render = markdown.renderer.rules.fence;
  markdown.renderer.rules.fence = (tokens, at, ...rest) => {
    const { content, info } = tokens[at];
    if (info.trim() !== 'mermaid') return render(tokens, at, ...rest);
    return `<MermaidDiagram source="${markdown.utils.escapeHtml(content)}" />`;
  };
}

export default defineConfig({
  title: 'Decoraft',
  description:
    'TypeScript classes, replicated with Raft: a toolkit of state machines, services and a membership, and a backend built on it.',
  base: BASE,
  srcDir: 'generated',
  outDir: 'dist',
  head: [['link', { rel: 'icon', href: 'data:,' }]],
  ignoreDeadLinks: 'localhostLinks',
  markdown: {
    theme: { light: 'github-light-high-contrast', dark: 'github-dark-high-contrast' },
    // The anchors of GitHub, so that the same links work in both places.
    anchor: {
      slugify: (heading) =>
        heading
          .toLowerCase()
          .replaceAll(/[^\p{L}\p{N}\s_-]/gu, '')
          .trim()
          .replaceAll(/\s/g, '-'),
    },
    attrs: { disable: true },
    config: (markdown) => void markdown.use(drawDiagrams),
  },
  transformPageData({ frontmatter, relativePath }) {
    if (relativePath.startsWith('api/')) frontmatter.outline = [2, 3];
  },
  themeConfig: {
    nav: [
      { text: 'Manual', link: '/manual' },
      { text: 'Limits', link: '/start/limits' },
      { text: 'Performance', link: '/performance' },
      { text: 'API', link: '/api/' },
    ],
    sidebar: createSidebar(),
    search: {
      provider: 'local',
      options: {
        // Keeps thousands of headings such as "Returns" out of the results, and ranks guides above the API.
        _render: (text, env, markdown) => markdown.render(text.replaceAll(/^#{4,} /gm, ''), env),
        miniSearch: { searchOptions: { boostDocument: (id) => (id.includes('/api/') ? 0.3 : 1) } },
      },
    },
  },
  vite: { plugins: [llms({ injectLLMHint: false })], build: { chunkSizeWarningLimit: 2_000 } },
});
