<script setup lang="ts">
import { withBase } from 'vitepress';
import { computed, onMounted, onUnmounted, ref, shallowRef } from 'vue';
import type { Action, ClusterView } from '../../simulator/live-cluster.js';

const FRAME_MS = 100;
const FAULTS = [
  { fault: 'killed', inject: 'Kill', repair: 'Restart' },
  { fault: 'cut off', inject: 'Cut network', repair: 'Reconnect' },
  { fault: 'paused', inject: 'Pause', repair: 'Resume' },
] as const;

const view = shallowRef<ClusterView>({
  nodes: ['n1', 'n2', 'n3'].map((id) => ({
    id,
    role: 'starting',
    fault: undefined,
    term: 0,
    value: 0,
    log: [],
  })),
  leader: undefined,
  tally: { acknowledged: 0, lost: 0, repeated: 0, events: 0, missed: 0 },
});
const failure = ref<string>();
const isStopped = ref(false);
const faulty = computed(() => view.value.nodes.filter(({ fault }) => fault));
const status = computed(() => {
  if (failure.value) return `The simulation failed: ${failure.value}`;
  if (isStopped.value) return 'Time is stopped.';
  if (faulty.value.length > 1) return 'No majority: the client waits. Repair a node.';
  return view.value.leader ? `${view.value.leader} leads. The client calls add(1).` : 'Electing a leader…';
});

const actions: Action[] = [];
let worker: Worker | undefined;
let timer: number | undefined;

function act(action: Action): void {
  actions.push(action);
  isStopped.value = false;
}

onMounted(() => {
  let isBusy = false;
  worker = new Worker(withBase('/simulator.js'), { type: 'module' });
  worker.addEventListener('error', ({ message }) => (failure.value = message ?? 'it could not be loaded'));
  worker.addEventListener('message', ({ data }) => {
    view.value = data;
    isBusy = false;
  });
  timer = window.setInterval(() => {
    if (isBusy || isStopped.value || document.hidden) return;
    isBusy = true;
    worker?.postMessage({ durationMs: FRAME_MS, actions: actions.splice(0) }, []);
  }, FRAME_MS);
});

onUnmounted(() => {
  clearInterval(timer);
  worker?.terminate();
});
</script>

<template>
  <section class="cluster" aria-label="A simulated cluster">
    <dl>
      <div v-for="(count, name) in view.tally" :key="name">
        <dt>{{ name }}</dt>
        <dd :id="name">{{ count }}</dd>
      </div>
    </dl>
    <div class="buttons">
      <button id="kill-leader" :disabled="!view.leader" @click="act({ node: view.leader!, fault: 'killed' })">
        Kill the leader
      </button>
      <button
        id="repair"
        :disabled="faulty.length === 0"
        @click="faulty.forEach(({ id }) => act({ node: id }))"
      >
        Repair all
      </button>
      <button @click="isStopped = !isStopped">{{ isStopped ? 'Continue' : 'Stop time' }}</button>
    </div>
    <div role="status">{{ status }}</div>
    <div
      v-for="node in view.nodes"
      :id="node.id"
      :key="node.id"
      class="node"
      :class="{ leader: node.id === view.leader, faulty: node.fault }"
      role="group"
      :aria-label="`Node ${node.id}`"
    >
      <div class="title">
        <strong>{{ node.id }} · {{ node.fault ?? node.role }}</strong>
        <span>term {{ node.term }} · value <b>{{ node.value }}</b></span>
      </div>
      <div class="log">
        log
        <span v-for="{ index, isCommitted } in node.log" :key="index" :class="{ committed: isCommitted }">{{
          index
        }}</span>
      </div>
      <div class="buttons">
        <button
          v-for="{ fault, inject, repair } in FAULTS"
          :key="fault"
          :name="fault"
          @click="act({ node: node.id, fault: node.fault === fault ? undefined : fault })"
        >
          {{ node.fault === fault ? repair : inject }}
        </button>
      </div>
    </div>
  </section>
</template>

<style scoped>
.cluster {
  display: grid;
  gap: 10px;
  font-size: 14px;
  font-variant-numeric: tabular-nums;
}
dl {
  display: flex;
  justify-content: space-between;
  margin: 0;
  padding: 10px 14px;
  border-radius: 8px;
  background: var(--vp-c-bg-soft);
}
dt {
  color: var(--vp-c-text-2);
  font-size: 12px;
}
dd {
  margin: 0;
  font-size: 26px;
  font-weight: 700;
  line-height: 1.2;
}
.buttons {
  display: flex;
  flex-wrap: wrap;
  gap: 6px;
}
button {
  padding: 3px 10px;
  border: 1px solid var(--vp-c-border);
  border-radius: 6px;
  background: var(--vp-c-bg);
  font-size: 13px;
  font-weight: 500;
}
button:hover:enabled {
  border-color: var(--vp-c-text-1);
}
button:disabled {
  cursor: default;
  opacity: 0.5;
}
#kill-leader {
  padding: 6px 16px;
  border-color: transparent;
  background: #b42318;
  color: white;
}
.node {
  display: flex;
  flex-wrap: wrap;
  justify-content: space-between;
  gap: 6px;
  padding: 8px 14px 10px;
  border: 1px solid var(--vp-c-divider);
  border-radius: 8px;
}
.leader {
  border-color: var(--vp-c-brand-1);
  background: var(--vp-c-brand-soft);
}
.faulty {
  border: 1px dashed var(--vp-c-danger-1);
  background: var(--vp-c-danger-soft);
}
.title {
  display: flex;
  justify-content: space-between;
  width: 100%;
}
.log {
  display: flex;
  align-items: center;
  gap: 4px;
  min-width: 250px;
  font-size: 12px;
}
.log span {
  min-width: 34px;
  border: 1px dashed var(--vp-c-text-2);
  border-radius: 4px;
  text-align: center;
}
.log .committed {
  border-color: transparent;
  background: var(--vp-c-brand-1);
  color: var(--vp-c-bg);
}
.faulty .committed {
  background: var(--vp-c-text-2);
}
</style>
