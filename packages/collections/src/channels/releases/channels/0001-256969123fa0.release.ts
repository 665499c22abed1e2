// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: 779d82a8b9b1
// @ts-nocheck
/* eslint-disable */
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
//|         "id": "256969123fa0",
//|         "release": 1,
//|         "fingerprint": {
//|           "command publish": "6a9a6857f64d",
//|           "hooks": "4a11b4451426"
//|         },
//|         "queries": "b2175007169d",
//|         "defers": []
//|       }
//|     }
//|   ]
//| }

import { defineOperations as $$define, type Release as $$Release } from 'decoraft';
import { cmd, event, StateMachine, sub } from 'decoraft';

let $$class;
const $$release: $$Release = { id: '256969123fa0', load: () => ($$class ??= $$load()) };
export default $$release;

// prettier-ignore
function $$load() {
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
  static roles = ["backend"];
  /** There is nothing to roll back. */
  static transactional = false;
  onMessage = event();
  publish(channel, message) {
    this.onMessage(channel).notify(message);
  }
};
__decorateClass([
  sub
], Channels.prototype, "onMessage", 2);
__decorateClass([
  cmd
], Channels.prototype, "publish", 1);

return $$define(Channels, `
machine Channels
sub onMessage(channel: string): Data
cmd publish(channel: string, message: Data): void
type Data = null | boolean | number | bigint | string | Date | Uint8Array | Data[] | Record<string, Data |
  undefined> | Map<Data, Data> | Set<Data>
`, {
  code: {
    id: '256969123fa0',
    release: 1,
    fingerprint: {
      'command publish': '6a9a6857f64d',
      hooks: '4a11b4451426',
    },
  },
});
}
