/** Marks requests of the program's own HTTP servers. Generated code loads this file, so it has no imports. */
const marked = new WeakSet<object>();

/** Lets a shutdown close the connection of this `IncomingMessage` while its body is unfinished. */
export function markBodyDispensable(request: object): void {
  marked.add(request);
}

export function hasDispensableBody(request: object): boolean {
  return marked.has(request);
}
