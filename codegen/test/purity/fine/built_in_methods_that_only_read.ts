import { qry, StateMachine } from 'decoraft';

const KNOWN = new Set(['a', 'b']);
const HEADER = Buffer.from('abcd');
const WORDS = { greeting: 'hello', pattern: /l+/, encoder: new TextEncoder() };

export class BuiltInReads extends StateMachine {
  private tags = new Set<string>();
  private day = new Date(0);

  @qry describe(): string[] {
    const tags = this.tags.values();
    return [
      ...tags.drop(1).take(3).toArray(),
      ...KNOWN.intersection(this.tags).union(KNOWN),
      ...[...this.tags].toSorted(),
      HEADER.readUInt16BE(0).toFixed() + HEADER.toHex(),
      WORDS.greeting.padEnd(9).replace(WORDS.pattern, String(WORDS.pattern.test('l'))),
      WORDS.encoder.encode(this.day.getUTCFullYear().toString()).toBase64(),
    ];
  }
}
