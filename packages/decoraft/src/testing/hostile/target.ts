import { cmd, defineOperations, event, qry, StateMachine, sub } from '../../toolkit/state-machine/index.js';

/** The name under which a simulation with a hostile client registers {@link Target}. */
export const TARGET = 'simulation-target';
/** The same for the entities of {@link Stash}. */
export const STASHES = 'simulation-stashes';

/** Keep the state small: the simulator hashes it after every entry. */
const MAX_RESULT_BYTES = 20_000;
const MAX_WRITES = 8;
const MAX_GENERATIONS = 3;

interface Patch {
  name: string;
  tags?: { label: string }[];
}

type Filter = { items: Filter[]; op: 'and' } | { items: Filter[]; op: 'or' } | { op: 'is'; value: string };

/** A machine for every user, which trusts its arguments as carelessly as their types allow. */
export class Target extends StateMachine {
  static override readonly roles = ['*'];

  /** Set once a command has received a property that its type does not declare. */
  undeclared = '';
  private profile: Patch = { name: '' };
  private byKey: Record<string, unknown> = {};
  private list: number[] = [];
  private writes = 0;

  @sub onPublished = event<(topic: string) => Uint8Array>();

  @cmd update(patch: Patch): void {
    const names = [patch, ...(patch.tags ?? [])].flatMap((each) => Object.keys(each));
    this.undeclared ||= names.find((name) => !['name', 'tags', 'label'].includes(name)) ?? '';
    Object.assign(this.profile, patch);
  }

  /** Throws after its writes if `fails` is true. */
  @cmd put(key: string, position: number, value: unknown, fails: boolean): void {
    if (++this.writes % MAX_WRITES === 0) {
      this.byKey = {};
      this.list = [];
    }
    this.byKey[key] = value;
    this.list[position] = position;
    if (fails) throw new Error(key);
  }

  @cmd publish(topic: string, bytes: number): Uint8Array {
    const value = this.read(bytes);
    this.onPublished(topic).notify(value);
    return value;
  }

  @cmd publishLater(delayMs: number, topic: string): void {
    this.schedule(delayMs, 'publish', topic.slice(0, 8), 1);
  }

  @qry({ public: true }) read(bytes: number): Uint8Array {
    return new Uint8Array(Math.min(bytes, MAX_RESULT_BYTES));
  }

  @qry count(filter: Filter): number {
    return filter.op.length;
  }
}

defineOperations(
  Target,
  `
machine Target
sub onPublished(topic: string): Uint8Array
cmd update(patch: Patch): void
cmd put(key: string, position: number, value: unknown, fails: boolean): void
cmd publish(topic: string, bytes: number): Uint8Array
cmd publishLater(delayMs: number, topic: string): void
qry read(bytes: number): Uint8Array
qry count(filter: Filter): number
type Patch = { name: string; tags?: { label: string }[] }
type Filter = { items: Filter[]; op: "and" } | { items: Filter[]; op: "or" } | { op: "is"; value: string }
`,
);

/** An entity for every user. Only quotas limit its size and its number. */
export class Stash extends StateMachine {
  static override readonly roles = ['*'];
  static override readonly access = 'everybody';

  private text = '';

  /** An empty text destroys the entity. */
  @cmd append(text: string): void {
    this.text += text;
    if (text === '') this.destroy();
  }

  /** Continues in a timer, and in a message to another entity. */
  @cmd multiply(to: string, generations: number): void {
    const left = Math.min(generations, MAX_GENERATIONS) - 1;
    if (!(left >= 0)) return;
    this.schedule(0, 'multiply', to, left);
    this.send(Stash, STASHES, to).multiply(this.key, left);
  }
}

defineOperations(
  Stash,
  `
machine Stash
cmd append(text: string): void
cmd multiply(to: string, generations: number): void
`,
);
