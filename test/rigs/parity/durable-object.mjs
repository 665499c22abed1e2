/** Runs in workerd. A request for `/ID/METHOD/ARGUMENT` calls a method of the object with that ID. */
import { DurableObject } from 'cloudflare:workers';

export class Tally extends DurableObject {
  inField = 0;

  async add(key = 'count') {
    const count = ((await this.ctx.storage.get(key)) ?? 0) + 1;
    await this.ctx.storage.put(key, count);
    this.inField += 1;
    for (const socket of this.ctx.getWebSockets()) socket.send(String(count));
    return count;
  }

  async read() {
    return { inField: this.inField, ...Object.fromEntries(await this.ctx.storage.list()) };
  }

  /** Evicts the object, so that the call fails after its effect. */
  async addAndCrash() {
    await this.add();
    await this.ctx.storage.sync();
    this.ctx.abort();
  }

  async download(address) {
    return (await fetch(`http://${address}`)).text();
  }

  async addLater(delayMs) {
    await this.ctx.storage.setAlarm(Date.now() + Number(delayMs));
  }

  async alarm({ isRetry }) {
    await this.add(isRetry ? 'retries' : 'alarms');
    await this.ctx.storage.sync();
    if (!isRetry) throw new Error('the first attempt fails');
  }

  fetch() {
    const [client, server] = Object.values(new WebSocketPair());
    this.ctx.acceptWebSocket(server);
    return new Response(null, { status: 101, webSocket: client });
  }

  webSocketClose(socket) {
    socket.close();
  }
}

export default {
  async fetch(request, { TALLY }) {
    const [, id, method, argument] = new URL(request.url).pathname.split('/');
    const stub = TALLY.get(TALLY.idFromName(id));
    if (method === 'subscribe') return stub.fetch(request);
    return Response.json((await stub[method](argument).catch(() => 'error')) ?? null);
  },
};
