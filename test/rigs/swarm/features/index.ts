import type { Draws } from '../draws.js';
import type { Feature } from '../feature.js';
import { access } from './access.js';
import { backups } from './backups.js';
import { barriers } from './barriers.js';
import { briefSessions } from './brief-sessions.js';
import { builds } from './builds.js';
import { containment } from './containment.js';
import { damage } from './damage.js';
import { deadLetters } from './dead-letters.js';
import { divergence } from './divergence.js';
import { elections } from './elections.js';
import { wallets } from './entities.js';
import { erasures } from './erasures.js';
import { events } from './events.js';
import { freezes } from './freezes.js';
import { fullNodes } from './full-nodes.js';
import { handOvers } from './hand-overs.js';
import { history } from './history.js';
import { idempotencyKeys } from './idempotency-keys.js';
import { imports } from './imports.js';
import { indexes } from './indexes.js';
import { lateMessages } from './late-messages.js';
import { libraries } from './libraries.js';
import { lifecycles } from './lifecycles.js';
import { limits } from './limits.js';
import { linkedRollbacks } from './linked-rollbacks.js';
import { liveJoins } from './live-joins.js';
import { liveQueries } from './live-queries.js';
import { locks } from './locks.js';
import { logins } from './logins.js';
import { maps } from './maps.js';
import { members } from './members.js';
import { messages } from './messages.js';
import { namedSubscriptions } from './named-subscriptions.js';
import { oddValues } from './odd-values.js';
import { owners } from './owners.js';
import { partitions } from './partitions.js';
import { pauses } from './pauses.js';
import { drains, splits } from './placement.js';
import { queues } from './queues.js';
import { quotas } from './quotas.js';
import { rollbacks } from './rollbacks.js';
import { ranges } from './ranges.js';
import { repairs } from './repairs.js';
import { sagas } from './sagas.js';
import { semantics } from './semantics.js';
import { semaphores } from './semaphores.js';
import { sessions } from './sessions.js';
import { singleMachine } from './single-machine.js';
import { tables } from './tables.js';
import { teams } from './teams.js';
import { timers } from './timers.js';
import { transactions } from './transactions.js';
import { uniqueKeys } from './unique-keys.js';
import { upgrades } from './upgrades.js';
import { versions } from './versions.js';
import { workflows } from './workflows.js';
import { writingQueries } from './writing-queries.js';

export const FEATURES: readonly Feature[] = [
  pauses,
  singleMachine,
  queues,
  maps,
  locks,
  semaphores,
  elections,
  barriers,
  members,
  wallets,
  lifecycles,
  tables,
  repairs,
  imports,
  erasures,
  messages,
  timers,
  containment,
  divergence,
  damage,
  ranges,
  lateMessages,
  // Its audit accepts no dead letters of other features, so it follows the audits that retry theirs.
  deadLetters,
  events,
  namedSubscriptions,
  liveQueries,
  liveJoins,
  indexes,
  transactions,
  uniqueKeys,
  logins,
  teams,
  partitions,
  workflows,
  sagas,
  sessions,
  briefSessions,
  freezes,
  idempotencyKeys,
  oddValues,
  writingQueries,
  libraries,
  limits,
  quotas,
  access,
  owners,
  fullNodes,
  handOvers,
  history,
  drains,
  splits,
  upgrades,
  semantics,
  versions,
  rollbacks,
  linkedRollbacks,
  builds,
  backups,
];

/** Some seeds have nearly all features. Others have only the single machine: they are fast, and test Raft. */
export function drawFeatures(draws: Draws): readonly Feature[] {
  const share = draws.number('featureShare', [0, 0, 0.25, 0.5, 0.5, 0.85]);
  const names = new Set<string>();
  for (const { name, needs = [] } of FEATURES.toReversed())
    if (draws.sometimes(name, share) || names.has(name)) for (const each of [name, ...needs]) names.add(each);
  if (!names.has(wallets.name)) names.add(singleMachine.name);
  return FEATURES.filter(
    ({ name, excludes = [] }) => names.has(name) && !excludes.some((other) => names.has(other)),
  );
}
