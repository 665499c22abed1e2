import { decoraft } from '@decoraft/cli/vite';
import { defineConfig } from 'vite';

export default defineConfig({
  plugins: [decoraft({ nodes: 'src/dev-nodes.ts', users: ['ada', 'grace'] })],
  build: { outDir: 'dist/page' },
});
