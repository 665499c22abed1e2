/** Effects of a change, from harmless to severe. */
export const VERDICTS = ['safe', 'breaks clients', 'drops data', 'breaks the log'] as const;

export type Verdict = (typeof VERDICTS)[number];

/** `lock-rules.test.ts` generates docs/reference/changes.md from these entries. */
interface RuleEntry {
  readonly verdict: Verdict;
  readonly why: string;
  /** What to do instead. Undefined for safe changes. */
  readonly remedy?: string;
}

const safe = (why: string): RuleEntry => ({ verdict: 'safe', why });
const clients = (why: string, remedy: string): RuleEntry => ({ verdict: 'breaks clients', why, remedy });
const log = (why: string, remedy: string): RuleEntry => ({ verdict: 'breaks the log', why, remedy });

export const KEEP_MEMBERS = 'Restore the earlier value of each member, and add new members at the end.';
const ADD_NEW_EVENT = 'Add a new event, and keep this one until no client subscribes to it.';
const ADD_NEW_COMMAND = 'Add a new command, and keep this one until no client calls it.';

/** All kinds of changes that `decoraft check` reports, each with its verdict. */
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
  'field-added': safe('it starts with its initial value at one log entry, once every node has it'),
  'field-widened': safe('existing snapshots still match'),
  'code-changed': safe('a release runs the old entries, and the group switches at one entry'),
  'version-raised': safe('the group migrates its state, once every node has the new build'),

  'parameter-renamed': clients(
    'HTTP clients pass arguments by name',
    'Keep the name. If only generated TypeScript clients call it, pass `--allow clients`.',
  ),
  'query-removed': clients(
    'clients call it',
    'Keep it, or mark it `@qry({ internal: true })` until no client calls it.',
  ),
  'query-arguments': clients(
    'existing clients send arguments that it no longer accepts',
    'Keep the old properties and make new parameters optional, or add a new query.',
  ),
  'operation-internal': clients(
    'new calls are rejected',
    'Make it internal only when no client calls it any longer.',
  ),
  'result-changed': clients(
    'existing clients do not understand the new result',
    'Keep the old result, and return the new one from another operation.',
  ),
  'event-value': clients('existing listeners do not understand the new value', ADD_NEW_EVENT),
  'enum-changed': clients('existing clients still use the previous value of that member', KEEP_MEMBERS),
  'method-removed': clients('clients call it', 'Keep it until no client calls it.'),
  'method-arguments': clients(
    'existing clients send arguments that it no longer accepts',
    'Keep the old properties and make new parameters optional, or add a new method.',
  ),
  'method-kind': clients('existing clients expect other streams', 'Add a new method.'),
  'service-removed': clients('clients call it', 'Keep it until no client calls it.'),
  'command-removed': clients('clients call it', 'Keep it until no client calls it.'),
  'event-removed': clients(
    'clients subscribe to it',
    'Keep it until no client subscribes. In a machine, `@sub({ internal: true })` rejects new subscriptions, and lets the others continue.',
  ),
  'renamed-without-was': clients(
    'clients identify it by the ID of its first name',
    'Add the first name to its decorator: `{ was: … }`.',
  ),
  'id-changed': clients(
    'clients identify it by the ID of its first name',
    'Restore the previous value of `was`.',
  ),
  'kind-changed': clients(
    'clients call it as the previous kind',
    'Use another name for the new operation, and keep this one until no client calls it.',
  ),
  'parameter-required': clients('existing clients do not send it', 'Make it optional: `name?: Type`.'),
  'parameters-reordered': clients(
    'existing clients send the arguments in the previous order',
    ADD_NEW_COMMAND,
  ),
  'command-arguments': clients('existing clients send arguments that it no longer accepts', ADD_NEW_COMMAND),
  'event-parameters': clients('existing subscriptions have the previous parameters', ADD_NEW_EVENT),

  'field-discarded': {
    verdict: 'drops data',
    why: 'the class names it in `dropped`',
    remedy: 'If that is intended, pass `--allow drops`.',
  },

  'machine-removed': log(
    'logs and snapshots contain machines of this class',
    'Keep the class until `decoraft machine remove` has deleted them.',
  ),
  'code-not-kept': log(
    'no release has the code that has accepted the old entries',
    'Run `npx decoraft release --from REF`.',
  ),
  'field-dropped': log(
    'its stored data would be lost',
    'Rename it with `@field({ was })`, read it in `migrate()`, or name it in `dropped`.',
  ),
  'field-changed': log(
    'stored values have the previous type',
    'Accept both types, or convert the values in `migrate()`.',
  ),
  'deferred-command-changed': log(
    'pending timers or messages call it as it was',
    'Keep it with `@cmd({ internal: true })`, and give the new command another name.',
  ),
  'awaited-result-changed': log(
    'runs of a workflow rely on the previous result',
    'Keep it, and give the new one another name.',
  ),
  'event-changed': log(
    'undelivered events have the previous type',
    'Accept both types; or keep it with `@sub({ internal: true })`, and add a new event.',
  ),
  'enum-renumbered': log('pending timers, messages, events or runs have the previous values', KEEP_MEMBERS),
  'version-lowered': log(
    'a group that has migrated its state cannot go back',
    'Restore the releases with `npx decoraft release --from REF`, and migrate back.',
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
