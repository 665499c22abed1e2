import { type ClassModel, getFirstName, type MachineModel, type WorkflowModel } from '../model.js';
import type { Finding } from '../problem.js';

const FAULTS: Readonly<
  Record<WorkflowModel['faults'][number]['kind'], Pick<Finding, 'code' | 'message' | 'remedy'>>
> = {
  'no-run': {
    code: 'workflow-form',
    message: 'is missing, or is not a generator with @workflow',
    remedy:
      'Write `@workflow *run(…): Steps<Result> { … }`, without `async`, and with `yield*` for `await`. Each workflow is a class of its own.',
  },
  member: {
    code: 'workflow-form',
    message:
      'is a field, an operation or a reserved name, but a workflow has only `run`, signals and helper methods',
    remedy:
      'Keep values in local variables, and shared state in a machine. Use @signal for input, and other names for helpers.',
  },
  'not-run': {
    code: 'step-not-run',
    message: 'creates a step, but does not run it',
    remedy: 'Write `yield*` before it. For a list of steps, write `yield* this.all(…)`.',
  },
};

export function checkWorkflows(classes: readonly ClassModel[]): readonly Finding[] {
  const machines = classes.filter((model) => model.kind === 'machine');
  return machines.flatMap((machine) => {
    if (!machine.workflow) return checkAliases(machine);
    const faults = machine.workflow.faults.map(({ kind, member, position }) => ({
      ...FAULTS[kind],
      subject: `${machine.name}.${member}`,
      position,
    }));
    return [...faults, ...checkCalls(machine, machines)];
  });
}

function checkAliases({ members, name }: MachineModel): readonly Finding[] {
  return members.flatMap((member) =>
    member.decorators
      .filter(({ alias }) => alias)
      .map(({ alias, position }): Finding => ({
        code: 'decorator-misplaced',
        position,
        subject: `${name}.${member.name}`,
        message: `is decorated with @${alias}, which is for workflows`,
        remedy: 'Move it to a class that extends Workflow.',
      })),
  );
}

/** The compiler cannot tell a command from another method, and the step would wait for a release that has it. */
function checkCalls(
  { code, name, position }: MachineModel,
  machines: readonly MachineModel[],
): readonly Finding[] {
  const isMistake = (call: string): boolean => {
    const [receiver, method] = call.split('.');
    const members = machines.filter((each) => each.name === receiver).flatMap((each) => each.members);
    return (
      members.length > 0 &&
      method !== '*' &&
      !members.some((each) => getFirstName(each) === method && each.decorators[0]?.name === 'cmd')
    );
  };
  return code.defers.filter(isMistake).map((call) => ({
    code: 'step-not-a-command',
    position,
    subject: `${name}.run`,
    message: `calls ${call}, which is not a @cmd`,
    remedy:
      'To read a machine, return the value from a `@cmd({ internal: true })`. For another workflow, call its `start`.',
  }));
}
