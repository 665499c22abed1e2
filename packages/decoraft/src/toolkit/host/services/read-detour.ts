import { decodeQuery, GROUP_METHOD } from '../../protocol/index.js';
import type { CallContext, Method } from '../../rpc/index.js';
import type { GroupHost } from '../node/group-host.js';
import { GroupRelay } from './group-relay.js';

const { children, live, query, watch } = GROUP_METHOD;
const READS: ReadonlySet<string> = new Set([children, live, query, watch]);

/**
 * Returns a group's methods, of which the reads go to the leader while this node lags. A refusal would not
 * help the callers that reach only this node, such as those of the HTTP API.
 */
export function addReadDetour(
  host: GroupHost,
  service: number,
  methods: readonly Method[],
): readonly Method[] {
  const isCurrent = (): boolean => host.servingNode?.health.isLagging !== true;
  const findHosts = () => [host.servingNode?.leaderAddress].filter((address) => address !== undefined);
  const relay = new GroupRelay({ group: host.group, service, ports: host.ports, findHosts, streams: [] });
  return methods.map((own) => {
    if (!READS.has(own.name)) return own;
    const detour = relay.addTo(own, isCurrent);
    if (own.name !== query || own.kind !== 'unary' || detour.kind !== 'unary') return detour;
    const handle = (payload: Uint8Array, call: CallContext) => {
      const hasState = host.servingNode?.verification.hasDiverged !== true;
      const staysHere = isCurrent() || (hasState && decodeQuery(payload).consistency === 'local');
      return (staysHere ? own : detour).handle(payload, call);
    };
    return { ...own, handle };
  });
}
