import { defineMigration } from '../../test/support/releases.js';
import * as generated from './generated/operations.js';

export class LinedNote extends generated.LinedNote {
  override migrate({ text }: { text: string }): object {
    return { lines: text.split('\n') };
  }
}

defineMigration(LinedNote, generated.Note, { dropped: ['text'] });
