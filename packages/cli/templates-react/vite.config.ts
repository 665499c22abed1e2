import { decoraft } from '@decoraft/cli/vite';
import react from '@vitejs/plugin-react';
import { defineConfig } from 'vite';

// In development, Vite serves the page, and passes all else to the program that production runs too.
const target = `http://127.0.0.1:${process.env['PORT'] ?? 3000}`;

export default defineConfig({
  plugins: [decoraft({ program: 'src/node.ts' }), react()],
  server: { proxy: { '/api': target, '/db': { target, ws: true } } },
  build: { outDir: 'dist/public' },
});
