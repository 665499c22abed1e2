import type { Mutation } from '../mutation.js';

const SOURCE = 'packages/decoraft/src';

export const SECRETS: readonly Mutation[] = [
  {
    name: 'secrets: the replies to the console contain their texts',
    file: `${SOURCE}/toolkit/host/services/masked-replies.ts`,
    find: 'isSecret(leaf) ? SECRET_MASK :',
    replace: 'isSecret(leaf) && !SECRET_MASK ? leaf :',
    test: 'test/toolkit/state-machine/secrets/marker.slow.test.ts',
  },
  {
    name: 'secrets: the error of a command quotes a revealed text',
    file: `${SOURCE}/toolkit/base/sandbox.ts`,
    find: 'throw revealed.maskError(thrown);',
    replace: 'throw thrown;',
    test: 'test/toolkit/state-machine/secrets/secret.test.ts',
  },
];
