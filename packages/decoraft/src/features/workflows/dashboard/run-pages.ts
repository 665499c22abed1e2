/** The pages of one run: the run with its steps or its children, and one step. */
import { getErrorMessageWithoutCode } from '../../../toolkit/base/index.js';
import type { DashboardRequest } from '../../../toolkit/dashboard/index.js';
import { hasEnded, toJson } from '../../../toolkit/protocol/index.js';
import type { RegisteredMachine, Replica } from '../../../toolkit/state-machine/index.js';
import { Workflows } from '../engine/feature.js';
import { getTarget, isPending, type Journal, type Step } from '../engine/journal.js';
import { createRestartAction, listResolutions, listRunActions, listSignalActions } from './actions.js';
import {
  DURATION,
  ERROR,
  formatError,
  getStepState,
  linkToRun,
  type Page,
  readArguments,
  readOutcome,
  RESULT,
  RUNS,
  selectColumns,
  STARTED,
  STATE,
  summarizeRun,
  TONES,
} from './values.js';

type Facts = NonNullable<Page['facts']>;

const CHILDREN = 'children';
const MAX_DIAGNOSES = 100;

const FAILURES = { title: 'Failed attempts', type: 'count', tone: 'warn' } as const;
const ARGUMENTS = { title: 'Arguments', type: 'data' } as const;
const STEP_COLUMNS = {
  title: { title: 'Step' },
  state: STATE,
  undo: { title: 'Undo' },
  offsetMs: { title: 'Start', type: 'duration' },
  durationMs: DURATION,
  dueMs: { title: 'Due', type: 'time' },
  failures: FAILURES,
  args: ARGUMENTS,
  result: RESULT,
  error: { ...ERROR, title: 'Last error' },
} as const;
const CHILD_COLUMNS = {
  id: { title: 'Run' },
  title: { title: 'Step' },
  state: STATE,
  durationMs: DURATION,
  args: ARGUMENTS,
  result: RESULT,
  error: ERROR,
};

export class RunPages {
  readonly #replica: Replica;
  readonly #machine: RegisteredMachine;
  /**
   * The console polls a page. Without this cache, each poll would repeat an endless loop up to its time
   * limit.
   */
  readonly #diagnoses = new Map<string, Facts>();

  constructor(replica: Replica, machine: RegisteredMachine) {
    this.#replica = replica;
    this.#machine = machine;
  }

  /** @param part `children`, or the number of a step. */
  show(id: string, part: string | undefined, request: DashboardRequest): Page | undefined {
    const { machines } = this.#replica;
    const workflows = this.#replica.get(Workflows);
    const journal = workflows.findJournal(this.#machine.id, id);
    if (!journal) return this.#redirect(id, request);
    const showsChildren = part === CHILDREN;
    if (part !== undefined && !showsChildren) return this.#showStep(id, journal, Number(part), request.nowMs);
    const activeRelease = machines.activations.of(this.#machine.id)?.release ?? journal.release;
    const childCount = journal.steps.filter(isChild).length;
    const tabs = [
      { title: 'Steps', path: [RUNS, id], isCurrent: !showsChildren, count: journal.steps.length },
      { title: 'Children', path: [RUNS, id, CHILDREN], isCurrent: showsChildren, count: childCount },
    ];
    return {
      actions: [
        ...listRunActions(id, journal, activeRelease),
        ...listSignalActions(id, journal, this.#machine.operations.values()),
      ],
      facts: this.#listFacts(id, journal, request.nowMs),
      tabs: childCount > 0 ? tabs : [],
      ...(showsChildren ? this.#showChildren(journal, request) : showSteps(id, journal, request)),
    };
  }

  /** A split may have moved the run to another group. */
  #redirect(id: string, { path }: DashboardRequest): Page | undefined {
    const link = { ...linkToRun(this.#replica, this.#machine.name, id), path };
    if (link.group === undefined) return undefined;
    return { facts: [{ title: 'Not in this group', value: `Continue in the group ${link.group}`, link }] };
  }

  #listFacts(id: string, journal: Journal, nowMs: number): Facts {
    const { args, continued, order, parent, pause, principal, release, status } = journal;
    const run = summarizeRun(journal, nowMs);
    const fields = this.#replica.get(Workflows).listFields(this.#machine.id, id);
    return [
      { title: 'Run', value: id },
      { ...STATE, value: run.state },
      { title: 'Cancellation', value: order.includes('cancel') ? 'requested' : undefined },
      { title: 'Abort', value: order.includes('abort') ? 'requested' : undefined },
      { ...STARTED, value: run.startedMs },
      { ...DURATION, value: run.durationMs },
      { title: 'Started by', value: principal?.actor ?? principal?.id },
      { title: 'Release', value: release },
      { title: 'Continued as new', type: 'count', value: continued?.count },
      ...(parent ? [this.#describeRelative('Parent', parent.machine, parent.id)] : []),
      { title: 'Paused by', value: pause?.isByOperator && 'an operator' },
      { title: 'Paused at step', value: pause?.step },
      { title: 'Resumes', type: 'time', value: pause?.retryMs },
      { title: 'Reason', type: 'error', value: pause?.reason },
      ...this.#diagnose(id, journal),
      // These values are one line of JSON. The type `data` would indent them, and push the timeline off the
      // screen.
      { title: 'Arguments', value: toJson(args) },
      { title: 'Fields', value: fields.length > 0 ? toJson(Object.fromEntries(fields)) : undefined },
      { ...RESULT, value: 'result' in status ? status.result : undefined },
      { ...ERROR, value: 'error' in status ? formatError(status.error) : undefined },
    ];
  }

  #describeRelative(title: string, machine: string, id: string): Facts[number] {
    return { title, value: `${machine} ${id}`, link: linkToRun(this.#replica, machine, id) };
  }

  #diagnose(id: string, { order, pause, releaseId, steps, uuid }: Journal): Facts {
    if (!pause) return [];
    const key = [uuid, releaseId, order.length, steps.length, pause.step, pause.reason].join();
    const facts = this.#diagnoses.get(key) ?? [{ title: 'Source', value: this.#findSource(id) }];
    if (this.#diagnoses.size >= MAX_DIAGNOSES) this.#diagnoses.clear();
    this.#diagnoses.set(key, facts);
    return facts;
  }

  /** Returns the full error, if any, and the frames of the user's code. */
  #findSource(id: string): string | undefined {
    try {
      const { error, frames = [] } = this.#replica.get(Workflows).diagnose(this.#machine.id, id) ?? {};
      return [error, ...frames].filter(Boolean).join('\n') || undefined;
    } catch (thrown) {
      // The operator still needs the journal and the actions.
      return `The replay has failed: ${getErrorMessageWithoutCode(thrown)}`;
    }
  }

  #showChildren(journal: Journal, request: DashboardRequest): Page {
    const { hasMore, shown } = selectSteps(journal, request, isChild);
    const rows = shown.map(([number, step]) => {
      const { key: id = '' } = step;
      const values = { id, ...summarizeStep(journal, number, step, request.nowMs) };
      const child = isPending(step) ? this.#findChild(getTarget(step), id) : undefined;
      const current = child && {
        state: summarizeRun(child, request.nowMs).state,
        error: child.pause?.reason,
      };
      const link = linkToRun(this.#replica, getTarget(step), id);
      return { key: `${number}`, link, values: { ...values, ...current } };
    });
    return { table: { columns: selectColumns(CHILD_COLUMNS, rows), rows, hasMore } };
  }

  /** Returns `undefined` for a child in another part of a split group. */
  #findChild(workflow: string, id: string): Journal | undefined {
    const { machines } = this.#replica;
    const workflows = this.#replica.get(Workflows);
    const machine = [...machines.registered()].find(({ name }) => name === workflow);
    return machine && workflows.findJournal(machine.id, id);
  }

  #showStep(id: string, journal: Journal, number: number, nowMs: number): Page | undefined {
    const step = journal.steps[number];
    if (!step) return undefined;
    const { args, dueMs, durationMs, result, state, undo } = summarizeStep(journal, number, step, nowMs);
    return {
      actions: step.isDiscarded
        ? []
        : [...listResolutions(id, journal, number, step), createRestartAction(id, number)],
      facts: [
        { title: 'Step', value: step.name },
        isChild(step)
          ? this.#describeRelative('Child', getTarget(step), step.key!)
          : { title: 'Entity', value: step.key },
        { ...STATE, value: state },
        { title: 'Undo', value: undo },
        { ...STARTED, value: step.startedMs },
        { ...DURATION, value: durationMs },
        { ...FAILURES, value: step.failures },
        { title: step.call ? 'Next attempt' : 'Due', type: 'time', value: dueMs },
        { title: 'Last failure', type: 'error', value: step.lastFailure },
        { title: 'Idempotency key', value: step.idempotencyKey },
        { ...ARGUMENTS, value: args },
        { ...RESULT, value: result },
        { ...ERROR, value: readOutcome(step).error },
      ],
    };
  }
}

/** A child that was cancelled before its start has no ID. */
function isChild({ key, kind }: Step): boolean {
  return kind === 'child' && key !== undefined;
}

/** Returns the steps of one page with their numbers. `after` is the last number on the previous page. */
function selectSteps(
  { steps }: Journal,
  { after = '-1', limit }: DashboardRequest,
  isListed: (step: Step) => boolean,
) {
  const remaining = [...steps.entries()].filter(([number, step]) => number > Number(after) && isListed(step));
  return { shown: remaining.slice(0, limit), hasMore: remaining.length > limit };
}

function showSteps(id: string, journal: Journal, request: DashboardRequest): Page {
  const { hasMore, shown } = selectSteps(journal, request, () => true);
  const rows = shown.map(([number, step]) => ({
    key: `${number}`,
    path: [RUNS, id, `${number}`],
    values: summarizeStep(journal, number, step, request.nowMs),
    // A row has room for two buttons. The page of the step has all.
    actions: listResolutions(id, journal, number, step).filter(({ prompts }) => !prompts),
  }));
  const timeline = rows.map(({ values: { durationMs, offsetMs, state, title } }) => ({
    title,
    offsetMs,
    durationMs,
    tone: TONES[state],
  }));
  const columns = selectColumns(STEP_COLUMNS, rows);
  return { timeline, table: { columns, rows, hasMore, empty: 'The run has no steps.' } };
}

/** Returns the values for the {@link STEP_COLUMNS}. */
function summarizeStep({ createdMs, status }: Journal, number: number, step: Step, nowMs: number) {
  // A terminated run may leave steps pending. Their duration ends with the run.
  const untilMs = hasEnded(status) ? status.endedMs : nowMs;
  const isAwaited = isPending(step) && !hasEnded(status);
  const { error, result } = readOutcome(step);
  return {
    title: `${number}. ${step.name}`,
    state: getStepState(step, untilMs),
    undo: step.undoes === undefined ? step.hasUndo && 'has one' : `of step ${step.undoes}`,
    offsetMs: step.startedMs - createdMs,
    durationMs: (step.endedMs ?? (step.isDiscarded ? step.startedMs : untilMs)) - step.startedMs,
    dueMs: isAwaited && Number.isFinite(step.dueMs) ? step.dueMs : undefined,
    failures: step.failures,
    args: readArguments(step),
    result,
    error: error ?? step.lastFailure,
  };
}
