import DefaultTheme from 'vitepress/theme';
import LiveCluster from './live-cluster.vue';
import MermaidDiagram from './mermaid-diagram.vue';
import './style.css';

export default {
  extends: DefaultTheme,
  enhanceApp: ({ app }) =>
    void app.component('LiveCluster', LiveCluster).component('MermaidDiagram', MermaidDiagram),
};
