<script setup>
import { useData } from 'vitepress';
import { onMounted, ref, useId, watch } from 'vue';

const props = defineProps({ source: { type: String, required: true } });
const { isDark } = useData();
const id = useId();
const svg = ref('');
const problem = ref('');
let drawings = 0;

async function draw() {
  try {
    const { default: mermaid } = await import('mermaid');
    mermaid.initialize({ theme: isDark.value ? 'dark' : 'neutral', suppressErrorRendering: true });
    svg.value = (await mermaid.render(`diagram-${id}-${drawings++}`, decodeURIComponent(props.source))).svg;
    problem.value = '';
  } catch (error) {
    problem.value = `This diagram could not be drawn: ${error.message}`;
  }
}

onMounted(() => watch([isDark, () => props.source], draw, { immediate: true }));
</script>

<template>
  <pre v-if="problem" class="diagram" role="alert">{{ problem }}</pre>
  <div v-else class="diagram" v-html="svg" />
</template>
