import { DecoraftError } from '../base/index.js';
import { rpc, RpcService } from '../service/index.js';
import { type DashboardGroup, listDashboards, openDataBrowser } from './machine-dashboard.js';
import type { DashboardRecord, PageRecord, PageSelection } from './records.js';

/** Serves the dashboards of this node's machines. Changes nothing: callers run the commands of actions. */
export class Dashboards extends RpcService {
  static override readonly roles = ['decoraft:admin'];

  readonly #groups: () => readonly DashboardGroup[];

  constructor(groups: () => readonly DashboardGroup[]) {
    super();
    this.#groups = groups;
  }

  /** An open console must not slow down the promises of the whole process. */
  override get ignoresContext(): boolean {
    return true;
  }

  /** Returns the dashboards of all groups, with their problems. Takes up to 1 s. */
  @rpc list(): Promise<readonly DashboardRecord[]> {
    const records = this.#groups().flatMap((group) =>
      listDashboards(group).map(async (dashboard) => {
        const { description = '', title } = dashboard.definition;
        const { figures, problemCounts, problems } = await dashboard.survey();
        const problemCount = problemCounts.bad + problemCounts.warn;
        const machine = dashboard.name;
        const record = { group: group.group, machine, title, description, figures, problems, problemCount };
        return 'hasRuns' in dashboard.definition ? { ...record, hasRuns: true } : record;
      }),
    );
    return Promise.all(records);
  }

  /** Returns a page with up to 50 rows, also of `DATA_BROWSER`. Takes up to 6 s. */
  @rpc page(group: string, machine: string, selection: PageSelection): Promise<PageRecord> {
    const hosted = this.#groups().filter((each) => each.group === group);
    const dashboard = hosted
      .flatMap((each) => [...listDashboards(each), openDataBrowser(each)])
      .find(({ name }) => name === machine);
    if (dashboard) return dashboard.readPage(selection);
    throw new DecoraftError('NotFound', `this node has no dashboard ${machine} in group ${group}`);
  }
}
