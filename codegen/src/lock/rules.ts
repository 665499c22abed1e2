/** Effects of a change, from harmless to severe. */
export const VERDICTS = ['safe', 'breaks clients', 'breaks the log'] as const;

export type Verdict = (typeof VERDICTS)[number];

/** Every rule has an entry in docs/reference/changes.md. */
interface RuleEntry {
  readonly verdict: Verdict;
  readonly why: string;
  /** What to do instead. Undefined for safe changes. */
  readonly remedy?: string;
}

const safe = (why: string): RuleEntry => ({ verdict: 'safe', why });
const clients = (why: string, remedy: string): RuleEntry => ({ verdict: 'breaks clients', why, remedy });
const log = (why: string, remedy: string): RuleEntry => ({ verdict: 'breaks the log', why, remedy });

const RAISE = 'raise `version` and keep the old class in `previous()`';
const ADD_NEW_COMMAND = `Add a new command and mark this one \`@cmd({ retired: true })\`; or ${RAISE}.`;

export const RULES = {
  'machine-added': safe('no client or log refers to it yet'),
  'machine-renamed': safe(
    'logs identify machines by the name under which they are registered; newly generated clients have another name',
  ),
  'service-added': safe('no client refers to it yet'),
  'service-renamed': safe(
    'calls use the name under which it is registered; newly generated clients have another name',
  ),
  'operation-added': safe('no client calls it yet'),
  'operation-renamed': safe('it keeps the ID of its first name; newly generated clients use the new name'),
  'operation-revived': safe('logs contain it anyway'),
  'arguments-widened': safe('existing calls and log entries still match'),
  'result-narrowed': safe('clients accept all results'),
  'field-added': safe('it starts with its initial value at one log entry, once every member has it'),
  'field-declared': safe('it does not exist until a command assigns it, whatever the snapshot contains'),
  'field-widened': safe('existing snapshots still match'),
  'version-raised': safe('a group switches to it at one log entry, once every member supports it'),

  'parameter-renamed': clients(
    'HTTP clients pass arguments by name',
    'Keep the name. If only generated TypeScript clients call it, pass `--allow clients`.',
  ),
  'query-removed': clients(
    'clients call it',
    'Keep it, or mark it `@qry({ retired: true })` until no client calls it.',
  ),
  'query-arguments': clients(
    'existing clients send arguments that it no longer accepts',
    'Make new parameters optional, or add a new query.',
  ),
  'operation-retired': clients(
    'new calls are rejected',
    'Retire it only when no client calls it any longer.',
  ),
  'result-changed': clients(
    'existing clients do not understand the new result',
    'Keep the old result, and return the new one from another operation.',
  ),
  'event-value': clients(
    'existing listeners do not understand the new value, and undelivered events still have the old one',
    'Add a new event, and mark this one `@sub({ retired: true })` when it has no listeners.',
  ),
  'operation-superseded': clients(
    'the class in previous() runs old log entries, but calls of existing clients do not match the new version',
    'Keep the old operation next to the new one until no client calls it.',
  ),
  'method-removed': clients('clients call it', 'Keep it until no client calls it.'),
  'method-arguments': clients(
    'existing clients send arguments that it no longer accepts',
    'Make new parameters optional, or add a new method.',
  ),
  'method-kind': clients('existing clients expect other streams', 'Add a new method.'),
  'service-removed': clients('clients call it', 'Keep it until no client calls it.'),

  'machine-removed': log(
    'logs and snapshots contain machines of this class',
    'Keep the class until no group hosts it.',
  ),
  'command-removed': log(
    'log entries and timers call it',
    'Mark it `@cmd({ retired: true })`: it is replayed, and new calls are rejected.',
  ),
  'event-removed': log(
    'logs and snapshots contain subscriptions to it',
    'Mark it `@sub({ retired: true })`: existing subscriptions continue, and new ones are rejected.',
  ),
  'renamed-without-was': log(
    'logs identify it by the ID of its first name',
    'Add the first name to its decorator: `{ was: … }`.',
  ),
  'id-changed': log('logs identify it by the ID of its first name', 'Restore the previous value of `was`.'),
  'kind-changed': log(
    'logs contain it as the previous kind',
    'Use another name for the new operation, and retire this one.',
  ),
  'parameter-required': log(
    'old log entries do not have it',
    `Make it optional: \`name?: Type\`. ${ADD_NEW_COMMAND}`,
  ),
  'parameters-reordered': log(
    'arguments are identified by position, and old log entries have the previous order',
    ADD_NEW_COMMAND,
  ),
  'command-arguments': log('old log entries have arguments that it no longer accepts', ADD_NEW_COMMAND),
  'event-parameters': log(
    'subscriptions in logs and snapshots have the previous parameters',
    `Add a new event and mark this one \`@sub({ retired: true })\`; or ${RAISE}.`,
  ),
  'field-removed': log(
    "the group's state contains it, so a build without it refuses to start",
    `Keep it unused; or ${RAISE}.`,
  ),
  'field-changed': log(
    'snapshots contain the previous type',
    `Widen its type and accept both; or ${RAISE}, with a \`migrate()\`.`,
  ),
  'snapshot-own': log(
    'members with the previous build cannot read or compare the result of snapshot()',
    `Keep the plain fields; or ${RAISE}.`,
  ),
  'snapshot-gone': log(
    'snapshots contain the result of snapshot(), and no code reads it',
    `Keep snapshot() and restore(); or ${RAISE}, with a \`migrate()\`.`,
  ),
  'migrate-missing': log(
    'the state of the earlier version does not match the new fields',
    'Write `migrate(from, state)`, which returns the new fields.',
  ),
  'version-lowered': log(
    'a group that agreed on the later version cannot go back',
    'Restore the version. To undo a version, publish the old behaviour as the next one.',
  ),
  'version-unserved': log(
    'no class runs groups that still use the older version',
    'Keep the old class in `previous()`, or support its version with `oldestVersion`, until no group uses it.',
  ),
} as const satisfies Readonly<Record<string, RuleEntry>>;

export type Rule = keyof typeof RULES;

/** A change of a class and its effect. */
export interface Change {
  readonly rule: Rule;
  readonly verdict: Verdict;
  /** `Class`, `Class.operation` or `Class.field`. */
  readonly subject: string;
  /** Signatures, types or versions, as text. */
  readonly before: string | undefined;
  readonly after: string | undefined;
  /** Differences inside the signature or type, if they can be located. */
  readonly details: readonly string[];
  readonly why: string;
  readonly remedy: string | undefined;
}

/** Creates a change with the verdict and texts of its rule. */
export function changeBy(
  rule: Rule,
  subject: string,
  {
    before,
    after,
    details = [],
  }: { readonly before?: string; readonly after?: string; readonly details?: readonly string[] },
): Change {
  const { remedy, verdict, why }: RuleEntry = RULES[rule];
  return { rule, verdict, subject, before, after, details, why, remedy };
}
