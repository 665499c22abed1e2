import { closeSync, openSync } from 'node:fs';

const leaked = [];
let leaking;

function takeAll() {
  try {
    for (;;) leaked.push(openSync('/dev/null'));
  } catch (error) {
    if (error.code !== 'EMFILE') throw error;
  }
}

/** Takes all file descriptors, also those that become free later. */
export function leak() {
  takeAll();
  leaking ??= setInterval(takeAll, 1);
}

export function free(count = Infinity) {
  clearInterval(leaking);
  leaking = undefined;
  for (const descriptor of leaked.splice(-count)) closeSync(descriptor);
}
