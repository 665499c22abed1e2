/**
 * # Packages that count
 *
 * Each call loads its packages again, so a counter in one starts again too, and the IDs that it makes repeat. Only a
 * real use shows that. So in development, a command that has used a package runs three times:
 *
 * 1. With fresh modules, as always. Its changes are undone.
 * 2. With the modules as the first run has left them. Another outcome shows a counter. Its changes are undone too.
 * 3. With fresh modules again. Only this run commits, so the entry does the same as in production.
 *
 * Any other command commits its first run. That includes one that has drawn a random value: a package with a random
 * seed or a pool of random bytes differs in the second run too, but its IDs do not repeat.
 */
import { ignoreFault, rethrowFault, withoutLimits } from '../../../base/index.js';
import { type MachineId, DEPENDS_ON_COUNTER } from '../../../protocol/index.js';
import { Digest } from '../../fields/digest.js';
import type { PackageUse, ScopeSlot, Sources } from '../../realm/sources.js';
import type {
  CommandVerifier,
  ReplicaFeature,
  Trial,
  VerifiedCommand,
} from '../../replica/registry/seams.js';
import type { CoreOptions, ReplicaCore } from '../../replica/replica-core.js';

export interface CounterOptions {
  /** Enables the check, and receives its message once for each method. Must not throw. */
  readonly onCounter?: (message: string) => void;
}

interface Finding {
  readonly machine: MachineId;
  /** The ID of the machine's code at that time. */
  readonly code: string | undefined;
  readonly message: string;
}

/** The modules of the command, of one of its nested calls, or of a workflow. */
interface LentSlot {
  readonly realm: object;
  readonly sources: Sources;
  readonly slot: ScopeSlot & { readonly packages: PackageUse[] };
}

type Outcome = Parameters<Trial['mustUndo']>[0];

export class CounterCheck implements ReplicaFeature, CommandVerifier {
  readonly commandVerifier: CommandVerifier | undefined;
  readonly #core: ReplicaCore<CoreOptions & CounterOptions>;
  /** By `machine.method`. */
  readonly #findings = new Map<string, Finding>();

  constructor(core: ReplicaCore<CoreOptions & CounterOptions>) {
    this.#core = core;
    this.commandVerifier = core.options.onCounter && this;
  }

  /** The messages about the active code. They only concern this node, since its start. */
  get problems(): readonly string[] {
    return [...this.#findings.values()].filter((each) => this.#isCurrent(each)).map(({ message }) => message);
  }

  run(command: VerifiedCommand, perform: (trial?: Trial) => void): void {
    const { where } = command.invocation.method;
    const known = this.#findings.get(where);
    if (known && this.#isCurrent(known)) return perform();
    const first = new FirstRun();
    perform(first);
    if (first.digest === undefined) return;
    ignoreFault(() => {
      if (readSecondDigest(command, first.slots) !== first.digest) this.#report(command, first.packages);
    });
    // The first run has kept the limits of the call, and the check may have used up the rest.
    withoutLimits(perform);
  }

  #report({ invocation, machine }: VerifiedCommand, packages: readonly PackageUse[]): void {
    const { where } = invocation.method;
    const names = [...new Set(packages.map(({ name }) => name))].toSorted().join(' or ');
    const consequence = packages.every(({ isKept }) => isKept)
      ? 'It stays loaded, so nodes will diverge. Remove `decoraft-keep-loaded`'
      : 'Each call loads it again, so its IDs repeat. Use `crypto.randomUUID()`, or count in a field';
    const message = `${where} ${DEPENDS_ON_COUNTER} of the package ${names}. ${consequence}`;
    this.#findings.set(where, { machine: machine.id, code: machine.table.code?.id, message });
    this.#core.options.onCounter!(message);
  }

  #isCurrent({ code, machine }: Finding): boolean {
    const active = this.#core.machines.find(machine)?.active;
    return active !== undefined && active.table.code?.id === code;
  }
}

class FirstRun implements Trial {
  /** In the order of their first use. */
  slots: LentSlot[] = [];
  /** Set if the run was undone. */
  digest: number | undefined;

  get packages(): readonly PackageUse[] {
    return this.slots.flatMap(({ slot }) => slot.packages);
  }

  begin(): void {
    this.slots = [];
  }

  lendSlot(realm: object, sources: Sources): ScopeSlot {
    const slot = { packages: [] };
    this.slots.push({ realm, sources, slot });
    return slot;
  }

  mustUndo(outcome: Outcome): boolean {
    const { packages } = this;
    if (packages.length === 0) return false;
    // In a package that stays loaded, a seed or a pool is as wrong as a counter.
    const mayBeRandom = this.slots.some(({ sources }) => sources.hasDrawn);
    if (mayBeRandom && !packages.every(({ isKept }) => isKept)) return false;
    this.digest = toDigest(outcome);
    return true;
  }
}

/** Returns `undefined` if the command throws. */
function readSecondDigest(command: VerifiedCommand, slots: readonly LentSlot[]): number | undefined {
  let digest: number | undefined;
  let unused: LentSlot[] = [];
  try {
    command.repeat({
      begin: () => void (unused = [...slots]),
      lendSlot: (realm) => (unused[0]?.realm === realm ? unused.shift()!.slot : {}),
      mustUndo(outcome) {
        digest = toDigest(outcome);
        return true;
      },
    });
  } catch {
    rethrowFault();
  }
  return digest;
}

function toDigest(outcome: Outcome): number {
  const digest = new Digest();
  outcome.addTo(digest);
  return digest.value;
}
