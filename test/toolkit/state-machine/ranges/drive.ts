import type { LoggedPrincipal } from 'decoraft/internal/base';
import { Split } from 'decoraft/internal/features/split';
import { machineId, type MessageSelection, operationId, OPERATOR_MACHINE } from 'decoraft/internal/protocol';
import { decodeValue, encodeValue } from 'decoraft/internal/rpc';
import type { Replica } from 'decoraft/internal/state-machine';
import { entities } from 'decoraft/server';
import { FullReplica, toEntry } from '../../../support/replicas.js';
import { createCall, GroupLog } from '../../../features/split/group-log.js';
import type { Folder } from './generated/operations.js';
import { FirstFolder } from './releases.js';

const FOLDERS = machineId('folders');

export function createReplica(type: typeof Folder = FirstFolder): Replica {
  const replica = new FullReplica({ encode: encodeValue, decode: decodeValue });
  replica.register('folders', entities(type));
  return replica;
}

/** A group of folders, whose background work only advances when the test says so. */
export class Drive {
  readonly parts: GroupLog[];
  /** The most letters that a part has had after a round. */
  maxPending = 0;
  /** The users whose quotas an operator has changed, as the leader logs them with their turns. */
  readonly currentUsers = new Map<string, LoggedPrincipal>();
  readonly #type: typeof Folder;

  constructor(type: typeof Folder = FirstFolder) {
    this.#type = type;
    this.parts = [new GroupLog('main', undefined, createReplica(type))];
  }

  get root(): GroupLog {
    return this.parts[0]!;
  }

  get keys(): readonly string[] {
    return this.parts.flatMap(({ replica }) =>
      replica.entities.stores
        .get(FOLDERS)!
        .listStored('', Infinity)
        .filter((key) => replica.get(Split).holds(FOLDERS, key)),
    );
  }

  call(key: string, method: keyof Folder, args: readonly unknown[] = [], user?: LoggedPrincipal): void {
    const session = this.root.open(user);
    this.#deliver('state');
    const part = this.#findHolder(key);
    const calls = [createCall(method, [key, ...args], FOLDERS)];
    part.append({ kind: 'command', origin: part.getOrigin(session), calls }, user);
  }

  /** Sends a range as `decoraft machine each` does, and returns its chain. */
  stampAsOperator(): number {
    const { root } = this;
    const args = ['folders', operationId('stamp'), ['x'], { index: 'byParent' }];
    const calls = [createCall('each', args, OPERATOR_MACHINE)];
    root.append({ kind: 'command', origin: root.getOrigin(root.open()), calls });
    return root.replica.messages.state.lastChain;
  }

  /** Adds children with rising keys and ranks, and returns their keys. */
  fill(parent: string, count: number, user?: LoggedPrincipal): string[] {
    const keys = Array.from({ length: count }, (_, at) => `${parent}/${100 + at}`);
    for (const [rank, key] of keys.entries()) this.call(key, 'place', [parent, [rank]], user);
    return keys;
  }

  read(key: string): string {
    const outcome = this.#findHolder(key).replica.query(createCall('read', [key], FOLDERS));
    if (outcome.kind === 'error') throw new Error(outcome.message);
    return (decodeValue(outcome.value) as string[] | undefined)?.join('') ?? '';
  }

  /** Returns the number of folders by their stamps. */
  countStamps(keys: readonly string[]): Record<string, number> {
    const counts: Record<string, number> = {};
    for (const stamps of keys.map((key) => this.read(key))) counts[stamps] = (counts[stamps] ?? 0) + 1;
    return counts;
  }

  list(state: MessageSelection['state']) {
    return this.parts.flatMap(({ replica }) => replica.messages.list({ state }).records);
  }

  resolve(action: 'retry' | 'discard', selection: MessageSelection): void {
    for (const part of this.parts) part.append({ kind: 'resolve-messages', action, selection });
  }

  erase(keys: readonly string[]): void {
    const targets = { entities: keys.map((key) => ({ machine: FOLDERS, key })), shared: [], principals: [] };
    for (const part of this.parts)
      part.append(
        toEntry({
          kind: 'erasure.erase',
          ...targets,
          fingerprints: [],
          timeMs: 0,
          keepsParents: false,
          replyGraceMs: 0,
        }),
      );
  }

  /** Returns the messages of all parts as their snapshots store them. */
  readSavedMessages(): string {
    const chunks = this.parts.flatMap(({ replica }) => [...(replica.messages.state.save()?.chunks ?? [])]);
    return Buffer.concat(chunks).toString();
  }

  /** Appends one entry to each part, as its leader would, and delivers the messages between the parts. */
  round(): void {
    for (const part of this.parts) {
      const { messages, quotas } = part.replica;
      const [urgent] = quotas.urgent;
      const user = urgent && (this.currentUsers.get(urgent.principal.id) ?? urgent.principal);
      part.clockMs += 20;
      if (user) part.append({ kind: 'user-turns', users: [user.id] }, user);
      else part.append({ kind: 'advance-time' });
      this.maxPending = Math.max(this.maxPending, messages.status.pending);
    }
    this.#deliver('messages');
    this.#deliver('state');
  }

  settle(): void {
    const isBusy = ({ clockMs, replica }: GroupLog): boolean =>
      replica.nextDueMs <= clockMs + 100 ||
      replica.quotas.urgent.size + replica.get(Split).getOutgoing().count > 0;
    for (let left = 5_000; this.parts.some(isBusy); left--) {
      if (left === 0) throw new Error('the work does not end');
      this.round();
    }
  }

  /** Moves the upper half of the newest part to another. */
  split(): void {
    const parent = this.parts.at(-1)!;
    const child = new GroupLog(`main--${this.parts.length + 1}`, parent, createReplica(this.#type));
    const { from, to } = parent.replica.get(Split).state;
    parent.append(toEntry({ kind: 'split.start', group: child.name, from: (from + to) / 2 }));
    parent.finishSplit(child);
    this.parts.push(child);
  }

  /** Restarts a group without parts from its snapshot, and activates this class. */
  restart(type: typeof Folder): void {
    const replica = createReplica(type);
    replica.restore(this.root.replica.snapshot());
    this.parts[0] = Object.assign(new GroupLog('main', undefined, replica), { clockMs: this.root.clockMs });
  }

  #findHolder(key: string): GroupLog {
    return this.parts.find(({ replica }) => replica.get(Split).holds(FOLDERS, key))!;
  }

  #deliver(lane: 'messages' | 'state'): void {
    for (const from of this.parts)
      for (const to of this.parts)
        if (from.replica.get(Split).findLink(to.name, lane)?.outgoing.length) from.deliver(to, lane);
  }
}
