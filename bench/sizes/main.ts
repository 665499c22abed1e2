/** Prints the sizes of the code that browsers load: `npm run bench -- sizes`. */
import { fileURLToPath } from 'node:url';
import { gzipSync } from 'node:zlib';
import { loadPage } from 'decoraft/internal/features/console';
import { bundle } from '../../test/web/bundle.js';

const HOOKS = "import * as hooks from '@decoraft/react'; globalThis.hooks = hooks;";

export interface SizeRow {
  readonly what: string;
  readonly minifiedBytes: number;
  readonly gzipBytes: number;
}

export async function benchSizes(): Promise<readonly SizeRow[]> {
  const page = await bundle('test/web/browser/page.ts');
  const hooks = await bundle('test/hooks.ts', HOOKS, { external: ['react', 'decoraft/client'] });
  return [
    measure('a page with a generated client', page.code),
    measure('the React hooks alone', hooks.code),
    measure('the console', (await loadPage()).html),
  ];
}

function measure(what: string, text: string): SizeRow {
  return { what, minifiedBytes: Buffer.byteLength(text), gzipBytes: gzipSync(text).length };
}

if (process.argv[1] === fileURLToPath(import.meta.url)) console.table(await benchSizes());
