/** Builds the site to `dist/`, or serves it with `--serve`. */
import { rmSync, watch } from 'node:fs';
import { join } from 'node:path';
import { build, createServer } from 'vitepress';
import { bundleSimulator, copyPages, generateReference, PAGES, ROOT, SITE } from './pages.mjs';

process.chdir(SITE);
rmSync(PAGES, { recursive: true, force: true });
copyPages();
await Promise.all([bundleSimulator(), generateReference()]);

if (process.argv.includes('--serve')) {
  const server = await createServer(SITE);
  await server.listen();
  server.printUrls();
  watch(join(ROOT, 'docs'), { recursive: true }, () => {
    try {
      copyPages();
    } catch (error) {
      console.error(`a page links to a missing file: ${error.message}`);
    }
  });
} else {
  await build(SITE);
  console.log(`The site is in ${join(SITE, 'dist')}`);
}
