import {
  type Configuration,
  type ConfigurationChange,
  createConfiguration,
  type Entry,
  type Message,
  type NodeId,
  Raft,
  type RaftOptions,
  type Ready,
  toIndex,
  toTerm,
} from '../../../../src/toolkit/raft/index.js';
import {
  describeConfiguration,
  describeEntry,
  describeMessage,
  describeSnapshot,
  nodeName,
  roleName,
} from './interaction-text.js';
import { type Disk, EMPTY_DISK, MemoryLog, type WholeBatch } from './memory-log.js';

export interface NodeOptions extends Partial<Omit<RaftOptions, 'id' | 'log' | 'hardState'>> {
  readonly voters: readonly NodeId[];
  readonly learners: readonly NodeId[];
  /** Index of the node's initial snapshot; 0 if it starts empty and is not a member. */
  readonly from: number;
  /** Whether writing and applying are separate steps, as with etcd's storage threads. */
  readonly isAsync: boolean;
}

/** The writes of several readies, up to `last`. */
interface Write extends Pick<Ready, 'entries' | 'hardState' | 'responses' | 'snapshot'> {
  readonly last: Ready;
}

const NO_DATA = new Uint8Array(0);

/**
 * Adapts one core to etcd's test harness. etcd's core creates messages immediately and keeps them until a
 * ready is taken; ours creates them when a ready is taken. So this takes a ready after every input, and later
 * handles and prints all of them as one.
 *
 * If a script depends on etcd's behaviour where our core differs on purpose, this compensates: early changes
 * are delayed, a candidate writes immediately, and servers with lease reads start long after their vote
 * suppression.
 */
export class InteractionNode {
  readonly id: NodeId;
  readonly raft: Raft;
  readonly log: MemoryLog;
  readonly maxInflight: number;
  readonly electionTicks: number;
  readonly isAsync: boolean;
  readonly appendWork: Write[] = [];
  readonly applyWork: (readonly Entry[])[] = [];
  /** The random value for the next election timeout. */
  draw = 0.99;
  #taken: Ready[] = [];
  /** Readies handed to the append thread and not advanced yet, oldest first. */
  readonly #outstanding: Ready[] = [];
  #early: ConfigurationChange[] = [];
  /** On a leader: the index of its first entry. */
  #termStartIndex = 0;
  #shownSoft: string;
  #shownHard: string;
  readonly #say: (line: string) => void;

  constructor(id: NodeId, options: NodeOptions, say: (line: string) => void) {
    const { from, isAsync, learners, voters, ...rest } = options;
    const configuration = createConfiguration({ voters, learners });
    this.id = id;
    this.#say = say;
    this.log = new MemoryLog(from === 0 ? EMPTY_DISK : diskAt(from, configuration));
    this.maxInflight = rest.maxInflightMessages ?? 256;
    this.electionTicks = rest.electionTicks ?? 3;
    this.isAsync = isAsync;
    this.raft = new Raft({
      electionTicks: this.electionTicks,
      heartbeatTicks: 1,
      preVote: false,
      checkQuorum: false,
      ...rest,
      configuration,
      id,
      log: this.log,
      hardState: this.log.disk.hardState,
      random: () => this.draw,
      logger: { log: (_level, message, fields) => this.#note(message, fields) },
    });
    if (rest.readOnlyOption === 'lease') this.#endSilence();
    this.#shownSoft = this.#soft();
    this.#shownHard = this.#hard();
    say(`INFO ${id} switched to configuration ${describeConfiguration(configuration)}`);
  }

  /** Applies an input and immediately takes the resulting ready. */
  input<Result>(act: (raft: Raft) => Result): Result {
    const result = act(this.raft);
    this.#collect();
    return result;
  }

  /** A server with lease reads grants no votes right after its start. */
  #endSilence(): void {
    for (let tick = 0; tick < this.electionTicks; tick++) this.raft.tick();
    this.raft.paused();
  }

  /**
   * Proposes a change. A new leader accepts none before its first entry is applied, so the change waits until
   * then. For an invalid change, etcd's core appends an empty entry instead.
   *
   * @returns The harness's output for a dropped proposal.
   */
  proposeChange(change: ConfigurationChange): string | undefined {
    if (this.#isNewLeader) {
      this.#early.push(change);
      return undefined;
    }
    const result = this.input((raft) => raft.proposeConfigurationChange(change));
    if (result.ok) return undefined;
    if (this.raft.status().role !== 'leader') return 'raft proposal dropped';
    this.input((raft) => raft.propose([NO_DATA]));
    return undefined;
  }

  get #isNewLeader(): boolean {
    const { applied, role } = this.raft.status();
    return role === 'leader' && applied < this.#termStartIndex;
  }

  get hasReady(): boolean {
    if (this.#taken.some((ready) => saysAnything(ready, this.raft.status().applied))) return true;
    return this.#soft() !== this.#shownSoft || this.#hard() !== this.#shownHard;
  }

  /** Handles everything that is ready and returns the messages to send. */
  processReady(): readonly Message[] {
    if (!this.hasReady) {
      this.#say('<empty Ready>');
      return [];
    }
    this.#showState();
    return this.isAsync ? this.#processAsync() : this.#processSync();
  }

  #processSync(): readonly Message[] {
    const commit = this.raft.status().commit;
    const readies = this.#taken;
    this.#taken = [];
    for (const ready of readies) this.#write(ready);
    for (const ready of readies) {
      this.raft.advance(ready);
      if (ready.snapshot) this.raft.applied(ready.snapshot.index);
    }
    this.#collect();
    // Entries that can only be applied after this write belong to this ready, as in etcd.
    const committed = [...readies, ...this.#taken]
      .flatMap((ready) => ready.committedEntries)
      .filter((entry) => entry.index <= commit && entry.index > this.raft.status().applied);
    this.#show(
      'Snapshot',
      readies.flatMap(({ snapshot }) => (snapshot ? [describeSnapshot(snapshot)] : [])),
    );
    this.#list(
      'Entries:',
      readies.flatMap((ready) => ready.entries.map(describeEntry)),
    );
    this.#list('CommittedEntries:', committed.map(describeEntry));
    const messages = [...readies.flatMap((ready) => ready.messages), ...readies.flatMap((r) => r.responses)];
    this.#list('Messages:', messages.map(describeMessage));
    this.apply(committed);
    return messages;
  }

  #write({ entries, hardState, snapshot }: Pick<Ready, 'entries' | 'hardState' | 'snapshot'>): void {
    const batch: WholeBatch = {
      entries,
      ...(hardState && { hardState }),
      ...(snapshot && { snapshot: { ...snapshot, data: NO_DATA } }),
    };
    this.log.append(batch);
    this.log.flush();
  }

  #processAsync(): readonly Message[] {
    const readies = this.#taken;
    this.#taken = [];
    this.#outstanding.push(...readies);
    const applies = readies.map((ready) => ready.committedEntries).filter(({ length }) => length > 0);
    const joined = joinWrites(readies.filter(hasWrite));
    const isCampaign = joined?.responses.some(({ kind }) => kind === 'vote-request') === true;
    const requests =
      joined && isCampaign && this.appendWork.length === 0 ? this.#writeAtOnce(joined) : undefined;
    if (joined && !requests) this.appendWork.push(joined);
    this.applyWork.push(...applies);
    const messages = [...readies.flatMap((ready) => ready.messages), ...(requests ?? [])];
    this.#list(
      'Entries:',
      readies.flatMap(({ entries }) => entries.map(describeEntry)),
    );
    this.#list('CommittedEntries:', applies.flat().map(describeEntry));
    this.#list('Messages:', messages.map(describeMessage));
    return messages;
  }

  #writeAtOnce(work: Write): readonly Message[] {
    this.#write(work);
    this.advanceThrough(work.last);
    return work.responses;
  }

  /** Finishes the oldest write. */
  processAppend(): Write | undefined {
    const work = this.appendWork.shift();
    if (!work) return undefined;
    this.#write(work);
    this.#list('Responses:', work.responses.map(describeMessage));
    return work;
  }

  /** Reports all readies up to `last` as durable. */
  advanceThrough(last: Ready): void {
    const durable = this.#outstanding.splice(0, this.#outstanding.indexOf(last) + 1);
    for (const ready of durable) this.raft.advance(ready);
    this.#collect();
  }

  processApply(): readonly Entry[] | undefined {
    return this.applyWork.shift();
  }

  /**
   * Applies entries one by one. Each state is a snapshot that a follower may receive, as in etcd's harness.
   */
  apply(entries: readonly Entry[]): void {
    for (const entry of entries) {
      this.raft.applied(entry.index);
      this.#saveSnapshot(entry);
    }
    this.#afterApplying();
  }

  #saveSnapshot({ index: at, term: inTerm }: Entry): void {
    const { configuration } = this.raft.status();
    this.log.saveSnapshot({ index: at, term: inTerm, configuration, data: NO_DATA });
  }

  #afterApplying(): void {
    this.#collect();
    if (this.#early.length === 0 || this.#isNewLeader) return;
    const early = this.#early;
    this.#early = [];
    for (const change of early) this.proposeChange(change);
  }

  #collect(): void {
    const { lastIndex, role } = this.raft.status();
    if (role !== 'leader') this.#termStartIndex = 0;
    else if (this.#termStartIndex === 0) this.#termStartIndex = lastIndex;
    while (this.raft.hasReady()) {
      const ready = this.raft.ready();
      this.#taken.push(ready);
    }
  }

  #note(message: string, fields: Readonly<Record<string, unknown>> | undefined): void {
    if (message !== 'configuration changed' || !fields) return;
    const configuration = fields as unknown as Configuration;
    this.#say(`INFO ${this.id} switched to configuration ${describeConfiguration(configuration)}`);
  }

  #soft(): string {
    const { leader, role } = this.raft.status();
    return `Lead:${nodeName(leader)} State:${roleName(role)}`;
  }

  #hard(): string {
    const { commit, term: current, vote } = this.raft.status();
    return `HardState Term:${current}${vote === '' ? '' : ` Vote:${vote}`} Commit:${commit}`;
  }

  #showState(): void {
    const soft = this.#soft();
    const hard = this.#hard();
    if (soft !== this.#shownSoft) this.#say(soft);
    if (hard !== this.#shownHard) this.#say(hard);
    this.#shownSoft = soft;
    this.#shownHard = hard;
  }

  #show(name: string, lines: readonly string[]): void {
    for (const line of lines) this.#say(`${name} ${line}`);
  }

  #list(name: string, lines: readonly string[]): void {
    if (lines.length === 0) return;
    this.#say(name);
    for (const line of lines) this.#say(line);
  }
}

function saysAnything(ready: Ready, applied: number): boolean {
  const { committedEntries, messages } = ready;
  return hasWrite(ready) || messages.length > 0 || committedEntries.some((entry) => entry.index > applied);
}

function hasWrite({ entries, hardState, responses, snapshot }: Ready): boolean {
  return hardState !== undefined || snapshot !== undefined || entries.length > 0 || responses.length > 0;
}

function joinWrites(readies: readonly Ready[]): Write | undefined {
  const last = readies.at(-1);
  if (!last) return undefined;
  const hardState = readies.findLast((ready) => ready.hardState)?.hardState;
  const snapshot = readies.findLast((ready) => ready.snapshot)?.snapshot;
  return {
    last,
    ...(hardState && { hardState }),
    ...(snapshot && { snapshot }),
    entries: readies.flatMap(({ entries }) => entries),
    responses: readies.flatMap(({ responses }) => responses),
  };
}

function diskAt(from: number, configuration: Configuration): Disk {
  const place = { index: toIndex(from), term: toTerm(1) };
  return { ...EMPTY_DISK, compacted: place, snapshot: { ...place, configuration, data: NO_DATA } };
}
