/** The addresses of the nodes by ID. To use others, set `PEERS` to such an object in JSON. */
export const peers: Record<string, string> = process.env['PEERS']
  ? JSON.parse(process.env['PEERS'])
  : { a: '127.0.0.1:2101', b: '127.0.0.1:2102', c: '127.0.0.1:2103' };

/** Nodes read this variable by themselves. Workers never get it. */
export const secret = process.env['DECORAFT_SECRET'];

/** The group of the membership that all workers join. */
export const WORKER_GROUP = 'workers';
