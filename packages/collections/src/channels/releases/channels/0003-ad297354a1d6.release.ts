// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: c3fff20a741c
// @generated
// @ts-nocheck
/* eslint-disable */
// biome-ignore-all lint: released code
// biome-ignore-all format: released code
// biome-ignore-all assist: released code
// deno-lint-ignore-file
// deno-fmt-ignore-file
//| {
//|   "format": 2,
//|   "note": "Written by `decoraft generate`. Commit it: `decoraft check` compares it with the released version.",
//|   "classes": [
//|     {
//|       "machine": "Channels",
//|       "source": "packages/collections/src/channels/channels.machine.ts",
//|       "version": 1,
//|       "operations": [
//|         { "id": 624385293, "kind": "sub", "signature": "onMessage(channel: string): Data" },
//|         { "id": 2993156297, "kind": "cmd", "signature": "publish(channel: string, message: Data): void" }
//|       ],
//|       "state": {},
//|       "types": {
//|         "Data": "null | boolean | number | bigint | string | Date | Uint8Array | Data[] | Record<string, Data | undefined> | Map<Data, Data> | Set<Data>"
//|       },
//|       "code": {
//|         "id": "ad297354a1d6",
//|         "release": 3,
//|         "fingerprint": {
//|           "command publish": "6a9a6857f64d",
//|           "hooks": "070aec2b903f",
//|           "bundle": "0e327957822c"
//|         },
//|         "queries": "86886ebf6364",
//|         "defers": []
//|       }
//|     }
//|   ]
//| }

// Inputs: a30900dd94e1
// prettier-ignore
import { callGuard as $$guard } from 'decoraft/generated/server';
// prettier-ignore
import { defineOperations as $$define, runScript as $$run, type Release as $$Release } from 'decoraft/generated/server';
// prettier-ignore
import { cmd, event, StateMachine, sub } from 'decoraft';
// prettier-ignore
let $$class;
// prettier-ignore
const $$release: $$Release = { id: 'ad297354a1d6', load: () => ($$class ??= $$load()) };
// prettier-ignore
export default $$release;

// prettier-ignore
function $$load() {
const $$script = {
  release: 3,
  variables: { $$guard, cmd, event, StateMachine, sub },
  realm: { version: 1 },
  code: `\
const $$enter = () => {
  if (++$$guard.depth > $$guard.maxDepth || $$guard.signal[0] !== 0)
    try { $$guard.stop(); } finally { $$guard.depth--; }
};
const $$nest = (run) => { $$enter(); try { return run(); } finally { $$guard.depth--; } };
var __defProp = Object.defineProperty;
var __getOwnPropDesc = Object.getOwnPropertyDescriptor;
var __name = (target, value) => __defProp(target, "name", { value, configurable: true });
var __decorateClass = (decorators, target, key, kind) => {
  var result = kind > 1 ? void 0 : kind ? __getOwnPropDesc(target, key) : target;
  for (var i = decorators.length - 1, decorator; i >= 0; i--)
    if (decorator = decorators[i])
      result = (kind ? decorator(target, key, result) : decorator(result)) || result;
  if (kind && result) __defProp(target, key, result);
  return result;
};

// channels.machine.ts
var Channels = class extends StateMachine {
  static {
    __name(this, "Channels");
  }
  /** Callers can read and forge every message, so the token of a user is not enough. */
  static roles = ["decoraft:backend"];
  /** There is nothing to roll back. */
  static $withoutRollback = true;
  onMessage = $$nest(() => (event()));
  publish(channel, message) { $$enter(); try {
    this.onMessage(channel).notify(message);
  } finally { $$guard.depth--; } }
};
__decorateClass([
  sub
], Channels.prototype, "onMessage", 2);
__decorateClass([
  cmd
], Channels.prototype, "publish", 1);
return Channels;`,
  sources: ['packages/collections/src/channels/channels.machine.ts'],
  lines: `
- - - - - - - - - - - - - - - - - - 11 11 11 11 11 13 13 16 19 22 23 24 25 19 19 19+11@3+19@11 22 22
22+11@3+22@11 -`,
};

return $$define($$run($$script), `
machine Channels
sub onMessage(channel: string): Data
cmd publish(channel: string, message: Data): void
type Data = null | boolean | number | bigint | string | Date | Uint8Array | Data[] | Record<string, Data |
  undefined> | Map<Data, Data> | Set<Data>
`, {
  code: {
    id: 'ad297354a1d6',
    release: 3,
    fingerprint: {
      'command publish': '6a9a6857f64d',
      hooks: '070aec2b903f',
      bundle: '0e327957822c',
    },
  },
});
}
