/**
 * # Pauses
 *
 * An operator can stop the background work of a machine, while its clients continue. This is the smallest feature with
 * all three parts, so it is the one to imitate: `pauses.ts` is its state, `pause.service.ts` its service for operators,
 * and `attach.ts` its work on each node.
 *
 * The state is only the set of paused machines. Their pending work is kept, and skipped until the pause ends:
 *
 * - Timers stay with their owners: see `Messages.takesTimers`.
 * - Mailboxes move to a queue of their own: see `Mailboxes.paused`. That also stops the command steps of runs.
 * - Service steps stay in their index: see `features/workflows/services/service-caller.ts`.
 *
 * `held-copy.ts` keeps a restored copy of a cluster from acting on outside systems.
 *
 * Not paused: `sessionEnded()`. Sessions end in order, so pausing that hook for one machine would keep
 * all other machines from releasing the locks of ended sessions.
 *
 * Builds on no other feature.
 */
export { pauses } from './attach.js';
export { PAUSE_SERVICE } from './client.js';
export { isInHeldCopy } from './held-copy.js';
export { PauseServiceClient } from './generated/pause-service.client.js';
export { type PauseOrder, type PauseProposal, Pauses, pauseSnapshot } from './pauses.js';
export { hasData } from './has-data.js';
