/** The addresses of the nodes in development, by ID. */
export const peers = {
  a: '127.0.0.1:2101',
  b: '127.0.0.1:2102',
  c: '127.0.0.1:2103',
};
