import { type Call, checkArguments, type ChildGroup, getSlot, hasSlot } from '../../../protocol/index.js';
import type { Timer } from '../../replica/timers.js';
import type { MessageItem } from './items.js';
import type { SplitGroup } from './split-group.js';
import type { SplittableReplica } from './splittable-replica.js';

/** A group takes no further messages while its timers are this late. */
const MAX_BACKLOG_MS = 250;

/**
 * Passes messages between groups, only along the edges of the tree. The path between two entities is then
 * unique, and a split only extends it at one end: so a later message never overtakes an earlier one.
 */
export class MessageRouter {
  readonly #replica: SplittableReplica;
  readonly #split: SplitGroup;

  constructor(replica: SplittableReplica, split: SplitGroup) {
    this.#replica = replica;
    this.#split = split;
  }

  /** Passes a due message on if its receiver is in another group. Returns false if it must run here. */
  forward(timer: Timer): boolean {
    if (!this.#split.hasNeighbours) return false;
    const slot = this.#getSlot(timer);
    const next = this.#split.findNextHop(slot);
    if (next !== undefined) this.#split.send(next, this.#toItem(timer, slot), 'messages');
    return next !== undefined;
  }

  /**
   * Queues the pending messages for a new child, and those for other groups. Later messages from the entities
   * of the child would overtake them otherwise.
   */
  sendPending(child: ChildGroup): void {
    const { timers } = this.#replica;
    for (const { machine, waiting } of timers.all()) {
      for (const timer of waiting) {
        const slot = this.#getSlot(timer);
        if (slot !== null && hasSlot(child, slot)) this.#split.send(child.group, this.#toItem(timer, slot));
        else if (!this.forward(timer)) continue;
        timers.cancel(machine, timer.id);
      }
    }
  }

  /** @returns The condition that the message waits for, if it was not taken. */
  receive(item: MessageItem, timeMs: number): string | undefined {
    const { machines, timers } = this.#replica;
    const { args, machine, operation, principal, slot, version } = item;
    const next = this.#split.findNextHop(slot);
    if (next !== undefined) {
      if (!this.#split.hasRoom(next, 'messages')) return `room in the queue to ${next}`;
      this.#split.send(next, item, 'messages');
      return undefined;
    }
    // Groups upgrade one by one. Within a version, tables only grow.
    const mayBeOlder = (machines.activations.of(machine)?.activated.version ?? 0) <= version;
    if (mayBeOlder && !this.#split.isImporting && this.#check(item) !== args)
      return `the sender's build of the machine ${machines.findName(machine) ?? `with ID ${machine}`}`;
    if (!this.#split.isImporting && timers.nextDueMs < timeMs - MAX_BACKLOG_MS)
      return 'overdue timers to run';
    const timer = { machine, operation, args: new Uint8Array(args), dueMs: timeMs };
    timers.insert(principal ? { ...timer, principal } : timer);
    return undefined;
  }

  #getSlot({ args, machine }: Timer): number | null {
    const { codec } = this.#replica;
    return this.#replica.entities.stores.has(machine) ? getSlot((codec.decode(args) as [string])[0]) : null;
  }

  #toItem(timer: Timer, slot: number | null): MessageItem {
    const { machine, operation, principal = null } = timer;
    const checked = this.#check(timer);
    // A message that an upgrade has made invalid must fail at its receiver, and not block the queue.
    const version = checked ? this.#replica.machines.findTable(machine)!.activated.version : -1;
    return { kind: 'message', machine, operation, args: checked ?? timer.args, slot, version, principal };
  }

  /** Returns `args` itself if this group declares all of them, their declared part, or `undefined` if invalid. */
  #check({ args, machine, operation: id }: Call): Uint8Array | undefined {
    const { codec, machines } = this.#replica;
    const table = machines.findTable(machine);
    const operation = table?.operations.get(id);
    if (!table || !operation) return undefined;
    try {
      const given = codec.decode(args);
      const declared = checkArguments(operation, table.types, given, table.name);
      return declared === given ? args : new Uint8Array(codec.encode(declared));
    } catch {
      return undefined;
    }
  }
}
