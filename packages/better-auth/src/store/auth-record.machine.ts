import { cmd, index, qry, ref, Secret, StateMachine, type TimerId } from 'decoraft';
import { AuthLogouts } from './auth-logouts.machine.js';
import { type KeyPart, toValueKey } from './keys.js';
import { type Condition, type Fields, getId, matches, type Model, type Reference } from './records.js';

const USER_PREFIX = 'user/';

/** A field that refers to another record, whose key is `parent`. */
export interface ParentLink {
  field: string;
  parent: string;
  onDelete: Reference['onDelete'];
}

/** One user, session, account or other record of Better Auth. The key is its model, a slash, and its ID. */
export class AuthRecord extends StateMachine {
  static readonly entities = 'authRecords';
  static override readonly roles = ['decoraft:backend'];

  private model = '';
  /** Without the fields that are `null`. */
  private fields: Fields = {};
  private links: ParentLink[] = [];
  private createdMs = 0;
  private expiry: TimerId | undefined = undefined;

  /** Lists the record under each of its values, so every field of every plug-in has an index. */
  @index({ countPrefix: 3 }) byValue(): { keys: [string, string, KeyPart, number][] } {
    const fields = Object.entries(this.fields);
    return {
      keys: fields.map(([field, value]) => [...toValueKey(this.model, field, value), this.createdMs]),
    };
  }

  @index byParent(): { keys: [string, Reference['onDelete']][] } {
    return { keys: this.links.map(({ onDelete, parent }) => [parent, onDelete]) };
  }

  @qry read(): Fields {
    return this.fields;
  }

  @qry readWithoutSecrets(): Fields {
    return Object.fromEntries(Object.entries(this.fields).filter(([, value]) => !(value instanceof Secret)));
  }

  /** Replaces all fields. */
  @cmd({ internal: true }) save(model: Model, fields: Fields, links: ParentLink[]): void {
    this.model = model.name;
    this.createdMs ||= this.context.time;
    this.links = links;
    this.fields = Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== null));
    this.declareOwner(this.findOwner());
    if (this.expiry !== undefined) this.cancel(this.expiry);
    this.expiry = undefined;
    if (!model.expiry) return;
    // A user at her quota of timers must still be able to log in.
    const { field, keepMs } = model.expiry;
    this.expiry = this.scheduleReserved(this.getRemainingMs(field) + keepMs, 'remove');
  }

  /** Does nothing if the record is already gone, so a cascade may race with another deletion. */
  @cmd({ internal: true }) remove(): void {
    if (this.hasChildren('refuse')) throw new Error(`other records refer to ${this.key}; delete those first`);
    this.announceRemoval();
    this.destroy();
  }

  /** For a deletion in the background: the record may have changed since it was selected. */
  @cmd({ internal: true }) removeIf(where: Condition[]): void {
    if (this.model === '' || matches(this.fields, where)) this.remove();
  }

  /** Clears the fields that refer to a deleted record. */
  @cmd({ internal: true }) unlink(parent: string): void {
    for (const link of this.links) if (link.parent === parent) delete this.fields[link.field];
    this.links = this.links.filter((link) => link.parent !== parent);
  }

  override beforeErasure(): void {
    this.announceRemoval();
  }

  /** A user owns her own record, and the records that would be deleted with it. */
  private findOwner(): string | undefined {
    const parents = this.links.filter(({ onDelete }) => onDelete === 'cascade').map(({ parent }) => parent);
    return [this.key, ...parents].find((key) => key.startsWith(USER_PREFIX))?.slice(USER_PREFIX.length);
  }

  private announceRemoval(): void {
    // No token outlasts the expiry of its session.
    if (this.model === 'session' && this.getRemainingMs('expiresAt') > 0)
      this.send(AuthLogouts).addLogout(getId(this.fields));
    if (this.hasChildren('cascade'))
      this.sendEach(AuthRecord, { index: 'byParent', prefix: [this.key, 'cascade'] }).remove();
    if (this.hasChildren('clear'))
      this.sendEach(AuthRecord, { index: 'byParent', prefix: [this.key, 'clear'] }).unlink(this.key);
  }

  private hasChildren(onDelete: ParentLink['onDelete']): boolean {
    return ref.asSystem(AuthRecord).byParent({ prefix: [this.key, onDelete], limit: 1 }).items.length > 0;
  }

  private getRemainingMs(field: string): number {
    return Math.max(0, Number(this.fields[field] ?? 0) - this.context.time);
  }
}
