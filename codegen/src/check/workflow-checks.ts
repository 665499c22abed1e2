import {
  type ClassModel,
  getFirstName,
  type MachineModel,
  parseDeferredCall,
  type WorkflowModel,
} from '../model.js';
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
      'is not allowed in a workflow, which has only `run`, signals, queries, plain fields and helper methods',
    remedy:
      'Use @signal for input, and @qry for progress. Keep tables, events and indexes in a machine, and use a getter for a derived value.',
  },
  reserved: {
    code: 'workflow-form',
    message: 'has a name that belongs to `Workflow` or its client, as all names that begin with `$` do',
    remedy: 'Rename it.',
  },
  'run-twice': {
    code: 'step-not-run',
    message: 'may use the same step or generator twice, but only the first use runs it',
    remedy: 'Keep the result of the first `yield*` in a variable, or call the function again.',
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
    return [...faults, ...checkFields(machine), ...checkCalls(machine, machines)];
  });
}

/** A run computes its fields in each replay, and copies them to its entity under their names. */
function checkFields({ evolution, name, state }: MachineModel): readonly Finding[] {
  return state.fields.flatMap((field): Finding[] => {
    const place = { subject: `${name}.${field.name}`, position: field.position };
    if (field.isTable) return [{ ...FAULTS.member, ...place }];
    if (!Object.values(evolution.renamed).includes(field.name)) return [];
    const message = 'is renamed, but earlier runs would keep writing to the old name';
    const remedy = 'Remove @field, and list the old name in `static override readonly dropped`.';
    return [{ code: 'workflow-form', ...place, message, remedy }];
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

/** The compiler cannot tell commands, queries and other methods apart, and the step would pause its run. */
function checkCalls(
  { code, name, position }: MachineModel,
  machines: readonly MachineModel[],
): readonly Finding[] {
  return code.defers.map(parseDeferredCall).flatMap(({ kind, method, receiver }): Finding[] => {
    const members = machines.filter((each) => each.name === receiver).flatMap((each) => each.members);
    const found = members
      .filter((each) => getFirstName(each) === method)
      .map((each) => each.decorators[0]?.name);
    const expected = kind === 'query' ? 'qry' : 'cmd';
    if (members.length === 0 || method === '*' || found.includes(expected)) return [];
    const message = `calls ${receiver}.${method}, which is not a @${expected}`;
    const remedy = adviseStep(receiver, found[0]);
    return [{ code: 'step-not-a-command', position, subject: `${name}.run`, message, remedy }];
  });
}

function adviseStep(receiver: string, decorator: string | undefined): string {
  if (decorator === 'qry') return `It is a @qry, so write \`this.query(${receiver}, …)\`.`;
  if (decorator === 'cmd') return `It is a @cmd, so write \`this.call(${receiver}, …)\`.`;
  return 'Use `this.call` for a @cmd, `this.query` for a @qry, and `this.child` for the `run` of a workflow.';
}
