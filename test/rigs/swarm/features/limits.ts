import type { Feature } from '../feature.js';

/** Tiny limits. They may refuse clients, but nothing that was accepted. */
export const limits: Feature = {
  name: 'limits',
  needs: ['entities'],
  create({ draws, has, note }) {
    /** Draws about half of the limits; the others keep their defaults. */
    const drawSome = (choices: Record<string, readonly number[]>) =>
      Object.fromEntries(
        Object.entries(choices)
          .map(([name, values]) => [name, draws.sometimes(`limits.${name}`, 0.5, values)] as const)
          .filter(([, value]) => value > 0),
      );
    const groupLimits = drawSome({
      timers: [2, 5, 20],
      messages: [2, 10],
      messageBytes: [2_000],
      cachedReplies: [4, 30],
      // The subscribers of the ledger expect every event.
      pendingEvents: has('single-machine') ? [0] : [30, 200],
    });
    return {
      description: { groupLimits },
      settings: drawSome({ maxPendingProposals: [8, 64], maxPendingReads: [8, 64] }),
      // A limit only has an effect when a node refuses something.
      observe({ detail }) {
        if (detail instanceof Uint8Array && Buffer.from(detail).includes('Overloaded')) note();
      },
    };
  },
};
