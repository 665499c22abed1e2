import { type Cluster, findCluster } from 'decoraft/client';

/** The part of the event `reset` that the hooks read. */
export interface Reset {
  readonly reason: 'userChanged' | 'loggedOut' | 'loggedIn' | 'clusterChanged';
}

type Listener = (detail: never) => void;

const listenersByEvent = {
  reset: new WeakMap<Cluster, Set<Listener>>(),
  statusChanged: new WeakMap<Cluster, Set<Listener>>(),
};

/** Adds only one listener to the cluster, which removes listeners in linear time. */
export function onClusterEvent(
  cluster: Cluster,
  event: keyof typeof listenersByEvent,
  listener: Listener,
): () => void {
  const byCluster = listenersByEvent[event];
  const listeners = byCluster.get(cluster) ?? new Set();
  if (!byCluster.has(cluster))
    cluster.on(event, (detail: unknown) => listeners.forEach((each) => each(detail as never)));
  byCluster.set(cluster, listeners.add(listener));
  return () => void listeners.delete(listener);
}

/** Calls `listener` when the user or the cluster of a generated client's method changes. */
export function onReset(method: (...args: never[]) => unknown, listener: (reset: Reset) => void): () => void {
  const cluster = findCluster(method);
  return cluster ? onClusterEvent(cluster, 'reset', listener) : () => undefined;
}
