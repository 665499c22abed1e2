/** The counter as a Durable Object. workerd delays each reply until the write is on disk. */
import { DurableObject } from 'cloudflare:workers';

export class Counter extends DurableObject {
  #value = this.ctx.storage.kv.get('value') ?? 0;

  add({ amount }) {
    this.#value += amount;
    this.ctx.storage.kv.put('value', this.#value);
    return this.#value;
  }
}

export default {
  fetch: async (request, { counters }) =>
    Response.json(await counters.getByName(request.url).add(await request.json())),
};
