/** Node addresses by id. All nodes and clients use the same list. */
export const peers = {
  a: '127.0.0.1:2101',
  b: '127.0.0.1:2102',
  c: '127.0.0.1:2103',
};
