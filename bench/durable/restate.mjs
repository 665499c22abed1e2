/** The counter as a virtual object, in the process that Restate calls: `restate.mjs ADDRESS`. */
import { createServer } from 'node:http2';
import { createEndpointHandler, object } from '@restatedev/restate-sdk';

// The SDK needs this function, which Node 20 lacks.
Promise.withResolvers ??= () => {
  const resolvers = {};
  resolvers.promise = new Promise((resolve, reject) => Object.assign(resolvers, { resolve, reject }));
  return resolvers;
};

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
const [host, port] = process.argv[2].split(':');
createServer(createEndpointHandler({ services: [counter] })).listen({ host, port });
