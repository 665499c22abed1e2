/** The recorded builds. Their fingerprints are the names of the classes, so the generator cannot change them. */
import { cmd } from 'decoraft';
import type { Steps } from 'decoraft/workflows';
import { defineOperations, getDefinition } from 'decoraft/internal/state-machine';
import { linkTo } from '../support/declarations.js';
import { defineMigration, defineRelease } from '../support/releases.js';
import { Booth, Errand, Journal, Purse, Relay } from './generated/operations.js';

class FirstJournal extends Journal {}
defineRelease(FirstJournal);

class LoudJournal extends FirstJournal {
  override migrate({ lines }: { lines: string[] }): object {
    return { lines: lines.map((line) => line.toUpperCase()) };
  }
}
defineMigration(LoudJournal, FirstJournal);

class SignedJournal extends LoudJournal {
  @cmd override write(text: string): number {
    return super.write(`${text}, signed`);
  }
}
defineRelease(SignedJournal, LoudJournal);

class FirstPurse extends Purse {}
defineRelease(FirstPurse);

class CentPurse extends FirstPurse {
  override migrate({ sum }: { sum: number }): object {
    return { sum: 100 * sum };
  }
}
defineMigration(CentPurse, FirstPurse);

class DoublingPurse extends CentPurse {
  @cmd override add(amount: number): void {
    super.add(2 * amount);
  }
}
defineRelease(DoublingPurse, CentPurse);

class FirstErrand extends Errand {}
defineRelease(FirstErrand);

class LateErrand extends FirstErrand {
  override *run(): Steps<string> {
    const note = yield* super.run();
    yield* this.sleep(1);
    return `late ${note}`;
  }
}
defineRelease(LateErrand, FirstErrand);

export class FirstBooth extends Booth {}
defineRelease(FirstBooth, undefined, {
  parts: { 'table receipts.code': 'first' },
  declarations: {
    isPartitioned: true,
    indexes: { byName: { isUnique: true }, byTag: { countPrefix: 2 }, byCoins: { isGlobal: true } },
    links: ['book', 'byTag', 'read'].map((method) => linkTo('Booth', method)),
  },
});

/** The ID and the fingerprint are those that the generator computed for the parent at the time of the recording. */
export class RecordedRelay extends Relay {}
defineOperations(RecordedRelay, getDefinition(Relay).table, {
  code: {
    id: 'c49182fa1e94',
    release: 1,
    fingerprint: {
      access: '7cca320f4012',
      'command $advance': '33ea8a78f520',
      'command $resume': '33ea8a78f520',
      'command $stop': '33ea8a78f520',
      'command cancel': '33ea8a78f520',
      'command manage': '33ea8a78f520',
      'command resolveStep': '33ea8a78f520',
      'command start': 'c2f11a3ec518',
      'command terminate': '33ea8a78f520',
      hooks: '769d79a75e0b',
      'index $calls': '682b3399e612',
      'index $running': '682b3399e612',
      'index byState': '682b3399e612',
    },
  },
});

export const BUILDS = {
  first: [FirstJournal, FirstPurse, FirstErrand],
  migrated: [LoudJournal, CentPurse, FirstErrand],
  changed: [SignedJournal, DoublingPurse, LateErrand],
} as const;
