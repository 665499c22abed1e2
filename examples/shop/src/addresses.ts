export const PEERS = { a: '127.0.0.1:2140', b: '127.0.0.1:2141', c: '127.0.0.1:2142' };
export const PAYMENT_PORT = 2143;
