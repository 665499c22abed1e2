export const PEERS = { dev: '127.0.0.1:2140' };
export const PAYMENT_PORT = 2143;
