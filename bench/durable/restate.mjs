/** Virtual objects and a workflow, in the process that Restate calls: `restate.mjs ADDRESS`. */
import { createServer } from 'node:http2';
import { createEndpointHandler, object, workflow } from '@restatedev/restate-sdk';

const counter = object({
  name: 'counter',
  handlers: {
    async add(context, { amount }) {
      const value = ((await context.get('value')) ?? 0) + amount;
      context.set('value', value);
      return value;
    },
  },
});
const venue = object({
  name: 'venue',
  handlers: {
    async reserve(context, amount) {
      context.set('held', ((await context.get('held')) ?? 0) + amount);
      return 40 * amount;
    },
    async sell(context, amount) {
      context.set('held', (await context.get('held')) - amount);
    },
  },
});
const booking = workflow({
  name: 'booking',
  handlers: {
    async run(context, { amount }) {
      const own = context.objectClient(venue, context.key.slice(-2));
      const total = await own.reserve(amount);
      await context.run(async () => `${context.key}: ${total}`);
      await own.sell(amount);
      return total;
    },
  },
});
const [host, port] = process.argv[2].split(':');
createServer(createEndpointHandler({ services: [counter, venue, booking] })).listen({ host, port });
