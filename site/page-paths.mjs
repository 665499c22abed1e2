/** Converts the path of a Markdown file in the repository to its path in the site. */
export function toPage(path) {
  if (path === 'docs/README.md') return 'manual.md';
  if (path === 'CHANGELOG.md') return 'reference/changelog.md';
  return path.replace(/^docs\//, '').replace(/\/README\.md$/, '.md');
}
