import type { Random } from 'decoraft/internal/base';

/** Plan of one round: which nodes are killed, and when. */
export interface CrashPlan {
  readonly victims: readonly string[];
  readonly moment:
    | { readonly kind: 'starting'; readonly afterMs: number }
    | { readonly kind: 'writing'; readonly afterCommands: number; readonly afterMs: number };
  /** Commands to acknowledge after the kill, if there is a majority. The killed nodes lag by as many. */
  readonly commandsBehind: number;
}

/** A node needs about half a second to start, and reads its disk during that time. */
const STARTING_MS = 600;
/** Kills must not coincide with acknowledgements. */
const WRITING_MS = 10;
const COMMANDS = 320;
/** A node that lags so far needs a snapshot. */
const COMMANDS_FOR_SNAPSHOT = 800;

/** Selects one, two or all nodes in turn, usually during writes. Deterministic for the same `random`. */
export function planCrash(random: Random, round: number, ids: readonly string[]): CrashPlan {
  const below = (limit: number): number => Math.floor(random() * limit);
  const count = 1 + (round % ids.length);
  const victims = ids
    .map((id) => ({ id, place: random() }))
    .toSorted((left, right) => left.place - right.place)
    .slice(0, count)
    .map(({ id }) => id);
  const moment =
    round % 5 === 3
      ? ({ kind: 'starting', afterMs: below(STARTING_MS) } as const)
      : ({
          kind: 'writing',
          afterCommands: 1 + below(COMMANDS),
          afterMs: below(WRITING_MS),
        } as const);
  return { victims, moment, commandsBehind: round === 0 ? COMMANDS_FOR_SNAPSHOT : below(COMMANDS) };
}
