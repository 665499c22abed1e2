import { startNode } from 'decoraft/server';
import { Payments } from './generated/operations.js';
import { machines } from './generated/server.js';

const paymentUrl = process.env['PAYMENT_URL'];
if (!paymentUrl) throw new Error('set PAYMENT_URL to the address of the payment provider');

await startNode({
  origins: process.env['PAGE_ORIGIN']?.split(',') ?? [],
  machines,
  services: { payments: new Payments(paymentUrl) },
});
