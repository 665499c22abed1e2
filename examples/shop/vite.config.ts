import { decoraft } from '@decoraft/cli/vite';
import { defineConfig, type Plugin } from 'vite';
import { PAYMENT_PORT } from './src/addresses.js';
import { createPaymentServer } from './src/payment-server.js';

const payments: Plugin = {
  name: 'payments',
  configureServer({ httpServer }) {
    const server = createPaymentServer();
    httpServer?.once('listening', () => server.listen(PAYMENT_PORT, '127.0.0.1'));
    httpServer?.once('close', () => server.close());
  },
};

const users = ['ada', 'grace', { id: 'sam', roles: ['staff'] }];

export default defineConfig({
  plugins: [decoraft({ program: 'src/dev.ts', users }), payments],
  build: { outDir: 'dist/site' },
});
