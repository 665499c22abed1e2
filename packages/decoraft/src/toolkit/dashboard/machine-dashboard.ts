import { type Clock, DecoraftError, withTimeout } from '../base/index.js';
import type { HostPorts, RaftNode } from '../host/index.js';
import { machineId, type OperationId } from '../protocol/index.js';
import { decodeValue, encodeValue } from '../rpc/index.js';
import type { RegisteredMachine, Replica } from '../state-machine/index.js';
import { type AnyMachine, type Dashboard, type DashboardQueries, findDashboard } from './dashboard.js';
import { createDataBrowser } from './data-browser.js';
import { type DashboardOwner, shorten, toPageRecord } from './pages.js';
import { DATA_BROWSER, MAX_ROWS, type PageRecord, type PageSelection } from './records.js';
import { Survey } from './survey.js';

const PAGE_TIMEOUT_MS = 5_000;
const CATCH_UP_TIMEOUT_MS = 750;
const SURVEY_TIMEOUT_MS = 30_000;
/** A longer survey continues in the background, and its caller receives the previous one. */
const SURVEY_WAIT_MS = 1_000;
const MAX_SURVEY_AGE_MS = 300_000;
/** A survey is reused for this multiple of its duration, which limits its share of the processor. */
const REUSE_FACTOR = 4;
const SUBJECTS_PER_TURN = 1_000;

/** One group on this node. Implemented by `GroupStatus`. */
export interface DashboardGroup {
  readonly group: string;
  readonly servingNode: RaftNode | undefined;
  readonly replica: Replica;
  readonly ports: HostPorts;
  readonly parts: readonly DashboardSource[];
}

/** A feature that shows machines which declare no dashboard themselves. */
export interface DashboardSource {
  findDashboard?(machine: RegisteredMachine): Dashboard<AnyMachine> | undefined;
}

/** The work of one page or survey. Both members reject once its time is up. */
interface Reading {
  readonly queries: DashboardQueries<AnyMachine>;
  readonly nextTurn: () => Promise<void>;
}

const instances = new WeakMap<RegisteredMachine, MachineDashboard>();

/**
 * Returns the dashboards of a group's machines. The service and `/metrics` share them, with their surveys.
 */
export function listDashboards(group: DashboardGroup): readonly MachineDashboard[] {
  return [...group.replica.machines.registered()].flatMap((machine) => {
    const definition = findDefinition(group, machine);
    if (!definition?.page && !definition?.survey) return [];
    const dashboard = instances.get(machine) ?? new MachineDashboard(group, machine, definition);
    instances.set(machine, dashboard);
    return dashboard;
  });
}

function findDefinition(
  { parts }: DashboardGroup,
  machine: RegisteredMachine,
): Dashboard<AnyMachine> | undefined {
  const [ofFeature] = parts.flatMap((part) => part.findDashboard?.(machine) ?? []);
  if (ofFeature) return ofFeature;
  // The queries of a dashboard have no key.
  return machine.hasKeys ? undefined : findDashboard(machine.instance);
}

/** Returns the data browser of a group, which belongs to no machine. */
export function openDataBrowser(group: DashboardGroup): MachineDashboard {
  const owner = {
    id: machineId(DATA_BROWSER.machine),
    name: DATA_BROWSER.machine,
    operations: new Map(),
    types: {},
    version: 1,
  };
  return new MachineDashboard(group, owner, createDataBrowser(group.replica, group.ports.clock));
}

/** Runs the dashboard of one machine on this node's replica, within limits of time and size. */
export class MachineDashboard {
  readonly definition: Dashboard<AnyMachine>;
  readonly #group: DashboardGroup;
  readonly #machine: DashboardOwner;
  readonly #clock: Clock;
  #running: { readonly survey: Survey; readonly ended: Promise<void> } | undefined;
  /** With monotonic times. */
  #latest: { readonly survey: Survey; readonly endedMs: number; readonly expiryMs: number } | undefined;

  constructor(group: DashboardGroup, machine: DashboardOwner, definition: Dashboard<AnyMachine>) {
    this.definition = definition;
    this.#group = group;
    this.#machine = machine;
    this.#clock = group.ports.clock;
  }

  get name(): string {
    return this.#machine.name;
  }

  /** Takes up to 1 s, needs no leader, and never rejects: an error is a problem of the result. */
  async survey(): Promise<Survey> {
    if (this.#latest && this.#clock.monotonicMs() < this.#latest.expiryMs) return this.#latest.survey;
    const { ended, survey } = (this.#running ??= this.#startSurvey());
    await this.#endsWithin(SURVEY_WAIT_MS, ended);
    const latest = this.#latest;
    return latest && this.#clock.monotonicMs() - latest.endedMs < MAX_SURVEY_AGE_MS ? latest.survey : survey;
  }

  /** @throws DecoraftError `NotFound` for an unknown path; the errors of the dashboard. */
  async readPage({ after, path, search = '', ...dataSelection }: PageSelection): Promise<PageRecord> {
    const isStale = !(await this.#catchUp());
    const request = {
      ...dataSelection,
      path,
      after,
      search,
      limit: MAX_ROWS,
      nowMs: this.#getNode().logClock.now(),
    };
    const page = await this.#read(PAGE_TIMEOUT_MS, async ({ nextTurn, queries }) => {
      await nextTurn();
      return this.definition.page ? this.definition.page(queries, request) : {};
    });
    const source = { machine: this.#machine, replica: this.#group.replica };
    if (page) return { ...toPageRecord(page, source), nowMs: request.nowMs, isStale };
    const name = shorten(path.join(' '), 200);
    throw new DecoraftError('NotFound', `${this.name} has no page '${name}'; start at its first page`);
  }

  #startSurvey(): { readonly survey: Survey; readonly ended: Promise<void> } {
    const survey = new Survey(this.definition);
    const startedMs = this.#clock.monotonicMs();
    const addAll = async ({ nextTurn, queries }: Reading): Promise<void> => {
      await nextTurn();
      const nowMs = this.#getNode().logClock.now();
      for await (const subject of this.definition.survey?.(queries, nowMs) ?? []) {
        survey.add(subject);
        if (survey.subjectCount % SUBJECTS_PER_TURN === 0) await nextTurn();
      }
    };
    const ended = this.#read(SURVEY_TIMEOUT_MS, addAll)
      .then(
        () => survey.complete(),
        (thrown: unknown) => survey.fail(thrown),
      )
      .finally(() => {
        const endedMs = this.#clock.monotonicMs();
        this.#latest = { survey, endedMs, expiryMs: endedMs + REUSE_FACTOR * (endedMs - startedMs) };
        this.#running = undefined;
      });
    return { survey, ended };
  }

  /** Returns whether `work` has succeeded in time. */
  #endsWithin(timeoutMs: number, work: Promise<void>): Promise<boolean> {
    return withTimeout(this.#clock, timeoutMs, work, () => new Error('timed out')).then(
      () => true,
      () => false,
    );
  }

  /** Returns whether this node has applied all committed entries, so that a page shows the last action. */
  async #catchUp(): Promise<boolean> {
    const node = this.#getNode();
    const caller = { isAwaited: true };
    const hasCaughtUp = await this.#endsWithin(CATCH_UP_TIMEOUT_MS, node.reads.linearize('round', caller));
    caller.isAwaited = false;
    return hasCaughtUp;
  }

  async #read<Result>(timeoutMs: number, work: (reading: Reading) => Promise<Result>): Promise<Result> {
    const { ports, replica } = this.#group;
    const { id, name, operations, version } = this.#machine;
    let hasEnded = false;
    const createError = (): DecoraftError =>
      new DecoraftError('DeadlineExceeded', `the dashboard of ${name} took more than ${timeoutMs} ms`);
    const nextTurn = async (): Promise<void> => {
      await new Promise<void>((resolve) => ports.soon(resolve));
      while (this.#getNode().snapshots.whenRestored()) await this.#getNode().snapshots.whenRestored();
      if (hasEnded) throw createError();
    };
    const query = async (operation: number, args: readonly unknown[]): Promise<unknown> => {
      await nextTurn();
      const outcome = replica.query({
        machine: id,
        operation: operation as OperationId,
        args: encodeValue(args),
      });
      if (outcome.kind === 'value') return decodeValue(outcome.value);
      const isOutdated = (replica.machines.activations.of(id)?.activated.version ?? version) < version;
      const hint = isOutdated
        ? `; the dashboard needs the newest release of ${name}, so finish the upgrade`
        : '';
      throw new DecoraftError(outcome.code, `${outcome.message}${hint}`);
    };
    const queries: DashboardQueries<AnyMachine> = Object.fromEntries(
      [...operations.values()]
        .filter(({ kind }) => kind === 'qry')
        .map((operation) => [operation.name, (...args) => query(operation.id, args)]),
    );
    try {
      return await withTimeout(this.#clock, timeoutMs, work({ queries, nextTurn }), createError);
    } finally {
      hasEnded = true;
    }
  }

  #getNode(): RaftNode {
    const { group, servingNode } = this.#group;
    servingNode?.verification.assertUsable();
    if (servingNode) return servingNode;
    throw new DecoraftError('Unavailable', `group ${group} does not run on this node; use another node`);
  }
}
