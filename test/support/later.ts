interface Closable {
  close(): Promise<void> | void;
}

const closing: Closable[] = [];

/** Registers a node, client or page for {@link closeAll}, and returns it. */
export function later<Thing extends Closable>(thing: Thing): Thing {
  closing.push(thing);
  return thing;
}

/** Closes everything registered with {@link later}, in reverse order. Call it after each test. */
export async function closeAll(): Promise<void> {
  for (const thing of closing.splice(0).toReversed()) await thing.close();
}
