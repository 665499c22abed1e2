// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: a20c41a2466a
// @generated
// @ts-nocheck
/* eslint-disable */
// biome-ignore-all lint: released code
// biome-ignore-all format: released code
// biome-ignore-all assist: released code
// deno-lint-ignore-file
// deno-fmt-ignore-file

// prettier-ignore
export default {
  code: `\
// queue-transitions.ts

// queue-transitions.ts
var DIGITS2 = 16;
var QueueTransitions = class extends StateMachine {
  static {
    __name(this, "QueueTransitions");
  }
  waiters = $$nest(() => (createWaiters()));
  queues = /* @__PURE__ */ $$nest(() => (new Map()));
  /** Queue names by receipt, for each waiter. */
  receipts = /* @__PURE__ */ $$nest(() => (new Map()));
  lastItem = 0;
  lastReceipt = 0;
  tasks = /* @__PURE__ */ $$nest(() => (new Map()));
  lastTask = 0;
  /** The timer that calls \`runDueTasks\`; \`undefined\` while there is no task. */
  taskTimer;
  /** By queue name. */
  activity = /* @__PURE__ */ $$nest(() => (new Map()));
  #index = $$nest(() => (new QueueIndex()));
  #dueTimes = $$nest(() => (new ExpiryIndex()));
  onDelivered = $$nest(() => (event()));
  onChanged = $$nest(() => (event()));
  onEnded = $$nest(() => (event()));
  get index() { $$enter(); try {
    return this.#index;
  } finally { $$guard.depth--; } }
  $rebuildIndexes() { $$enter(); try {
    this.index.reset(this.queues);
    this.#dueTimes.reset(Array.from(this.tasks, ([id, { dueMs }]) => { $$enter(); try { return [toTaskKey(id), dueMs]; } finally { $$guard.depth--; } }));
  } finally { $$guard.depth--; } }
  *$shallowCollections() { $$enter(); const $$frame = { depth: 1 }; try {
    $$resume($$frame, yield $$suspend($$frame, this.tasks));
    for (const { deduplicationExpiries, inFlight, items, known, ready, results } of this.queues.values()) { if ($$guard.signal[0] !== 0) $$guard.stop();
      $$resume($$frame, yield* $$suspend($$frame, new $$Delegate([deduplicationExpiries.values, inFlight, items, known, ready.values, results])));
    }
  } finally { $$guard.depth -= $$frame.depth; } }
  sessionEnded(session, limit) { $$enter(); try {
    let left = limit;
    for (const waiter of getWaitersOfSession(this.waiters, session)) { if ($$guard.signal[0] !== 0) $$guard.stop();
      left -= this.releaseAll(waiter, left);
      if (left <= 0) break;
    }
    return getSessionEndedResult(this.waiters, session);
  } finally { $$guard.depth--; } }
  runDueTasks() { $$enter(); try {
    const { time } = this.context;
    try { var $$hasFault0 = false; {
      for (let count = 0; count < MAX_BATCH; count++) { if ($$guard.signal[0] !== 0) $$guard.stop();
        const [key] = this.#dueTimes.through(time);
        const task = key === void 0 ? void 0 : this.takeTask(Number(key));
        if (!task) break;
        this.runTask(task);
      }
    } } catch ($$error) { if ($$error && ($$error === $$guard.fault || $$error.name === "RangeError" && ($$error.message === $$NO_STACK || $$error.message === $$NO_MEMORY))) { $$guard.fault ??= $$error; $$hasFault0 = true; } throw $$error; } finally { if (!$$hasFault0) {
      this.setTaskTimer(this.#dueTimes.after(-1));
    } }
  } finally { $$guard.depth--; } }
  /** The task that ends the delay of an item. */
  endDelay(name, id) { $$enter(); try {
    const queue = this.queues.get(name);
    if (queue?.delayed.delete(id)) this.makeReady(name, queue, id);
  } finally { $$guard.depth--; } }
  /**
   * The task of a repetition. Skips a turn while its last item is unfinished or the queue is full.
   */
  enqueueRepeated(name, key) { $$enter(); try {
    const queue = this.findOrCreateQueue(name);
    const repetition = queue.repetitions.get(key);
    if (!repetition) return;
    const { body, everyMs, lastItem, startMs } = repetition;
    const delayMs = everyMs - (this.context.time - startMs) % everyMs;
    repetition.timer = this.addTask(delayMs, { kind: "enqueueRepeated", queue: name, key });
    if (queue.items.has(lastItem) || describeFull(this.queues, name)) return;
    repetition.lastItem = this.add(name, queue, { body, delayMs: 0 });
  } finally { $$guard.depth--; } }
  /** The task that ends a window of the rate limit. */
  endRateWindow(name) { $$enter(); try {
    const queue = this.findOrCreateQueue(name);
    queue.rateWindow = void 0;
    this.dispatch(name, queue);
  } finally { $$guard.depth--; } }
  /** The task that ends a delivery that was not acknowledged in time. */
  expire(name, receipt) { $$enter(); try {
    const queue = this.queues.get(name);
    if (!queue?.inFlight.has(receipt)) return;
    this.redeliver(name, queue, this.endDelivery(queue, receipt), "the visibility timeout ended");
  } finally { $$guard.depth--; } }
  /** Returns the queue, or a new one. \`save\` adds a new queue to the state. */
  findOrCreateQueue(name) { $$enter(); try {
    return this.queues.get(name) ?? createQueueState(name);
  } finally { $$guard.depth--; } }
  /** Call after every change. Deletes a queue that is as good as new. */
  save(name, queue) { $$enter(); try {
    if (isUnused(name, queue)) this.queues.delete(name);
    else this.queues.set(name, queue);
  } finally { $$guard.depth--; } }
  add(name, queue, { body, deduplicationId, delayMs, options }) { $$enter(); try {
    const id = this.lastItem + 1;
    if (delayMs !== 0) queue.delayed.set(id, this.addTask(delayMs, { kind: "endDelay", queue: name, id }));
    this.lastItem = id;
    this.countItem(name, "enqueued");
    this.addItem(name, queue, {
      id,
      body,
      enqueuedAtMs: this.context.time,
      attempts: 0,
      ...options && { options },
      ...deduplicationId !== void 0 && {
        deduplication: { id: deduplicationId, isTimed: queue.settings.deduplicationMs > 0 }
      }
    });
    this.save(name, queue);
    if (delayMs === 0) this.makeReady(name, queue, id);
    return id;
  } finally { $$guard.depth--; } }
  addItem(name, queue, item) { $$enter(); try {
    queue.items.set(item.id, item);
    this.index.add(name, item);
  } finally { $$guard.depth--; } }
  deleteItem(name, queue, id) { $$enter(); try {
    const item = queue.items.get(id);
    queue.items.delete(id);
    if (item) this.index.delete(name, item);
  } finally { $$guard.depth--; } }
  countItem(name, what) { $$enter(); try {
    countActivity(this.activity, name, what, this.context.time);
  } finally { $$guard.depth--; } }
  endItem(name, queue, status) { $$enter(); try {
    releaseDeduplicationId(queue, queue.items.get(status.id), status.state);
    this.deleteItem(name, queue, status.id);
    this.onChanged(name).notify(status);
    this.onEnded(name, status.id).notify(status);
    this.dispatch(name, queue);
    this.save(name, queue);
  } finally { $$guard.depth--; } }
  /**
   * Cancels a waiter's requests, then returns its items. In the other order, it would receive its own items
   * again.
   *
   * @param limit Maximum number of requests and items. The waiter stays registered while any are left.
   * @returns Their number, plus 1 for the waiter.
   */
  releaseAll(waiter, limit = Infinity) { $$enter(); try {
    let count = 1;
    const requests = this.waiters.byId.get(waiter)?.requests ?? /* @__PURE__ */ new Map();
    for (const [requestId, name] of requests) { if ($$guard.signal[0] !== 0) $$guard.stop();
      if (count > limit) return count;
      count += 1;
      requests.delete(requestId);
      const queue = this.findOrCreateQueue(name);
      queue.receivers.delete(getClaimKey(waiter, requestId));
      this.save(name, queue);
    }
    const receipts = this.receipts.get(waiter) ?? /* @__PURE__ */ new Map();
    for (const [receipt, name] of receipts) { if ($$guard.signal[0] !== 0) $$guard.stop();
      if (count > limit) return count;
      count += 1;
      const queue = this.queues.get(name);
      if (queue?.settings.onSessionEnd !== "redeliver") receipts.delete(receipt);
      else this.redeliver(name, queue, this.endDelivery(queue, receipt), "the receiver's session ended");
    }
    this.receipts.delete(waiter);
    removeWaiter(this.waiters, waiter);
    return count;
  } finally { $$guard.depth--; } }
  /**
   * Delivers ready items, as many as were requested and fit in one reply.
   *
   * @param mustThrow Whether to throw if the reserve of timers is used up before the first item. Waiting
   *   receivers have no pending call that could fail.
   */
  deliver(name, queue, receiver, mustThrow) { $$enter(); try {
    const { max, requestId, visibilityMs, waiter } = receiver;
    const delivered = [];
    let bytes = 0;
    const { rateLimit, rateWindowMs } = queue.settings;
    for (let item = peekDeliverable(queue); item && delivered.length < max; item = peekDeliverable(queue)) { if ($$guard.signal[0] !== 0) $$guard.stop();
      bytes += countBytes(item.body);
      if (delivered.length > 0 && bytes > MAX_PAGE_BYTES) break;
      const receipt = Math.max(this.lastReceipt + 1, this.context.index);
      let timer;
      try {
        if (rateLimit > 0)
          queue.rateWindow ??= {
            count: 0,
            timer: this.addTask(rateWindowMs, { kind: "endRateWindow", queue: name })
          };
        timer = this.addTask(visibilityMs, { kind: "expire", queue: name, receipt });
      } catch (thrown) { if (thrown && (thrown === $$guard.fault || thrown.name === "RangeError" && (thrown.message === $$NO_STACK || thrown.message === $$NO_MEMORY))) { $$guard.fault ??= thrown; throw thrown; }
        if (mustThrow && delivered.length === 0) throw thrown;
        break;
      }
      this.lastReceipt = receipt;
      removeReady(queue, this.index, item.id);
      this.index.delivered.add(item.id);
      if (queue.rateWindow) queue.rateWindow.count += 1;
      const attempts = item.attempts + 1;
      updateItem(queue, item.id, { attempts });
      queue.inFlight.set(receipt, { item: item.id, waiter, requestId, timer });
      const receipts = this.receipts.get(waiter) ?? /* @__PURE__ */ new Map();
      this.receipts.set(waiter, receipts.set(receipt, name));
      delivered.push(toDelivered(item, attempts, receipt));
    }
    return delivered;
  } finally { $$guard.depth--; } }
  endDelivery(queue, receipt) { $$enter(); try {
    const { item: id, timer, waiter } = getDelivery(queue, receipt);
    const item = queue.items.get(id);
    if (!item) throw new DecoraftError5("Internal", \`the item of receipt \${receipt} is missing\`);
    this.cancelTask(timer);
    queue.inFlight.delete(receipt);
    this.index.delivered.delete(id);
    const receipts = this.receipts.get(waiter);
    receipts?.delete(receipt);
    if (receipts?.size === 0) this.receipts.delete(waiter);
    return item;
  } finally { $$guard.depth--; } }
  /** Makes an item available again after a failed delivery, or moves it to the dead-letter queue. */
  redeliver(name, queue, item, reason) { $$enter(); try {
    if (isDead(name, queue, item.id)) return this.moveToDeadLetters(name, queue, item, reason);
    this.recordError(queue, item.id, reason);
    this.makeReady(name, queue, item.id);
  } finally { $$guard.depth--; } }
  recordError(queue, id, reason) { $$enter(); try {
    updateItem(queue, id, { error: truncateReason(reason) });
  } finally { $$guard.depth--; } }
  moveToDeadLetters(name, queue, item, reason) { $$enter(); try {
    const { deadLetters } = queue.settings;
    const { error: _replaced, ...kept } = item;
    this.countItem(name, "failed");
    this.endItem(name, queue, { id: item.id, state: "failed", reason: truncateReason(reason) });
    const dead = this.findOrCreateQueue(deadLetters);
    const failure = {
      reason: truncateReason(reason),
      attempts: item.attempts,
      failedAtMs: this.context.time
    };
    this.addItem(deadLetters, dead, copyWith(kept, { attempts: 0, from: name, failure }));
    this.save(deadLetters, dead);
    this.makeReady(deadLetters, dead, item.id);
  } finally { $$guard.depth--; } }
  makeReady(name, queue, id) { $$enter(); try {
    const { time } = this.context;
    if (time !== queue.items.get(id)?.enqueuedAtMs) updateItem(queue, id, { readyAtMs: time });
    addReady(queue, this.index, id);
    this.dispatch(name, queue);
  } finally { $$guard.depth--; } }
  /** Delivers ready items to waiting receivers, as far as the settings allow. */
  dispatch(name, queue) { $$enter(); try {
    for (const [key, receiver] of queue.receivers) { if ($$guard.signal[0] !== 0) $$guard.stop();
      const items = this.deliver(name, queue, receiver, false);
      if (items.length === 0) return;
      queue.receivers.delete(key);
      this.waiters.byId.get(receiver.waiter)?.requests.delete(receiver.requestId);
      this.onDelivered(receiver.waiter).notify({ kind: "delivered", requestId: receiver.requestId, items });
    }
  } finally { $$guard.depth--; } }
  /** Call it before any change: it throws for an invalid delay, and if the reserve of timers is used up. */
  addTask(delayMs, task) { $$enter(); try {
    const { time } = this.context;
    checkDuration("delayMs", delayMs);
    const dueMs = Math.min(Math.ceil(time + delayMs), Number.MAX_SAFE_INTEGER);
    if (dueMs < (this.taskTimer?.dueMs ?? Infinity)) this.setTaskTimer(dueMs);
    const id = ++this.lastTask;
    this.tasks.set(id, copyWith(task, { dueMs }));
    this.#dueTimes.add(toTaskKey(id), dueMs);
    return id;
  } finally { $$guard.depth--; } }
  cancelTask(id) { $$enter(); try {
    if (this.takeTask(id) && this.tasks.size === 0) this.setTaskTimer(Infinity);
  } finally { $$guard.depth--; } }
  takeTask(id) { $$enter(); try {
    const task = this.tasks.get(id);
    this.tasks.delete(id);
    if (task) this.#dueTimes.delete(toTaskKey(id), task.dueMs);
    return task;
  } finally { $$guard.depth--; } }
  /** @param dueMs \`Infinity\` for no timer. */
  setTaskTimer(dueMs) { $$enter(); try {
    if (this.taskTimer) this.cancel(this.taskTimer.timer);
    this.taskTimer = void 0;
    if (dueMs === Infinity) return;
    const timer = this.scheduleReserved(Math.max(0, dueMs - this.context.time), "runDueTasks");
    this.taskTimer = { dueMs, timer };
  } finally { $$guard.depth--; } }
  runTask(task) { $$enter(); try {
    if (task.kind === "endDelay") this.endDelay(task.queue, task.id);
    else if (task.kind === "expire") this.expire(task.queue, task.receipt);
    else if (task.kind === "enqueueRepeated") this.enqueueRepeated(task.queue, task.key);
    else this.endRateWindow(task.queue);
  } finally { $$guard.depth--; } }
};
__decorateClass([
  sub
], QueueTransitions.prototype, "onDelivered", 2);
__decorateClass([
  sub
], QueueTransitions.prototype, "onChanged", 2);
__decorateClass([
  sub
], QueueTransitions.prototype, "onEnded", 2);
__decorateClass([
  cmd({ internal: true })
], QueueTransitions.prototype, "runDueTasks", 1);
function toTaskKey(id) { $$enter(); try {
  return String(id).padStart(DIGITS2, "0");
} finally { $$guard.depth--; } }
;
function toDelivered({ body, enqueuedAtMs, from, id, options }, attempts, receipt) { $$enter(); try {
  return {
    id,
    body,
    enqueuedAtMs,
    attempts,
    ...from !== void 0 && { from },
    receipt,
    ...options?.keepResult && { keepResult: true }
  };
} finally { $$guard.depth--; } }
;
`,
  sources: ['packages/collections/src/queue/queue-transitions.ts'],
  lines: `
- - - 42 49 49 49 49 50 51 51 53 54 55 56 57 57 59 59 61 63 64 67 70 73 75 76 77 79 80 81 82 84 85 86
87 88 89 91 92 93 94 95 96 97 98 101 102 103 104 105 106 107 108 109 110 112 113 114 114 117 118 119
120 120 120 120 125 126 127 128 129 130 131 132 133 134 134 137 138 139 140 141 141 144 145 146 147 148
148 151 152 153 153 156 157 157+158@9 159 161+162@6+163@12+164@19+165@64 166 167 168 169 170 171 172
173 174 175 176 177 178 179 180 181 182 183 185 186 187 188 190 191 192 193 194 196 197 198 200 201 202
203 204 205 206 207 207 207 207 207 207 207 207 216 217 218 219 220 221 222 223 224 225 226 227 228 229
230 231 232 232+233@11 234 235 236 237 238 238 238 238 238 238 238 246+247@10+248@16+249@23+250@33+251@44
252 253 254 255 256 257 258 259 260 261 262 263 264 265 266 267 268 269 270 271 272 273 274 275 276 277
278 279 280 281 282 283 284 286 287 288 289 290 291 292 293 294 295 296 297 297 300 301 302 303 304 306
307 308 310 311 312 313 314 315 316 317 318 319 320 322 323 324 325 327 328 329 330 331 332 332 335 336
337 338 339 340 341 342 343 343 346 347 348 349 350 351 352 353 354 355 357 358 359 361 362 363 364 365
366 366 369 370 371 372 373 374 375 377 378 378+379@13 379+380@13 380+381@9 382 383 67 67 67+49@3+67@19
70 70 70+49@3+70@19 73 73 73+49@3+73@19 101 101 101+49@3+101@19 386 387 388 386 390+391@21+392@64+393@74+394@83
395 396 397 398 399 400 401 402 403 404 390 -`,
};
