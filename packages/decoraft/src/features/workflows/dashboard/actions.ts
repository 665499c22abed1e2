/** The buttons of a run and of its steps. The run checks each action again: see `intervention.ts`. */
import { describeSchema, hasEnded, type Operation } from '../../../toolkit/protocol/index.js';
import type { AnyMachine, DashboardAction } from '../../../toolkit/dashboard/index.js';
import { isPending, type Journal, type Step } from '../engine/journal.js';
import { CONSEQUENCES, isSignal } from './run-control.js';

type Action = DashboardAction<AnyMachine>;

export function listRunActions(id: string, journal: Journal, activeRelease: number): readonly Action[] {
  if (hasEnded(journal.status)) return [];
  const actions: Action[] = [];
  if (journal.pause) actions.push({ name: 'resume', title: 'Resume', command: ['manage', id, 'resume'] });
  else actions.push({ name: 'pause', title: 'Pause', command: ['manage', id, 'pause'] });
  if (journal.release !== activeRelease) {
    const title = `Upgrade to release ${activeRelease}`;
    actions.push(
      { name: 'check', title: 'Check upgrade', command: ['manage', id, 'upgrade', { isDryRun: true }] },
      { name: 'upgrade', title, command: ['manage', id, 'upgrade'] },
    );
  }
  if (!journal.order.includes('cancel'))
    actions.push({
      name: 'cancel',
      title: 'Cancel run',
      command: ['cancel', id],
      warning: CONSEQUENCES.cancel,
    });
  return [
    ...actions,
    { name: 'abort', title: 'Abort', command: ['manage', id, 'abort'], warning: CONSEQUENCES.abort },
    { name: 'terminate', title: 'Terminate', command: ['terminate', id], warning: CONSEQUENCES.terminate },
  ];
}

export function listSignalActions(
  id: string,
  { status }: Journal,
  operations: Iterable<Operation>,
): readonly Action[] {
  if (hasEnded(status)) return [];
  return [...operations].filter(isSignal).map(({ name, parameters, rest }) => {
    // The first parameter is the ID of the run.
    const entered = [...parameters.slice(1), ...(rest ? [rest] : [])];
    return {
      name: `signal-${name}`,
      title: `Send ${name}`,
      command: [name, id],
      warning: `The run ${id} receives the signal ${name} in your name.`,
      prompts: entered.map((parameter) => `${parameter.name}: ${describeSchema(parameter.schema)}`),
    };
  });
}

/** Returns the ways to end or retry a step that has no certain outcome. */
export function listResolutions(
  id: string,
  { status }: Journal,
  number: number,
  step: Step,
): readonly Action[] {
  const isUnknown = step.outcome?.kind === 'unknown' && !step.isDiscarded;
  if (hasEnded(status) || !(isPending(step) || isUnknown)) return [];
  const resolve = (name: string, title: string): Action => ({
    name,
    title,
    command: ['resolveStep', id, number, name],
  });
  const actions: Action[] = [];
  const hasFailed = isUnknown || step.block !== undefined || step.failures !== undefined;
  if (hasFailed && (step.call || step.block === 'refused')) actions.push(resolve('retry', 'Retry'));
  if (step.call || step.block) {
    const warning = CONSEQUENCES.resolve;
    actions.push(
      { ...resolve('complete', 'Complete'), warning, prompts: ['The result, as JSON'] },
      { ...resolve('reject', 'Reject'), warning, prompts: ['The code of the error'] },
    );
  }
  const warning = `${step.name} throws Indeterminate in the run ${id}, which may then compensate. A call may have had its effect, or may still have it.`;
  return [...actions, { ...resolve('fail', 'Fail'), warning }];
}

export function createRestartAction(id: string, step: number): Action {
  const command = ['manage', id, 'restart', { step }] as const;
  return { name: 'restart', title: 'Restart from here', command, warning: CONSEQUENCES.restart };
}
