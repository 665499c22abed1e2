import { decoraft } from '@decoraft/cli/vite';
import { defineConfig } from 'vite';

export default defineConfig({
  plugins: [decoraft({ nodes: 'src/dev-nodes.ts' })],
  build: { outDir: 'dist/page' },
});
