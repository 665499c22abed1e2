<script lang="ts">
/** Each drawing on a page needs its own ID. */
let drawingCount = 0;
</script>

<script setup lang="ts">
import { useData } from 'vitepress';
import { onMounted, ref, watchEffect } from 'vue';

/** On a narrow screen, a diagram scrolls instead of shrinking below this scale. */
const MIN_SCALE = 0.7;

const { source } = defineProps<{ source: string }>();
const { isDark } = useData();
const svg = ref<string>();
const minWidth = ref<string>();
const failure = ref<string>();

async function draw(text: string, theme: 'dark' | 'neutral'): Promise<string> {
  // Only pages with a diagram load the library.
  const { default: mermaid } = await import('mermaid');
  // The size of a box depends on the font of its label.
  await document.fonts.ready;
  mermaid.initialize({
    theme,
    startOnLoad: false,
    suppressErrorRendering: true,
    fontFamily: getComputedStyle(document.body).fontFamily,
    sequence: { mirrorActors: false, width: 110, height: 44, actorMargin: 24, diagramMarginX: 8 },
  });
  return (await mermaid.render(`diagram-${++drawingCount}`, text)).svg;
}

onMounted(() =>
  watchEffect(async () => {
    try {
      svg.value = await draw(source, isDark.value ? 'dark' : 'neutral');
      const [, width = 0] = /viewBox="\S+ \S+ (\S+)/.exec(svg.value) ?? [];
      minWidth.value = `${Number(width) * MIN_SCALE}px`;
      failure.value = undefined;
    } catch (error) {
      failure.value = String(error);
    }
  }),
);
</script>

<template>
  <figure class="diagram" tabindex="0">
    <pre v-if="failure" role="alert">{{ failure }}</pre>
    <div v-else-if="svg" :style="{ minWidth }" v-html="svg" />
    <pre v-else>{{ source }}</pre>
  </figure>
</template>

<style>
.diagram {
  margin: 24px 0;
  overflow-x: auto;
}
.diagram svg {
  margin: auto;
}
</style>
