// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import type { MachineVolume } from "../../../proto/gen/batuta/risk_pb.ts";
import type { ReportedVolume } from "../../../talos/volumes.ts";
import { recordVolumes } from "./volume_record.ts";

/** A boot, the types of the configured keys by slot, and what differs in the machine's report. */
type Step = readonly [boot: string, types: readonly string[], report?: Partial<ReportedVolume>];

/** The stored slots after each step. */
function storedSlots(id: string, ...steps: readonly Step[]): (string | undefined)[] {
  let recorded: MachineVolume[] = [];
  return steps.map(([boot, keyTypes, differences]) => {
    const keys = keyTypes.map((type, slot) => ({ slot, type, fingerprint: "f" }));
    const report = {
      state: "open",
      isEncrypted: true,
      filesystem: "",
      keyTypes,
      failedSlots: [],
    } as const;
    recorded = recordVolumes({
      boot,
      configured: new Map([[id, { keys, filesystem: "" }]]),
      reported: new Map([[id, { ...report, ...differences }]]),
      isAssumed: false,
    }, recorded);
    return recorded[0]?.storedKeys.map(({ slot }) => slot).join();
  });
}

Deno.test("a new key counts only after a boot has stored it", () => {
  const both = ["kms", "tpm"];
  deepStrictEqual(
    storedSlots(
      "EPHEMERAL",
      ["a", ["kms"]],
      ["a", both],
      ["b", both, { state: "pending" }],
      ["b", both, { failedSlots: [1] }],
      ["c", both],
      ["d", both, { failedSlots: [0] }],
    ),
    ["0", "0", "0", "0", "0,1", "0,1"],
  );
});

Deno.test("STATE needs a second boot, unless Talos reports the new type of key", () => {
  const [two, mixed] = [["static", "static"], ["kms", "nodeID"]];
  deepStrictEqual(storedSlots("STATE", ["a", ["static"]], ["b", two], ["c", two]), [
    "0",
    "0",
    "0,1",
  ]);
  deepStrictEqual(storedSlots("STATE", ["a", ["kms"]], ["b", mixed]), ["0", "0,1"]);
  deepStrictEqual(
    storedSlots("STATE", ["a", ["kms"]], ["b", mixed, { keyTypes: ["kms"] }], ["c", mixed]),
    ["0", "0", "0,1"],
  );
});

Deno.test("the keys that opened a volume replace a record that is too old", () => {
  const replaced = ["tpm", "static"];
  deepStrictEqual(storedSlots("STATE", ["a", ["static"]], ["z", replaced, { failedSlots: [0] }]), [
    "0",
    "1",
  ]);
});

Deno.test("a volume that has never opened is not recorded, so that any fix reaches it", () => {
  deepStrictEqual(storedSlots("EPHEMERAL", ["a", ["static"], { state: "unusable" }]), [undefined]);
  deepStrictEqual(storedSlots("u-data", ["a", ["static"], { state: "pending" }]), [undefined]);
  deepStrictEqual(storedSlots("EPHEMERAL", ["a", ["static"], { state: "pending" }]), ["0"]);
});
