import { type Cluster, findCluster } from 'decoraft/client';

const listenersByEvent = {
  reset: new WeakMap<Cluster, Set<() => void>>(),
  statusChanged: new WeakMap<Cluster, Set<() => void>>(),
};

/** Adds only one listener to the cluster, which removes listeners in linear time. */
export function onClusterEvent(
  cluster: Cluster,
  event: keyof typeof listenersByEvent,
  listener: () => void,
): () => void {
  const byCluster = listenersByEvent[event];
  const listeners = byCluster.get(cluster) ?? new Set();
  if (!byCluster.has(cluster)) cluster.on(event, () => listeners.forEach((each) => each()));
  byCluster.set(cluster, listeners.add(listener));
  return () => void listeners.delete(listener);
}

/** Calls `listener` when the user or the cluster of a generated client's method changes. */
export function onReset(method: (...args: never[]) => unknown, listener: () => void): () => void {
  const cluster = findCluster(method);
  return cluster ? onClusterEvent(cluster, 'reset', listener) : () => undefined;
}
