import DefaultTheme from 'vitepress/theme';
import LiveCluster from './live-cluster.vue';
import './style.css';

export default {
  extends: DefaultTheme,
  enhanceApp: ({ app }) => void app.component('LiveCluster', LiveCluster),
};
