import { cmd, index, qry, ref, Secret, StateMachine, type TimerId } from 'decoraft';
import { AuthStore } from './auth-store.machine.js';
import { type KeyPart, toDigest, toValueKey } from './keys.js';
import { type Fields, getId, type Model, type Reference, toPlain, type Value } from './records.js';

/** For this long, Better Auth can still tell a user that a code has expired, rather than that it is wrong. */
const KEEP_EXPIRED_MS = 3_600_000;

/** One user, session, account or other record of Better Auth. The key is its model, a slash, and its ID. */
export class AuthRecord extends StateMachine {
  static readonly entities = 'authRecords';
  static override readonly roles = ['decoraft:backend'];

  private model = '';
  // A dump writes dates and secrets as strings. With a field for each type, an import can tell them apart.
  private plain: Record<string, string | number | boolean> = {};
  private dates: Record<string, Date> = {};
  private secrets: Record<string, Secret> = {};
  private foreignKeys: Reference[] = [];
  private createdMs = 0;
  private expiry: TimerId | undefined = undefined;

  /** Lists the record under each of its values, so every field of every plug-in has an index. */
  @index({ countPrefix: 3 }) byValue(): { keys: [string, string, KeyPart, number][] } {
    const fields = Object.entries(this.read());
    return {
      keys: fields.map(([field, value]) => [...toValueKey(this.model, field, value), this.createdMs]),
    };
  }

  @index byParent(): { keys: [string, Reference['onDelete']][] } {
    return { keys: this.foreignKeys.map((reference) => [this.getLink(reference), reference.onDelete]) };
  }

  @qry read(): Fields {
    return { ...this.plain, ...this.dates, ...this.secrets };
  }

  @qry readWithoutSecrets(): Record<string, string | number | boolean | Date> {
    return { ...this.plain, ...this.dates };
  }

  /** Replaces all fields. */
  @cmd({ internal: true }) save(model: Model, fields: Fields): void {
    this.model = model.name;
    this.createdMs ||= this.context.time;
    this.setFields(fields, model.references);
    if (this.expiry !== undefined) this.cancel(this.expiry);
    this.expiry = model.expires
      ? this.schedule(this.getRemainingMs() + KEEP_EXPIRED_MS, 'remove')
      : undefined;
  }

  /** Does nothing if the record is already gone, so a cascade may race with another deletion. */
  @cmd({ internal: true }) remove(): void {
    if (this.listLinks('refuse').length > 0)
      throw new Error(`other records refer to ${this.key}; delete those records first`);
    this.releaseDependents();
    this.destroy();
  }

  /** Clears the fields that refer to a deleted record. */
  @cmd({ internal: true }) unlink(link: string): void {
    const fields = this.read();
    for (const reference of this.foreignKeys)
      if (this.getLink(reference) === link) fields[reference.field] = null;
    this.setFields(fields, this.foreignKeys);
  }

  override beforeErasure(): void {
    this.releaseDependents();
  }

  private setFields(fields: Fields, references: Reference[]): void {
    this.plain = {};
    this.dates = {};
    this.secrets = {};
    for (const [field, value] of Object.entries(fields)) {
      if (value instanceof Secret) this.secrets[field] = value;
      else if (value instanceof Date) this.dates[field] = value;
      else if (value !== null) this.plain[field] = value;
    }
    this.foreignKeys = references.filter(({ field }) => toPlain(fields[field]) !== null);
    this.declareOwner(this.findOwner(fields));
  }

  /** A record belongs to the user with whom it would be deleted. */
  private findOwner(fields: Fields): string | undefined {
    if (this.model === 'user') return getId(fields);
    const reference = this.foreignKeys.find(
      ({ onDelete, parentField, parentModel }) =>
        parentModel === 'user' && parentField === 'id' && onDelete === 'cascade',
    );
    return reference && String(toPlain(fields[reference.field]));
  }

  private releaseDependents(): void {
    if (this.model === 'session' && this.getRemainingMs() > 0)
      this.send(AuthStore).addLogout(getId(this.read()));
    for (const link of this.listLinks('cascade'))
      this.sendEach(AuthRecord, { index: 'byParent', prefix: [link, 'cascade'] }).remove();
    for (const link of this.listLinks('clear'))
      this.sendEach(AuthRecord, { index: 'byParent', prefix: [link, 'clear'] }).unlink(link);
  }

  /** Returns the links through which other records refer to this record. */
  private listLinks(onDelete: Reference['onDelete']): string[] {
    return Object.entries(this.read())
      .map(([field, value]) => toLink(this.model, field, value))
      .filter(
        (link) => ref.asSystem(AuthRecord).byParent({ prefix: [link, onDelete], limit: 1 }).items.length > 0,
      );
  }

  private getLink({ field, parentField, parentModel }: Reference): string {
    return toLink(parentModel, parentField, this.read()[field]);
  }

  private getRemainingMs(): number {
    return Math.max(0, (this.dates['expiresAt']?.getTime() ?? 0) - this.context.time);
  }
}

/** Identifies the value that a foreign key refers to. That value may be a secret. */
function toLink(model: string, field: string, value: Value | undefined): string {
  return toDigest(`${model}.${field}=${toPlain(value)}`);
}
