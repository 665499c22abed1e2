import { readdirSync, readFileSync } from 'node:fs';
import { defineConfig } from 'vitepress';
import llms from 'vitepress-plugin-llms';

const PAGES = new URL('../generated/', import.meta.url);
const BASE = process.env.SITE_BASE ?? '/';

/** Follows the index of the documentation, so that the next page of a guide is the next step. */
function createSidebar() {
  const index = readFileSync(new URL('../../docs/README.md', import.meta.url), 'utf8');
  const listed = new Set();
  const sections = index
    .split(/^## /m)
    .slice(1)
    .map((section) => {
      // A page that a path only mentions after its numbered steps belongs to a later section.
      const links = section.match(/^(?:\d+\.|-) .*/gm).join('\n');
      const paths = Array.from(links.matchAll(/\]\((\w[\w/-]*\.md)\)/g), ([, path]) => path);
      const newPaths = paths.filter((path) => !listed.has(path));
      for (const path of newPaths) listed.add(path);
      return { text: section.split('\n')[0], items: newPaths.map(createItem) };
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
    { text: 'More', items: ['guide/index.md', 'reference/changelog.md'].map(createItem) },
  ];
}

function createItem(path) {
  const [, title = path] = /^# (.*)/m.exec(readFileSync(new URL(path, PAGES), 'utf8')) ?? [];
  return { text: title.replaceAll(/[`\\]/g, ''), link: `/${path.slice(0, -'.md'.length)}` };
}

/** On the pages "Coming from…", shows two consecutive code blocks side by side. */
function pairCodeBlocks(markdown) {
  const render = markdown.renderer.rules.fence;
  markdown.renderer.rules.fence = (tokens, at, options, env, self) => {
    const html = render(tokens, at, options, env, self);
    if (!env.relativePath?.startsWith('coming-from/')) return html;
    const visible = tokens.filter(({ content }) => !content.startsWith('<!--'));
    const isCode = (offset) => visible[visible.indexOf(tokens[at]) + offset]?.type === 'fence';
    if (isCode(-1) === isCode(1)) return html;
    return isCode(1) ? `<div class="side-by-side">${html}` : `${html}</div>`;
  };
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
    config: (markdown) => void markdown.use(drawDiagrams).use(pairCodeBlocks),
  },
  transformPageData({ frontmatter, relativePath }) {
    if (relativePath.startsWith('coming-from/')) frontmatter.aside = false;
    if (relativePath.startsWith('api/')) frontmatter.outline = [2, 3];
  },
  themeConfig: {
    nav: [
      { text: 'The toolkit', link: '/guide/three-nodes' },
      { text: 'A backend', link: '/guide/getting-started' },
      { text: 'Comparisons', link: '/about/comparisons' },
      { text: 'Limits', link: '/about/limits' },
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
