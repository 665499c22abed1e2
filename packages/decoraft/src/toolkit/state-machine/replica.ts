import { compareText, createRefusal, DecoraftError } from '../base/index.js';
import {
  getSession,
  isBriefSession,
  isChildGroup,
  type Proposal,
  type SessionId,
  type SplitInfo,
} from '../protocol/index.js';
import type { ValueCodec } from './api/machine.js';
import { EntityAccess } from './features/access/entity-access.js';
import { StateChecks } from './features/checks/divergence.js';
import { KeyedCommands } from './features/keys/keyed-commands.js';
import { Imports } from './features/operator/imports.js';
import { OperatorCalls } from './features/operator/operator-calls.js';
import { MachineRemovals } from './features/removal/feature.js';
import { MachineMeters } from './features/space/machine-meters.js';
import type { CommandListeners } from './replica/run-command.js';
import type { InterventionListener } from './entry/delivery.js';
import type { ReplicaFeature } from './seams/seams.js';
import { ReplicaCore } from './replica/replica-core.js';
import type { CoreOptions } from './replica/replica-state.js';

/** The replicated part of a feature. */
export interface FeatureClass<Part extends ReplicaFeature = ReplicaFeature> {
  /** Begins the kinds of its entries, and the name of its section. */
  readonly feature: string;
  new (replica: Replica): Part;
}

export interface ReplicaOptions extends CoreOptions {
  /** In any order. All replicas of a group must have those that the group uses. */
  readonly features?: readonly FeatureClass[] | undefined;
}

/**
 * The core with the parts that every group has, and with its features. The order of their hooks is part of the log's
 * semantics: first the parts below, and then the features in the order of their names.
 */
export class Replica extends ReplicaCore<ReplicaOptions> {
  // Only an entry or a snapshot may change these two.
  declare readonly time: number;
  declare readonly appliedIndex: number;
  readonly access = this.use(new EntityAccess(this));
  readonly keys = this.use(new KeyedCommands(this));
  readonly meters = this.use(new MachineMeters(this));
  readonly operator = this.use(new OperatorCalls(this));
  readonly imports = this.use(new Imports(this));
  readonly removals: MachineRemovals = this.use(new MachineRemovals(this));
  readonly checks = this.use(new StateChecks(this));
  readonly #attached = new Map<FeatureClass, ReplicaFeature>();

  constructor(codec: ValueCodec, options: ReplicaOptions = {}) {
    super(codec, { ...options });
    const types = [...new Set(options.features)].toSorted((left, right) =>
      compareText(left.feature, right.feature),
    );
    for (const type of types) this.use(this.get(type));
  }

  /** Sets listeners on this node. Each kind has one. */
  listen(listeners: CommandListeners & InterventionListener): void {
    Object.assign(this.options, listeners);
  }

  /** Returns `undefined` if this replica lacks the feature. */
  find<Part extends ReplicaFeature>(type: FeatureClass<Part>): Part | undefined {
    // The constructor of one feature may need another.
    if (!this.#attached.has(type) && this.options.features?.includes(type))
      this.#attached.set(type, new type(this));
    return this.#attached.get(type) as Part | undefined;
  }

  /** @throws DecoraftError `Unimplemented` if this replica lacks the feature. */
  get<Part extends ReplicaFeature>(type: FeatureClass<Part>): Part {
    const part = this.find(type);
    if (part) return part;
    throw new DecoraftError(
      'Unimplemented',
      `this group lacks the feature ${type.feature}; add it on all nodes`,
    );
  }

  // The group's place in a split, for the host.

  /** False in a part of a split group: the root decides for all its descendants when a lease ends. */
  get decidesLeases(): boolean {
    return !this.features.ownership.isChild;
  }

  get childGroups(): readonly string[] {
    return this.features.ownership.children.map(({ group }) => group);
  }

  /** Returns what a client needs to find the parts, and to wait for their messages. */
  describeSplit(): Omit<SplitInfo, 'cluster'> {
    const info = this.features.ownership.describe();
    return { ...info, index: this.appliedIndex, queues: [this.messages.progress, ...info.queues] };
  }

  /** @throws DecoraftError `Unavailable` until this replica has received the state of `group`. */
  assertReadable(group: string): void {
    const { isChild, isReady } = this.features.ownership;
    // Until its first snapshot, a new replica of a part looks like a whole group without entities.
    if (!isChild && isChildGroup(group))
      throw createRefusal('Unavailable', `this node has not received the group ${group} yet; retry`);
    if (isReady) return;
    const message = `the split that creates ${group} has not finished; retry`;
    throw createRefusal('Unavailable', message, { isImporting: true });
  }

  /** @throws DecoraftError `InvalidArgument` if only the root takes the proposal; `Unavailable` until this group can. */
  assertTakes(proposal: Proposal): void {
    const session = getSession(proposal);
    const isBrief = proposal.kind === 'open-session' ? proposal.isBrief : isBriefSession(session!);
    if (!('origin' in proposal) && !isBrief) this.assertRoot('open or close sessions');
    this.assertReady(session);
    if (proposal.kind === 'command') this.features.ownership.assertNotFrozen();
  }

  /** @throws DecoraftError `Unavailable` until a new part has received its state, and the session. */
  assertReady(session?: SessionId): void {
    this.features.ownership.assertReady(session);
  }

  /** @throws DecoraftError `InvalidArgument` in a part. The message says that it cannot do `action`. */
  assertRoot(action: string): void {
    this.features.ownership.assertRoot(action);
  }
}
