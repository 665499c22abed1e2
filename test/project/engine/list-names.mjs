/** Prints the names of the engine as JSON. Runs in a process of its own, where no library has added any. */
process.noDeprecation = true;
const MODULES = process.argv.slice(2);
/** Every class has these. */
const USUAL = new Set(['constructor', 'length', 'name', 'prototype']);
const getPrototype = Object.getPrototypeOf;

/** The prototypes that no global names. */
const HIDDEN = {
  '%TypedArray%': getPrototype(Uint8Array),
  '%ArrayIterator%': { prototype: getPrototype([].values()) },
  '%MapIterator%': { prototype: getPrototype(new Map().values()) },
  '%SetIterator%': { prototype: getPrototype(new Set().values()) },
  '%IteratorHelper%': { prototype: getPrototype([].values().drop(0)) },
  '%Generator%': { prototype: getPrototype(function* () {}).prototype },
};

const names = [];
const seen = new Set([globalThis]);

/** Lists the members of a namespace or a class, and those of its classes and namespaces. */
function visit(path, owner) {
  if (Object(owner) !== owner || seen.has(owner)) return;
  seen.add(owner);
  for (const name of listMembers(owner)) {
    names.push(`${path}.${name}`);
    if (/^(?:[A-Z][a-z]|URL|MIME|types$)/.test(name)) visit(`${path}.${name}`, owner[name]);
  }
  for (const name of listMembers(owner.prototype ?? {})) names.push(`${path}.prototype.${name}`);
}

function listMembers(owner) {
  return Object.getOwnPropertyNames(owner).filter((name) => !USUAL.has(name) && !name.startsWith('_'));
}

for (const name of Object.getOwnPropertyNames(globalThis)) {
  names.push(name);
  // Reading these prints a warning.
  if (!name.endsWith('Storage')) visit(name, globalThis[name]);
}
for (const [name, owner] of Object.entries(HIDDEN)) visit(name, owner);
for (const name of MODULES) visit(`node:${name}`, process.getBuiltinModule(name));
console.log(JSON.stringify(names));
