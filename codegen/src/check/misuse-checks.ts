import { MAX_COUNT_PREFIX } from 'decoraft/internal/protocol';
import type { ClassModel, Misuse } from '../model.js';
import type { Finding } from '../problem.js';

const TEXTS: Readonly<Record<Misuse['code'], Pick<Finding, 'message' | 'remedy'>>> = {
  'ref-misplaced': {
    message: 'uses ref(), but each replica runs this code at another moment, and would find other entities',
    remedy:
      'Call other entities from a @cmd, a @qry or the access rule. In a workflow, use this.call or this.query.',
  },
  'ref-to-root': {
    message:
      'reads the root, with ref() or through a package, but a split moves the partitions of this class elsewhere',
    remedy:
      "For the members of a team, with their names and addresses, import isMember, getMember and listMembers from '@decoraft/better-auth/teams'. Send other data to the partition in a message, or declare `partitioned = 'root'` here too.",
  },
  'ref-from-root': {
    message:
      'reads a class with partitions, with ref() or through a package, but a split leaves this class in the root',
    remedy:
      "If each entity belongs to one team or tenant, declare `partitioned = true`. Otherwise send a message, or read the login with '@decoraft/better-auth' in place of '/teams'.",
  },
  'partitioned-literal': {
    message: 'has a value that the generator cannot read',
    remedy: "Write `static readonly partitioned = true` or `'root'`, or remove it.",
  },
  'index-option': {
    message: 'has options that the generator cannot read',
    remedy: `Write literals in the decorator: \`unique: true\`, \`global: true\`, and a \`countPrefix\` from 0 to ${MAX_COUNT_PREFIX}.`,
  },
  'index-key-list': {
    message: 'has a list as its key, so only the first item of the list would find it',
    remedy:
      'For one entry per item, write `keys` in place of `key`; in a table, `{ keys: (row) => row.tags }`. For one key with several parts, write `[...list]`.',
  },
};

export function checkMisuses(classes: readonly ClassModel[]): readonly Finding[] {
  return classes
    .filter((model) => model.kind === 'machine')
    .flatMap((machine) =>
      machine.code.misuses.map(({ code, member }): Finding => {
        const [name] = member.split('.');
        const { position } =
          [...machine.members, ...machine.state.fields].find((each) => each.name === name) ?? machine;
        return { code, position, subject: `${machine.name}.${member}`, ...TEXTS[code] };
      }),
    );
}
