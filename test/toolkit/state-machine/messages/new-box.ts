import { defineMigration } from '../../../support/releases.js';
import * as generated from './generated/operations.js';

/** Cannot migrate a box with the note `stuck`. */
export class NewBox extends generated.NewBox {
  override migrate({ notes }: { notes: string[] }): object {
    if (notes.includes('stuck')) throw new Error('cannot migrate');
    return {};
  }
}

defineMigration(NewBox, generated.Box);
