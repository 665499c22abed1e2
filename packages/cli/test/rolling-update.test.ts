/**
 * Runs the admission policy of `kubernetes.yaml` against a model of the StatefulSet controller. With the policy
 * `Parallel`, that controller goes from the last pod to the first. It deletes an outdated pod, waits at an updated one
 * that is not ready, and ignores both the pods before it and the disruption budget.
 */
import { runInNewContext } from 'node:vm';
import { expect, test } from 'vitest';
import { parseAllDocuments } from 'yaml';
import { readDeploymentFiles } from '../dist/deployment-files.js';

const CONTROLLER = 'system:serviceaccount:kube-system:statefulset-controller';

interface Rule {
  readonly expression: string;
}

const documents = parseAllDocuments(
  readDeploymentFiles(['kubernetes'], 'shop', true, 'npm').get('kubernetes.yaml')!,
);
const find = (kind: string): unknown => documents.find((document) => document.get('kind') === kind)?.toJS();
const { spec } = find('ValidatingAdmissionPolicy') as {
  spec: Record<'matchConditions' | 'validations', readonly Rule[]>;
};

test('the policy applies to each deletion of a pod of the StatefulSet', () => {
  const labels = { app: 'shop' };
  expect(find('StatefulSet')).toMatchObject({
    metadata: { name: 'shop' },
    spec: { template: { metadata: { labels } } },
  });
  expect(find('ValidatingAdmissionPolicy')).toMatchObject({
    metadata: { name: 'shop-rolling-update' },
    spec: {
      paramKind: { kind: 'StatefulSet' },
      matchConstraints: {
        objectSelector: { matchLabels: labels },
        resourceRules: [{ operations: ['DELETE'], resources: ['pods'] }],
      },
    },
  });
  expect(find('ValidatingAdmissionPolicyBinding')).toMatchObject({
    spec: { policyName: 'shop-rolling-update', paramRef: { name: 'shop' }, validationActions: ['Deny'] },
  });
  expect(find('PodDisruptionBudget')).toMatchObject({
    spec: { maxUnavailable: 1, selector: { matchLabels: labels } },
  });
});

test.each([3, 5])('an update of %i pods never stops a second one, and otherwise continues', (replicas) => {
  for (let readyBits = 0; readyBits < 2 ** replicas; readyBits++) {
    const pods = Array.from({ length: replicas }, (_, ordinal) => (readyBits & (1 << ordinal)) !== 0);
    for (const [next, isReady] of pods.entries()) {
      const isReached = pods.slice(next + 1).every(Boolean);
      const isHarmless = !isReady || pods.every(Boolean);
      if (isReached)
        expect(mayDelete(CONTROLLER, pods, next), `pod ${next} of ${pods.join()}`).toBe(isHarmless);
    }
  }
});

test('an operator can delete any pod', () => {
  expect(mayDelete('admin', [false, true, true], 2)).toBe(true);
});

/** @param pods Whether each pod is ready. */
function mayDelete(username: string, pods: readonly boolean[], ordinal: number): boolean {
  const variables = {
    has: (value: unknown) => value !== undefined,
    request: { userInfo: { username } },
    oldObject: { status: { conditions: [{ type: 'Ready', status: pods[ordinal] ? 'True' : 'False' }] } },
    params: {
      spec: { replicas: pods.length },
      status: { readyReplicas: pods.filter(Boolean).length || undefined },
    },
  };
  // Apart from the macro `exists`, these expressions of CEL are also JavaScript.
  const holds = ({ expression }: Rule): boolean =>
    runInNewContext(expression.replace('.exists(each,', '.some((each) =>'), variables) === true;
  return !spec.matchConditions.every(holds) || spec.validations.every(holds);
}
