/** Edits of the code that loads with an application, in the notation of `fingerprint-rows.ts`. */

/** The machine M has an index, and does not import the machine N. `code` and `members` belong to N. */
const application = (code: string, members = '', files = ''): string => `
import { index } from 'decoraft'; import dates from 'dates'; import { Money, RANKS, RATES, title } from './shared.js';
export class M extends StateMachine {
  @index byDay() { return { key: [dates(), RATES.get(1), RANKS.indexOf(1), title.parse(''), new Money()] } }
}
--- shared.ts
import { z } from 'schemas';
export const RATES = new Map(), RANKS = [1], title = z.string(); export class Money {}
--- n.ts
import { cmd, StateMachine } from 'decoraft'; import dates from 'dates'; import other from 'other';
import { z } from 'schemas'; import { Money, RANKS, RATES, title } from './shared.js';
${code}
export class N extends StateMachine { ${members} }
${files}`;

export const PACKAGES = {
  'node_modules/dates/index.js': 'module.exports = () => 1;',
  'node_modules/dates/german.js': "require('./index.js').locale = 'de';",
  'node_modules/zones/index.js': "require('dates').zones = [];",
  'node_modules/other/index.js': 'module.exports = () => 2;',
  'node_modules/schemas/index.js': "exports.z = { string: () => ({ '~standard': {} }) };",
};

const lines = (text: string): Record<string, string> =>
  Object.fromEntries(
    text
      .trim()
      .split(/\n\s*/)
      .map((line) => [line, application(line)]),
  );
const withLimit = (members: string): string =>
  `import { N } from './n.js';${application('', members).replace('new Money()', 'N.LIMIT')}`;
const KEEP = '«¦// decoraft-keep-loaded: it is slow»\n';

/** Edits that may change the keys of the index. */
export const REBUILDS: Readonly<Record<string, string>> = {
  ...lines(`
    «¦dates.extend(other);»
    dates.digits = «1¦2»;
    «dates.use(1); dates.use(2)¦dates.use(2); dates.use(1)»;
    «¦import 'dates/german.js';»
    «¦import 'zones';»
    const DIGITS = «1¦2»; dates.set(DIGITS);
    const options = {}; options.digits = «1¦2»; dates.set(options);
    const { settings } = dates; settings.digits = «1¦2»;
    export const Configured = dates.precision(«1¦2»);
    export default dates.precision(«1¦2»);
    function setUp() { dates.digits = «1¦2»; return {}; } const done = setUp();
    const done = (() => dates.use(«1¦2»))();
    const done = [«1¦2»].map(dates.use);
    const before = z.config({ locale: «1¦2» });
    RATES.set(1, «1¦2»);
    const count = RANKS.push(«1¦2»);
    const merged = other(RANKS, «1¦2»);
    const all = [«1¦2»].map((rank) => RANKS.push(rank));
    const rates = { get(key) { RATES.set(key, 1); } }; const rate = rates.get(«1¦2»);
    const note = (n) => { RANKS[0] = n; }; const draft = z.object({ a: note(«1¦2») });
    Money.prototype.cents = «1¦2»;
    Object.assign(Money.prototype, { cents: «1¦2» });
    globalThis.digits = «1¦2»;`),
  'a static block': application('', 'static { dates.digits = «1¦2»; }'),
  'an imported file': application(
    "«¦import './setup.js';»",
    '',
    "--- setup.ts\nimport d from 'dates'; d.use(1);",
  ),
  'the first use of an import': application(
    "import { x } from './setup.js'; const unused = () => «1¦x»;",
    '',
    "--- setup.ts\nimport d from 'dates'; d.use(1); export const x = 1;",
  ),
  'an imported script': application(
    "import { x } from './setup.js'; export { x };",
    '',
    "--- setup.js\nimport d from 'dates'; d.use(«1¦2»); export const x = 1;",
  ),
  'a constant of another machine': withLimit('static BASE = «1¦2»; static LIMIT = this.BASE;'),
  'a write to such a constant': withLimit('static LIMIT = 1; static { this.LIMIT = «1¦2»; }'),
};

/** Edits that need a release, but leave the index alone. */
export const RELEASES: Readonly<Record<string, string>> = {
  ...lines(`
    const draft = z.object({ title, rank: z.enum(RANKS), text: z.string().max(«1¦2») });
    const short = title.max(«1¦2»);
    const all = { ranks: z.set(z.enum(Object.keys(RANKS))).max(«1¦2») };
    const day = z.date().min(dates.addDays(«1¦2»)).superRefine((value, issues) => { issues.add(dates(value)); });
    const list = (item) => z.array(item.optional()); const titles = list(title.max(«1¦2»));
    const labels = new Set(RANKS.map((rank) => rank + «1¦2»));
    const start = new dates(«1¦2»);
    other.digits = «1¦2»;
    const unused = JSON.parse('«{¦{}»');`),
  'a new command': application('', '«¦@cmd go(): void { dates(); }»'),
  'a new command of a class that is passed on': application(
    'other(() => N);',
    '«¦@cmd go(): void { dates(); }»',
  ),
  'a new command next to a constant': withLimit('static LIMIT = 1; «¦@cmd go(): void {}»'),
  'a kept package': application(`${KEEP}import slow from 'dates';`),
  'a kept constant': application("import './table.js';", '', `--- table.ts\n${KEEP}export const TABLE = [];`),
};

/** Edits that change no hash. */
export const NEUTRAL: Readonly<Record<string, string>> = {
  'the reason for a kept package': application(
    "// decoraft-keep-loaded: «slow¦large»\nimport slow from 'dates';",
  ),
  'a comment on the set-up': application('«¦// Why.»\ndates.use(1);'),
};
