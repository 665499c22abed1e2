/**
 * An interpreter of random programs, which runs both in a machine and on plain objects. Any list of numbers is a valid
 * program. Its objects share parts and form cycles, and it reports the identity of each object that it reads.
 */

type Value = number | undefined | Holder;
export type Holder = Value[] | Map<Value, Value> | Set<Value> | { [name: string]: Value };

/** An operation, two registers and a small number. */
export type Step = readonly [operation: number, first: number, second: number, number: number];

export interface Roots {
  left: Value;
  right: Value;
}

const NAMES = ['a', 'b', 'c', '7', '3'];

/** The operations from this one on may write. */
export const FIRST_WRITE = 8;
export const OPERATION_COUNT = 18;
/** This operation ends a program with an error. */
export const FAIL = -1;

type Perform = (holder: Holder, operation: number, operand: Value, number: number) => Value[];

export function runCommand(roots: Roots, steps: readonly Step[]): string[] {
  return run(roots, steps, (holder, operation, operand, number) =>
    operation < FIRST_WRITE
      ? read(holder, operation, operand, number)
      : write(roots, holder, operation - FIRST_WRITE, operand, number),
  );
}

export function runQuery(roots: Roots, steps: readonly Step[]): string[] {
  return run(roots, steps, read);
}

/** Returns all that the program has observed. */
function run(roots: Roots, steps: readonly Step[], perform: Perform): string[] {
  const names = new Names();
  const registers: Value[] = [roots.left, roots.right];
  const observations: string[] = [];
  for (const [operation, first, second, number] of steps) {
    if (operation === FAIL) throw new Error('the program has failed');
    const holders = registers.filter((value) => typeof value === 'object');
    const holder = holders[first % holders.length]!;
    const operand = number === 0 ? second : registers[second % registers.length];
    const results = perform(holder, operation, operand, number);
    observations.push(results.map((result) => names.get(result)).join());
    registers.push(...results.slice(0, 2));
  }
  return [...observations, ...describeGraph(roots, names)];
}

/** Numbers the objects in the order in which a program meets them. */
class Names {
  readonly objects = new Map<Holder, string>();

  get(value: Value): string {
    if (typeof value !== 'object') return String(value);
    if (!this.objects.has(value)) this.objects.set(value, `#${this.objects.size}`);
    return this.objects.get(value)!;
  }
}

/** The Map of names grows during the loop, which thereby reaches all objects. */
function describeGraph({ left, right }: Roots, names: Names): string[] {
  const lines = [`roots ${names.get(left)} ${names.get(right)}`];
  for (const [holder, name] of names.objects) {
    const keys = isRecord(holder) ? Object.keys(holder) : [];
    const parts = listParts(holder).map((part) => names.get(part));
    lines.push(`${name} ${keys.join()} ${parts.join()}`);
  }
  return lines;
}

const isRecord = (holder: Holder): holder is Record<string, Value> =>
  !Array.isArray(holder) && !(holder instanceof Map) && !(holder instanceof Set);

function listParts(holder: Holder): Value[] {
  if (holder instanceof Map) return [...holder].flatMap(([key, value]) => [value, key]);
  return isRecord(holder) ? Object.values(holder) : [...holder];
}

const weigh = (value: Value): number => (typeof value === 'object' ? listParts(value).length : (value ?? -1));

function read(holder: Holder, operation: number, operand: Value, number: number): Value[] {
  const list = Array.isArray(holder) ? holder : listParts(holder);
  const name = NAMES[number]!;
  switch (operation) {
    case 0:
      return [list.at(-number)];
    case 1:
      return [list.indexOf(operand), Number(list.includes(operand))];
    case 2:
      return list.filter((part) => typeof part === 'object');
    case 3:
      return list.toSorted((one, other) => weigh(other) - weigh(one));
    case 4:
      return [list.reduce<Value>((best, part) => (weigh(part) > weigh(best) ? part : best), operand)];
    case 5:
      return [list.find((part) => weigh(part) >= number), ...list.slice(number)];
    case 6:
      return list.map((part, at, all) => (part === all[at] ? part : -1));
    default:
      if (holder instanceof Map) return [holder.get(operand), holder.size];
      if (holder instanceof Set) return [Number(holder.has(operand)), holder.size];
      return isRecord(holder) ? [holder[name], Number(name in holder)] : [holder[number]];
  }
}

function write(roots: Roots, holder: Holder, operation: number, operand: Value, number: number): Value[] {
  if (operation === 0) {
    roots[number % 2 === 0 ? 'left' : 'right'] = holder;
    return [];
  }
  if (operation < 3) {
    const created = [[operand], { a: operand }, new Map([[operand, holder]]), new Set([operand])][number % 4];
    return [created, ...write(roots, holder, 3, created, number)];
  }
  if (Array.isArray(holder)) return writeArray(holder, operation, operand, number);
  const adds = operation < 7;
  if (isRecord(holder)) {
    if (adds) holder[NAMES[number]!] = operand;
    else delete holder[NAMES[number]!];
    return [];
  }
  if (operation === 9 && number === 0) holder.clear();
  else if (!adds) return [Number(holder.delete([...holder.keys()].at(-number)))];
  else if (holder instanceof Set) holder.add(operand);
  else holder.set(operation === 6 ? operand : number, operand);
  return [];
}

function writeArray(array: Value[], operation: number, operand: Value, number: number): Value[] {
  switch (operation) {
    case 3:
      return [array.push(operand)];
    case 4:
      return [array.unshift(operand)];
    case 5:
      array[Math.min(number, array.length)] = operand;
      return [];
    case 6:
      return array.splice(number, 1, operand, operand);
    case 7:
      return [number % 2 === 0 ? array.pop() : array.shift()];
    case 8:
      // oxlint-disable-next-line unicorn/no-array-sort -- The change in place is what is tested.
      return [array.sort((one, other) => weigh(one) - weigh(other))];
    default:
      // oxlint-disable-next-line unicorn/no-array-reverse -- The change in place is what is tested.
      return [array.reverse()];
  }
}

/** Both fields begin with the same array in them. The crowd is large enough that replicas keep its proxies. */
export function createRoots(): Roots {
  const shared: Value[] = [1, 2];
  const crowd = Array.from({ length: 120 }, (_, at): Value => (at % 3 === 0 ? [at] : at % 7));
  return { left: { b: crowd, a: shared }, right: new Map([[0, shared]]) };
}
