/** The addresses of the nodes in development, by ID. To try a cluster, list three nodes with new IDs. */
export const peers = { dev: '127.0.0.1:2101' };
