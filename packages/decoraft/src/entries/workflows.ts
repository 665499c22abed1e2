/**
 * Workflows: classes whose runs survive crashes, step by step
 *
 * @module
 */
export { type CallStep, type ServiceStepOptions, type Steps } from '../features/workflows/engine/steps.js';
export { signal, Workflow, workflow } from '../features/workflows/engine/workflow.js';
