/** Connects, signs in, and shows the view that the fragment of the URL names: `#log/main`. */
import { render } from 'preact';
import { useLayoutEffect, useState } from 'preact/hooks';
import { ignoreRepeats } from '../../react/src/repeats.js';
import { type DashboardRecord, DATA_BROWSER } from '../src/toolkit/dashboard/index.js';
import { getRootGroup } from '../src/toolkit/protocol/index.js';
import { Badge, formatNumber, Placeholder } from './components.js';
import { type Connection, isRefusal, openConnection } from './connection.js';
import { settle, usePoll } from './hooks.js';
import { DASHBOARD_VIEW, parseLink, toDashboardLink, toLink } from './links.js';
import { readFrom, useAllGroups } from './other-nodes.js';
import { Call } from './views/call.js';
import { Dashboard } from './views/dashboard.js';
import { Faults } from './views/faults.js';
import { Log } from './views/log.js';
import { Members } from './views/members.js';
import { Messages } from './views/messages.js';
import { Methods } from './views/methods.js';
import { OfflineNotice } from './views/offline.js';
import { Health, Overview } from './views/overview.js';
import { Sessions, Timers, Versions } from './views/state.js';

const VIEWS = [
  ['Overview', Overview, 'The problems of the whole cluster, then its state.'],
  ['Methods', Methods, 'The methods and access rules that take the most time.'],
  ['Log', Log, 'The latest commands and their results, newest first.'],
  ['Call', Call, 'Run a command, or follow a query as it changes.'],
  ['Sessions', Sessions, 'Clients, their subscriptions, and unacknowledged events.'],
  ['Timers', Timers, 'Scheduled commands, in the order in which they fire.'],
  ['Releases', Versions, 'A machine switches when all nodes can run its new release.'],
  ['Nodes', Members, 'Add and remove nodes, or move the leadership.'],
  ['Messages', Messages, 'Messages and timers that have failed, or that wait.'],
  ['Faults', Faults, 'Calls that have run out of time, memory or stack, on any node.'],
] as const;

/** The key of each view. */
const SHORTCUTS = '123456789f';

const root = document.querySelector('#app')!;
const { dataset } = document.documentElement;
const icon = document.querySelector('link')!.href;
const token = sessionStorage.getItem('token');

const Brand = () => (
  <strong class="brand">
    <img src={icon} alt="" width={22} height={22} /> Decoraft
  </strong>
);

/** The token stays in this tab. */
function restartWith(next: string): void {
  if (next) sessionStorage.setItem('token', next);
  else sessionStorage.removeItem('token');
  location.reload();
}

function toggleTheme(): void {
  const isDark = dataset['theme']
    ? dataset['theme'] === 'dark'
    : matchMedia('(prefers-color-scheme: dark)').matches;
  localStorage.setItem('theme', (dataset['theme'] = isDark ? 'light' : 'dark'));
}

function handleShortcut(event: KeyboardEvent): void {
  const target = event.target as HTMLElement;
  if (event.ctrlKey || event.metaKey || event.altKey || document.querySelector('dialog[open]')) return;
  if (event.key === 'Escape') target.blur();
  if (target.matches('input, select, textarea')) return;
  const control = document.querySelector<HTMLElement>(`[aria-keyshortcuts="${CSS.escape(event.key)}"]`);
  if (!control) return;
  event.preventDefault();
  control.focus();
  control.click();
}

function SignIn({ reason }: { reason: string | undefined }) {
  return (
    <form
      class="card sign-in"
      onSubmit={(event) => {
        event.preventDefault();
        restartWith(event.currentTarget.querySelector('input')!.value.trim());
      }}
    >
      <Brand />
      <h1>Sign in</h1>
      <p>
        The console needs a token with the role decoraft:admin. Create one with the secret of the cluster:
      </p>
      <pre>npx decoraft token --for NAME --roles decoraft:admin</pre>
      <label>
        Token
        <input type="password" autocomplete="off" ref={(input) => input?.focus()} />
      </label>
      <button class="primary">Sign in</button>
      {token && (
        <p role="alert" class="bad">
          {reason}
        </p>
      )}
    </form>
  );
}

interface MenuProps {
  readonly groupName: string;
  readonly dashboards: readonly DashboardRecord[];
  readonly current: DashboardRecord | string | undefined;
}

function Menu({ current, dashboards, groupName }: MenuProps) {
  const [overview, ...others] = VIEWS.map(([name], at) => (
    <a
      href={toLink(name, groupName)}
      aria-current={name === current && 'page'}
      aria-keyshortcuts={SHORTCUTS[at]}
    >
      {name}
      <kbd class="optional" aria-hidden>
        key {SHORTCUTS[at]}
      </kbd>
    </a>
  ));
  const renderDashboard = (dashboard: DashboardRecord) => {
    const { machine, problemCount, problems, title } = dashboard;
    const isAmbiguous = dashboards.some((other) => other !== dashboard && other.title === title);
    return (
      <a href={toDashboardLink(dashboard)} aria-current={dashboard === current && 'page'}>
        <span>{isAmbiguous ? machine : title}</span>
        {problems[0] && <Badge tone={problems[0].tone}>{formatNumber(problemCount)}</Badge>}
      </a>
    );
  };
  return (
    <nav>
      {overview}
      {dashboards.map(renderDashboard)}
      <hr />
      {others}
    </nav>
  );
}

function App(connection: Connection) {
  const { cluster } = connection;
  const [hash, setHash] = useState(location.hash);
  const { dashboards, hosts, overview } = useAllGroups(connection);
  const health = usePoll(() => connection.service.health());
  const { error, value: node } = overview;
  const { groupName, machine, path, view } = parseLink(hash);
  const isDashboard = view === DASHBOARD_VIEW;
  const [viewName, View, summary] = VIEWS.find(([name]) => name.toLowerCase() === view) ?? VIEWS[0];
  const listed = dashboards.value?.filter((each) => each.group === groupName) ?? [];
  const own = [...listed, { ...DATA_BROWSER, group: groupName }];
  const dashboard = own.find((each) => isDashboard && each.machine === machine);
  const title = isDashboard ? (dashboard?.title ?? machine) : viewName;
  const group = node?.groups.find(({ name }) => name === groupName);
  const host = hosts.get(groupName);
  const props = node &&
    group && {
      ...(host ? readFrom(connection, host) : connection),
      cluster: cluster.group(getRootGroup(group.name)),
      node,
      group,
      health,
      dashboards,
    };
  useLayoutEffect(() => addEventListener('hashchange', () => setHash(location.hash)), []);
  useLayoutEffect(() => {
    document.title = `${title} · ${node?.id ?? location.host} · Decoraft`;
    if (!isRefusal(error)) return;
    void cluster.close();
    queueMicrotask(() => render(<SignIn reason={error?.message} />, root));
  });
  return (
    <div class="app">
      <header>
        <Brand />
        <select
          aria-label="Group"
          aria-keyshortcuts="g"
          value={groupName}
          onChange={(event) => (location.hash = toLink(viewName, event.currentTarget.value))}
        >
          {node?.groups.map(({ name }) => (
            <option>{name}</option>
          ))}
        </select>
        <span class="status" role="status">
          {error ? <Badge tone="bad">Offline</Badge> : node && <Health health={health} />}
          <span class="optional muted">{node && `as seen by node ${host ?? node.id}`}</span>
        </span>
        {token && <button onClick={() => restartWith('')}>Sign out</button>}
        <button
          aria-label="Light or dark"
          title="Light or dark (t)"
          aria-keyshortcuts="t"
          onClick={toggleTheme}
        >
          ◐
        </button>
      </header>
      <Menu groupName={groupName} dashboards={own} current={isDashboard ? dashboard : viewName} />
      <main key={`${view}/${groupName}/${machine}/${host}`} class={error && 'stale'}>
        {props && dashboard ? (
          <Dashboard {...props} dashboard={dashboard} path={path} />
        ) : (
          <>
            <h1>{title}</h1>
            <p class="muted">{!isDashboard && summary}</p>
            {!props && (
              <Placeholder source={overview}>
                No node that responds hosts the group {groupName}. Choose another one above.
              </Placeholder>
            )}
            {props && isDashboard && (
              <Placeholder source={dashboards}>This group has no dashboard {machine}.</Placeholder>
            )}
            {props && !isDashboard && <View {...props} />}
          </>
        )}
      </main>
      {error && <OfflineNotice node={node} />}
    </div>
  );
}

async function start(): Promise<void> {
  const { error, value } = await settle(openConnection(token));
  if (value) return render(<App {...value} />, root);
  if (isRefusal(error)) return render(<SignIn reason={error?.message} />, root);
  render(<Placeholder source={{ error }} />, root);
  setTimeout(() => void start(), 1_000);
}

dataset['theme'] = localStorage.getItem('theme') ?? '';
addEventListener('keydown', handleShortcut);
ignoreRepeats();
render(<Placeholder source={{}} />, root);
await start();
