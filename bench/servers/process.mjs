/** A server, a caller or the subscribers of one system. It runs the functions that `main.mjs` names in its messages. */
import { randomBytes } from 'node:crypto';
import { SYSTEMS } from './systems.mjs';

const system = SYSTEMS[process.argv[2]];
let server;
let client;
let receivedCount = 0;
let awaited;

/** Socket.IO sends bytes as a second message, so a small event has only text. */
function createNote(bytes, isEvent) {
  if (isEvent && bytes < 100) return { id: 1, author: 'a'.repeat(bytes) };
  return { id: 1, author: 'ada', body: randomBytes(bytes) };
}

/** Returns the sum of the results of `work` per second. */
async function measure(work, { callers, roundMs }) {
  const startMs = performance.now();
  let total = 0;
  const loop = async () => {
    while (performance.now() - startMs < roundMs) {
      const count = await work();
      total += count;
    }
  };
  await Promise.all(Array.from({ length: callers }, loop));
  return (total * 1_000) / (performance.now() - startMs);
}

const functions = {
  async serve(keys) {
    server = await system.serve(keys);
    return server.port;
  },
  async open(target) {
    client = await system.open(target);
  },
  call(options) {
    const note = createNote(options.bytes);
    return measure(async () => Number((await client.reflect(note)).body.length === options.bytes), options);
  },
  stream(options) {
    const note = createNote(options.bytes);
    return measure(async () => {
      let count = 0;
      for await (const { body } of client.repeat(note, options.items))
        count += Number(body.length === options.bytes);
      return count;
    }, options);
  },
  async subscribe({ count, ...target }) {
    for (let user = 0; user < count; user++) await system.subscribe(target, `user-${user}`, countEvent);
  },
  publish({ burst, bytes }) {
    for (let count = 0; count < burst; count++) server.publish(createNote(bytes, true));
  },
  async receive(count) {
    if (receivedCount < count) await new Promise((resolve) => (awaited = { count, resolve }));
    receivedCount = 0;
  },
  readCpuMs() {
    const { system: kernel, user } = process.cpuUsage();
    return (kernel + user) / 1_000;
  },
};

function countEvent() {
  if (++receivedCount === awaited?.count) awaited.resolve();
}

const respond = async ({ argument, name }) => process.send({ result: await functions[name](argument) });

process.on('message', (request) => void respond(request));
process.on('disconnect', () => process.exit());
process.send({});
