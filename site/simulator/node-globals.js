/** Stand-ins for the globals of Node.js that the simulator uses. */
export { Buffer } from 'buffer';
/** A node does not measure its memory under Deno. A browser cannot either. */
export const process = { cwd: () => '/', env: {}, versions: { deno: '' } };

// A message is a macrotask without the minimum delay of `setTimeout`.
const callbacks = [];
const { port1, port2 } = new MessageChannel();
port1.addEventListener('message', () => callbacks.shift()());
port1.start();
globalThis.setImmediate = (callback) => {
  callbacks.push(callback);
  port2.postMessage(undefined, []);
};

// Browsers reject these functions as methods of another object.
for (const name of ['setTimeout', 'clearTimeout', 'setInterval', 'clearInterval']) {
  globalThis[name] = globalThis[name].bind(globalThis);
}
