/**
 * # Pauses
 *
 * An operator can stop the background work of a machine, while its clients continue. This is the smallest feature with
 * all three parts, so it is the one to imitate: `pauses.ts` is its state, `pause.service.ts` its service for operators,
 * and `attach.ts` its work on each node.
 *
 * It only keeps the set of paused machines. The work stays where it is, and no entry visits it until the pause ends:
 *
 * - Timers stay with their owners: see `Messages.takesTimers`.
 * - Mailboxes move to a queue of their own: see `Mailboxes.paused`. That also stops the command steps of runs.
 * - Service steps stay in their index: see `features/workflows/services/service-caller.ts`.
 *
 * `held-copy.ts` keeps a restored copy from reaching the outside.
 *
 * Not paused: `sessionEnded()`. Sessions end in order, so one paused machine would keep the locks of all others.
 *
 * Builds on no other feature.
 */
export { pauses } from './attach.js';
export { PAUSE_SERVICE } from './client.js';
export { isInHeldCopy } from './held-copy.js';
export { PauseServiceClient } from './generated/pause-service.client.js';
export { type PauseOrder, type PauseProposal, Pauses, pauseSnapshot } from './pauses.js';
export { hasData } from './has-data.js';
