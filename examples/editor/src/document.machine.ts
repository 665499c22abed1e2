import { type AccessRule, cmd, qry, StateMachine, table } from 'decoraft';

const MAX_EDITORS = 1_000;

/** A later room has claimed the document. */
export class Fenced extends Error {
  readonly code = 'Fenced';
}

export interface Sharing {
  /** Grows with each change, so that a server can tell which of two results is newer. */
  readonly version: number;
  readonly editors: Set<string>;
}

/** The key is the ID of the author, a slash, and a title. Users only share a document; servers do the rest. */
export class Document extends StateMachine {
  static readonly entities = 'documents';
  static override readonly access: AccessRule<Document> = (caller, key, _document, { method }) =>
    key.split('/')[0] === caller.id && ['share', 'getSharing'].includes(method);

  private sharing: Sharing = { version: 0, editors: new Set() };
  private epoch = 0;
  private updates = table<number, Uint8Array>();

  @cmd share(user: string, mayEdit: boolean): void {
    const { editors, version } = this.sharing;
    if (user.length < 1 || user.length > 100) throw new Error('a name has 1 to 100 characters');
    if (mayEdit) editors.add(user);
    else editors.delete(user);
    if (editors.size > MAX_EDITORS) throw new Error(`a document has at most ${MAX_EDITORS} editors`);
    this.sharing = { version: version + 1, editors };
  }

  @qry getSharing(): Sharing {
    return this.sharing;
  }

  /** Returns a new epoch. From now on, no former owner can write, even if it has not noticed the change. */
  @cmd claim(): number {
    return ++this.epoch;
  }

  /** Returns updates of Yjs, which together are the document. */
  @qry read(): Uint8Array[] {
    return this.updates.range({ limit: 1_000 }).map(({ value }) => value);
  }

  /** @throws {Fenced} */
  @cmd append(epoch: number, update: Uint8Array, replacesAll: boolean): void {
    if (epoch !== this.epoch) throw new Fenced(`epoch ${epoch} has ended`);
    if (replacesAll) this.updates.clear();
    this.updates.set(this.updates.size, update);
  }
}
