/**
 * # React hooks, for browsers
 *
 * Hooks for React 18 and 19. They take the methods of generated clients, so they need no provider. Create a
 * client outside of components, or in `useMemo`.
 */
import type { PageRequest } from 'decoraft';
import {
  type Cluster,
  type ConnectionStatus,
  createLiveList,
  DecoraftError,
  getLiveQuery,
  type LiveQuery,
  type LiveSnapshot,
  Secret,
  type Unsubscribe,
} from 'decoraft/client';
import type { ListPage, LiveListState } from 'decoraft/generated/client';
import {
  type SyntheticEvent,
  useCallback,
  useEffect,
  useInsertionEffect,
  useMemo,
  useReducer,
  useRef,
  useState,
  useSyncExternalStore,
} from 'react';
import { onClusterEvent, onReset } from './cluster-events.js';
import { Drafts } from './drafts.js';
import { type Edit, type EditableRow, type EditOptions, Edits } from './edits.js';
import { Hold, isServer } from './hold.js';
import { clearErrors, onAction } from './last-action.js';
import { useLeaveWarning } from './page-guards.js';
import { joinEvent } from './shared-event.js';

export type { LiveListState } from 'decoraft/generated/client';
export type { Draft } from './drafts.js';
export type { EditableRow, EditOptions } from './edits.js';
export { clearErrors } from './last-action.js';
export { confirmLeaving, useLeaveWarning } from './page-guards.js';
export { ignoreRepeats } from './repeats.js';

type Method<Args extends readonly unknown[], Result> = (...args: Args) => Promise<Result>;

const LOADING = { status: 'loading' } as const;

const LOADING_LIST: LiveListState<never> = {
  items: [],
  status: 'loading',
  error: undefined,
  hasMore: false,
  isLoadingMore: false,
  loadMore: () => undefined,
};

/**
 * Returns `{ status, value, error }` of a query, and renders again when they change. Arguments are compared
 * by value. The status is `loading` on a server and during hydration.
 *
 * @throws DecoraftError `InvalidArgument` unless `query` is a query of a generated client, such as
 *   `boards.get`.
 */
export function useLive<Args extends readonly unknown[], Value>(
  query: Method<Args, Value>,
  ...args: NoInfer<Args>
): LiveSnapshot<Value> {
  const { getSnapshot, subscribe } = useLiveQuery(query, args);
  return useSyncExternalStore(subscribe, getSnapshot, () => LOADING);
}

/**
 * Like {@link useLive}, but returns the value. Suspends until there is one, and throws errors to the nearest
 * error boundary. A streaming server render waits for a live value, and throws `Unavailable` after 30 s.
 */
export function useSuspenseLive<Args extends readonly unknown[], Value>(
  query: Method<Args, Value>,
  ...args: NoInfer<Args>
): Value {
  const live = useLiveQuery(query, args);
  const { error, status, value } = useSyncExternalStore(live.subscribe, live.getSnapshot, live.getSnapshot);
  // The component has subscribed by itself now.
  useEffect(() => Hold.find(live)?.endSoon(), [live]);
  if (status === 'failed') throw error;
  let hold = Hold.find(live);
  // A server renders once, so a value from an earlier request would never be corrected.
  const isOutdated = status === 'stale' && isServer() && !hold?.hasResult;
  if (status === 'loading' || isOutdated) {
    hold ??= new Hold(live);
    hold.use();
    throw hold.error ?? hold.promise;
  }
  hold?.use();
  return value;
}

/**
 * Returns a live list that grows page by page, and neither loses nor repeats items at the borders of its pages.
 * Arguments are compared by value; other ones start a new list. The status is `loading` on a server.
 *
 * @param query An `@index`, or a query that passes its last argument to `page` of a table.
 * @param args The last one has the `limit`: the number of items that are loaded at first, and by each `loadMore()`.
 * @throws DecoraftError `InvalidArgument` unless `query` is a query of a generated client.
 * @example
 * ```ts
 * const { items, hasMore, loadMore } = useLiveList(orders.byStatus, { prefix: ['paid'], limit: 50 });
 * ```
 */
export function useLiveList<Args extends readonly [...unknown[], PageRequest], Item>(
  query: Method<Args, ListPage<Item>>,
  ...args: NoInfer<Args>
): LiveListState<Item> {
  const key = JSON.stringify(args, toComparable);
  const { getSnapshot, subscribe } = useMemo(() => createLiveList(query, ...args), [query, key]);
  return useSyncExternalStore(subscribe, getSnapshot, () => LOADING_LIST);
}

/**
 * A live list with its unsaved edits. Each method shows its edit at once, and calls `command` after the earlier edits
 * of that row have succeeded. Its promise resolves with true when the edit is saved, and with false when it is
 * discarded. It rejects if the cluster refuses the edit. Ignoring it causes no unhandled rejection.
 */
export interface EditableList<Item> extends Omit<LiveListState<Item>, 'items' | 'error'> {
  /** A row with unsaved edits or a draft stays, even if the query no longer returns its item. */
  readonly rows: readonly EditableRow<Item>[];
  /** The error of the query. Otherwise the last refusal of an edit, until the next action on the page. */
  readonly error: DecoraftError | undefined;
  /** Shows a new item at the top, until the query returns it. */
  readonly add: (item: Item, command: () => Promise<unknown>) => Promise<boolean>;
  readonly change: (item: Item, changes: Partial<Item>, command: () => Promise<unknown>) => Promise<boolean>;
  /** Also succeeds if the entity of the command no longer exists. */
  readonly remove: (item: Item, command: () => Promise<unknown>) => Promise<boolean>;
  /** Opens an editor: the row has a `draft` until the user saves or cancels it. */
  readonly edit: (item: Item) => void;
}

/**
 * Like {@link useLiveList}, for a list that the user edits. A row is `pending` until its command has succeeded. If the
 * cluster refuses the command, as when it throws, the edit is undone. After any other failure, such as a timeout, the
 * row stays as `failed`. The browser warns before it leaves a page with such rows.
 *
 * Unsaved edits and drafts outlast a change of `args`, and are hidden while their user is logged out. They end with the
 * component, and when another user logs in.
 *
 * @throws DecoraftError `InvalidArgument` unless `query` is a query of a generated client.
 * @example
 * ```ts
 * const list = useEditableList(team.tasks, [{ limit: 50 }], { getKey: ({ key }) => key, isIdempotent: true });
 * const finish = (task: Task) => list.change(task, { isDone: true }, () => tasks.get(task.key).setDone(true));
 * ```
 */
export function useEditableList<Args extends readonly [...unknown[], PageRequest], Item>(
  query: Method<Args, ListPage<Item>>,
  args: NoInfer<Args>,
  options: NoInfer<EditOptions<Item>>,
): EditableList<Item> {
  const { error, items, ...list } = useLiveList(query, ...args);
  const [refusal, setRefusal] = useState<DecoraftError>();
  const [, renderAgain] = useReducer((count: number) => count + 1, 0);
  const latest = useLatest({ query, args, options, items });
  const [edits] = useState(() => {
    // The live query may lag after the reply. Without this, the row would briefly return to its old state.
    const onSaved = (update: (items: readonly Item[]) => readonly Item[]): void => {
      const live = getLiveQuery(latest.current.query)(...latest.current.args);
      live.optimistic(Promise.resolve(), (page) => ({ ...page, items: update(page.items) }));
    };
    const getOptions = (): EditOptions<Item> => latest.current.options;
    return new Edits({ getOptions, onSaved, onRefused: setRefusal, onChanged: renderAgain });
  });
  const [drafts] = useState(() => {
    const getKey = (item: Item): string | number => latest.current.options.getKey(item);
    return new Drafts<Item>({
      getKey,
      findSaved: (key) => latest.current.items.find((item) => getKey(item) === key),
      submit: (edit) => latestSubmit.current(edit),
      onChanged: renderAgain,
    });
  });
  useEffect(() => onAction(() => setRefusal(undefined)), []);
  useEffect(
    () =>
      onReset(query, (reset) => {
        if (reset.reason === 'userChanged') drafts.clear();
        edits.handleReset(reset);
        setRefusal(undefined);
      }),
    [query, edits, drafts],
  );
  useLeaveWarning(edits.hasUnsaved || drafts.hasUnsaved);
  const rows = edits.isLoggedOut ? [] : drafts.addTo(edits.getRows(items));
  const submit = (edit: Edit<Item>): Promise<boolean> => edits.submit(edit, rows);
  const latestSubmit = useLatest(submit);
  return {
    ...list,
    rows,
    error: error ?? refusal,
    add: (item, command) => submit({ kind: 'add', item, command }),
    change: (item, changes, command) => submit({ kind: 'change', item, changes, command }),
    remove: (item, command) => submit({ kind: 'remove', item, command }),
    edit: (item) => drafts.open(item, rows),
  };
}

/**
 * Shows a changed copy of a live query's value until the result of the command has arrived. A live list with the same
 * arguments is updated as one page that has all loaded `items`.
 */
export type OptimisticUpdate = <Value>(query: LiveQuery<Value>, update: (value: Value) => Value) => void;

/** Options of {@link useCommand} and {@link useAction}. */
export interface CommandOptions<Args extends readonly unknown[]> {
  /** Called with the arguments of each run. See `LiveQuery.optimistic`. */
  readonly optimistic?: (update: OptimisticUpdate, ...args: Args) => void;
}

export interface CommandState<Args extends readonly unknown[], Result> {
  /** Calls the command. Equal in every render. Ignoring its promise causes no unhandled rejection. */
  readonly run: Method<Args, Result>;
  /** Whether any run has not settled yet. */
  readonly isPending: boolean;
  /** The last failure, until the next run, or until the user or the cluster changes. */
  readonly error: DecoraftError | undefined;
}

/** Returns a function that calls a command, and the state of its calls. */
export function useCommand<Args extends readonly unknown[], Result>(
  command: Method<Args, Result>,
  options: NoInfer<CommandOptions<Args>> = {},
): CommandState<Args, Result> {
  return useCalls(command, options).state;
}

/**
 * Like {@link useCommand}, for a click or a form. Its `error` also ends when the user starts any other action on the
 * page: another `useAction`, or an edit of {@link useEditableList}.
 *
 * @param action A command, or any other asynchronous function. If that throws, its error is the `cause` of `error`.
 */
export function useAction<Args extends readonly unknown[], Result>(
  action: Method<Args, Result>,
  options: NoInfer<CommandOptions<Args>> = {},
): CommandState<Args, Result> {
  const { clearError, state } = useCalls(action, options);
  useEffect(() => onAction(clearError), [clearError]);
  const run = useCallback(
    (...args: Args) => {
      clearErrors();
      return state.run(...args);
    },
    [state.run],
  );
  return { ...state, run };
}

/** The result of {@link useForm}. */
export interface FormState extends Omit<CommandState<[], unknown>, 'run'> {
  /** The `onSubmit` of the form. Does nothing while an earlier submission is pending. */
  readonly submit: (event: SyntheticEvent<HTMLFormElement>) => void;
}

/**
 * Like {@link useAction}, for a form with uncontrolled inputs. The form needs no `disabled`, which would take the focus
 * from its inputs. A failure keeps the texts. A success resets the form, except for text that the user has typed since.
 *
 * @param action Receives the text of each input by its name.
 */
export function useForm(action: (fields: Record<string, string>) => Promise<unknown>): FormState {
  const { run, ...state } = useAction(async (form: HTMLFormElement) => {
    const fields = readFields(form);
    await action(fields);
    clearSent(form, fields);
  });
  const submit: FormState['submit'] = (event) => {
    event.preventDefault();
    if (!state.isPending) void run(event.currentTarget);
  };
  return { ...state, submit };
}

function clearSent(form: HTMLFormElement, sent: Readonly<Record<string, string>>): void {
  if (JSON.stringify(readFields(form)) === JSON.stringify(sent)) return form.reset();
  form.querySelectorAll<HTMLInputElement>('[name]:read-write').forEach((input) => {
    const text = sent[input.name];
    if (text && input.value.startsWith(text)) input.value = input.value.slice(text.length);
  });
}

function readFields(form: HTMLFormElement): Record<string, string> {
  const fields: Record<string, string> = {};
  new FormData(form).forEach((value, name) => {
    if (typeof value === 'string') fields[name] = value;
  });
  return fields;
}

function useCalls<Args extends readonly unknown[], Result>(
  command: Method<Args, Result>,
  options: CommandOptions<Args>,
): { state: CommandState<Args, Result>; clearError: () => void } {
  const [pending, setPending] = useState(0);
  const [error, setError] = useState<DecoraftError>();
  const clearError = useCallback(() => setError(undefined), []);
  const latest = useLatest({ command, options });
  // The error may quote the data of the former user.
  useEffect(() => onReset(command, clearError), [command, clearError]);
  const run = useCallback(
    (...args: Args) => {
      const result = latest.current.command(...args);
      setPending((count) => count + 1);
      setError(undefined);
      void result
        .catch((thrown: unknown) => setError(DecoraftError.from(thrown)))
        .finally(() => setPending((count) => count - 1));
      latest.current.options.optimistic?.((query, update) => query.optimistic(result, update), ...args);
      return result;
    },
    [latest],
  );
  return { state: { run, isPending: pending > 0, error }, clearError };
}

/** Options of {@link useEvent}. */
export interface EventOptions {
  /**
   * Called once the client has subscribed again after events may have been missed, for example while a laptop slept.
   * Without it, such a gap causes a warning.
   */
  readonly onGap?: (cause: DecoraftError) => unknown;
}

/**
 * Calls a listener with each event while the component is mounted: `useEvent(boards.onMoved, id, listener)`.
 * A new listener keeps the subscription, and components share equal ones. After a change of the user, the
 * component subscribes as the new user.
 *
 * @param args The arguments of the event, the listener, and optionally {@link EventOptions}.
 * @returns The error that has prevented or ended the subscription, until it has succeeded.
 */
export function useEvent<Args extends readonly unknown[]>(
  event: Method<Args, Unsubscribe>,
  ...args: NoInfer<Args | [...Args, EventOptions]>
): DecoraftError | undefined {
  const [error, setError] = useState<DecoraftError>();
  const listenerIndex = args.length - (typeof args.at(-1) === 'function' ? 1 : 2);
  const listener = useLatest(args[listenerIndex] as (value: unknown) => void);
  const options = (args[listenerIndex + 1] ?? {}) as EventOptions;
  const onGap = useLatest(options.onGap);
  const handlesGaps = options.onGap !== undefined;
  const parameters = args.slice(0, listenerIndex);
  const key = JSON.stringify(parameters, toComparable);
  useEffect(
    () =>
      joinEvent(event as never, parameters, key, {
        onEvent: (value) => listener.current(value),
        onGap: handlesGaps ? (cause) => onGap.current?.(cause) : undefined,
        onError: setError,
      }),
    [event, key, handlesGaps],
  );
  return error;
}

/** Returns the status of a connection, and renders again when it changes. `connected` on a server. */
export function useConnection(cluster: Cluster): ConnectionStatus {
  const subscribe = useCallback(
    (onChange: () => void) => onClusterEvent(cluster, 'statusChanged', onChange),
    [cluster],
  );
  return useSyncExternalStore(
    subscribe,
    () => cluster.status,
    () => 'connected',
  );
}

/** Returns the same object for as long as the calls are equal, so that the component keeps its copy of the value. */
function useLiveQuery<Args extends readonly unknown[], Value>(
  query: Method<Args, Value>,
  args: Args,
): LiveQuery<Value> {
  const live = getLiveQuery(query)(...args);
  return useMemo(() => live, [live.subscribe]);
}

/** Holds the value of the last committed render. */
function useLatest<Value>(value: Value): { readonly current: Value } {
  const ref = useRef(value);
  useInsertionEffect(() => void (ref.current = value));
  return ref;
}

/** Converts the values that JSON lacks. */
function toComparable(this: Record<string, unknown>, key: string, value: unknown): unknown {
  // For a secret, `value` is already the mask, which is the same for all.
  const original = this[key];
  if (original instanceof Secret) return { secret: original.reveal() };
  if (value instanceof Map || value instanceof Set) return [...value];
  const isLost =
    value === undefined ||
    typeof value === 'bigint' ||
    (typeof value === 'number' && !Number.isFinite(value));
  return isLost ? { [typeof value]: `${value}` } : value;
}
