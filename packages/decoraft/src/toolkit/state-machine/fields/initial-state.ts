/**
 * Checks the values with which a machine starts. The state only keeps copies of them, so a getter would become a
 * constant, and two views of one buffer would no longer share it. A node refuses such a class when it starts.
 */
import { DecoraftError, getBytes, getDataKind } from '../../base/index.js';
import { type Container, getChildren, pathTo, type PathSegment } from './format.js';
import { isReference } from './object-graph.js';

/** @throws DecoraftError `InvalidArgument` with the path to a value whose copy would behave differently. */
export function assertCopiesAlike(state: unknown, where: string): void {
  const objects = new Set<object>();
  const viewsByBuffer = new Map<ArrayBufferLike, Uint8Array[]>();
  const refuse = (owner: Container | undefined, segment: PathSegment, problem: string): never => {
    throw new DecoraftError('InvalidArgument', `${where}${pathTo(state, owner, segment)} ${problem}`);
  };
  const visit = (value: unknown, owner: Container | undefined, segment: PathSegment): void => {
    // The encoder refuses the objects that are not data.
    const kind = isReference(value) && !objects.has(value) && getDataKind(value);
    if (!kind || kind === 'secret') return;
    objects.add(value);
    const problem = kind === 'binary' ? addView(getBytes(value), viewsByBuffer) : describeLoss(value);
    if (problem) refuse(owner, segment, problem);
  };
  visit(state, undefined, '');
  for (const object of objects) {
    const [symbol] = Object.getOwnPropertySymbols(object);
    if (symbol)
      refuse(object, String(symbol), 'has a symbol as its name, which cannot be stored: use a string');
    const key = getDataKind(object) === 'object' ? findUnusualProperty(object) : undefined;
    if (key !== undefined)
      refuse(object, key, 'is an accessor or read-only, which cannot be restored: use an ordinary property');
    for (const [segment, child] of getChildren(object)) visit(child, object, segment);
  }
}

function describeLoss(value: object): string | undefined {
  if (Array.isArray(value) && value.constructor?.name !== 'Array')
    return `holds an instance of ${value.constructor?.name ?? 'an unnamed class'}, which cannot be stored: use plain data`;
  const type = [Map, Set, Date].find((each) => value instanceof each);
  const [key] = type ? Object.keys(value) : [];
  return key && `belongs to a ${type!.name} with an extra property ${key}, which cannot be stored`;
}

/** Returns the problem of a view, if it has one. */
function addView(view: Uint8Array, viewsByBuffer: Map<ArrayBufferLike, Uint8Array[]>): string | undefined {
  const { buffer, byteOffset, length } = view;
  if (!(buffer instanceof ArrayBuffer) || buffer.resizable)
    return 'holds shared or resizable memory, which cannot be stored';
  const others = viewsByBuffer.get(buffer) ?? [];
  const overlaps = (other: Uint8Array): boolean =>
    Math.max(byteOffset, other.byteOffset) < Math.min(byteOffset + length, other.byteOffset + other.length);
  viewsByBuffer.set(buffer, [...others, view]);
  return others.some(overlaps) ? 'shares memory with another part of the state: copy it' : undefined;
}

/** Returns the key of an accessor, or of a property that is more restricted than its object. */
function findUnusualProperty(object: object): string | undefined {
  const mustBeWritable = !Object.isFrozen(object);
  const mustBeConfigurable = !Object.isSealed(object);
  return Object.keys(object).find((key) => {
    const { configurable, writable } = Object.getOwnPropertyDescriptor(object, key)!;
    return writable !== mustBeWritable || configurable !== mustBeConfigurable;
  });
}
