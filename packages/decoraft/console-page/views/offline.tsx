import type { NodeRecord } from '../../src/features/console/records.js';
import { isLoopback, parseAddress } from '../../src/toolkit/rpc/index.js';

/** A node serves its console without TLS only to its own computer. */
function toConsoleUrl(address: string): string {
  const protocol = isLoopback(parseAddress(address).host) ? 'http' : 'https';
  return `${protocol}://${address}/console${location.hash}`;
}

/** The page only connects to its own node. If that fails, the operator must open the console of another. */
export function OfflineNotice({ node }: { node: NodeRecord | undefined }) {
  const members = node?.groups.flatMap((group) => group.members) ?? [];
  const others = new Map(members.filter(({ id }) => id !== node?.id).map(({ address, id }) => [id, address]));
  return (
    <p class="toast" role="alert">
      {node ? `Node ${node.id}, which serves this console,` : 'The node of this console'} does not respond, so
      these values may be old. Reconnecting…
      {others.size > 0 && (
        <span>
          Other nodes may still run. Open the console of{' '}
          {Array.from(others, ([id, address], at) => (
            <>
              {at > 0 && ' or '}
              <a href={toConsoleUrl(address)}>
                {id} ({address})
              </a>
            </>
          ))}
          , or point your proxy or tunnel there.
        </span>
      )}
    </p>
  );
}
