import { decoraft } from '@decoraft/cli/vite';
import react from '@vitejs/plugin-react';
import { defineConfig } from 'vite';

export default defineConfig({
  plugins: [decoraft({ nodes: 'src/dev-nodes.ts', users: ['ada', 'grace'] }), react()],
});
