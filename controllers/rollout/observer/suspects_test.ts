// SPDX-License-Identifier: AGPL-3.0-or-later

import { create } from "@bufbuild/protobuf";
import { deepStrictEqual } from "node:assert/strict";
import { PastChangeSchema } from "../../../proto/gen/batuta/history_pb.ts";
import { SuspectPatchSchema } from "../../../proto/gen/batuta/incident_pb.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { LABEL_CLUSTER, LABEL_DISABLED, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { findSuspects } from "./suspects.ts";

const OWN = { [LABEL_CLUSTER]: "prod", [LABEL_MACHINE_SET]: "workers" };
const BAD = "machine: {kubelet: {extraArgs: {max-podz: '200'}}}";
const DIFF = '+    extraArgs:\n+      max-podz: "200"\n-    rack: a\n';

function patch(text: string, labels: Record<string, string> = OWN) {
  return { labels, protoSpec: new TextEncoder().encode(text) };
}

type Content = ReturnType<typeof patch> | undefined;

/** The machine got its last good configuration at 10, and the failing one at 20. */
function suspects(
  changes: [number, string, Content, Content][],
  earlier: string[] = [],
  applied?: string[],
) {
  return findSuspects({
    machine: { id: "w1", labels: OWN },
    history: changes.toReversed().map(([timeMs, id, before, after]) =>
      create(PastChangeSchema, {
        ...{ type: ConfigPatch.type, number: BigInt(timeMs), timeMs, id },
        ...before && { before },
        ...after && { after },
      })
    ),
    goodMs: 10,
    changedMs: 20,
    diff: DIFF,
    applied,
    earlier: earlier.map((id) => create(SuspectPatchSchema, { id })),
    textOf: (bytes) => new TextDecoder().decode(bytes),
  }).map((one) => `${one.id} ${one.firstChange}-${one.lastChange}${one.isInDiff ? " diff" : ""}`);
}

Deno.test("only patches that changed for this machine since its last good configuration are suspects", () => {
  const found = suspects([
    [5, "old", undefined, patch(BAD)],
    [11, "bad", undefined, patch("machine: {}")],
    [12, "bad", patch("machine: {}"), patch(BAD)],
    [13, "other-set", undefined, patch(BAD, { ...OWN, [LABEL_MACHINE_SET]: "gpu" })],
    [14, "other-cluster", undefined, patch(BAD, { [LABEL_CLUSTER]: "dev" })],
    [15, "undone", undefined, patch(BAD)],
    [16, "undone", patch(BAD), undefined],
    [17, "comment", patch("# a"), patch("# b")],
    [21, "later", undefined, patch(BAD)],
  ]);
  deepStrictEqual(found, ["bad 11-12 diff", "comment 17-17"]);
});

Deno.test("deleting or disabling a patch is a change too", () => {
  const rack = patch("machine: {nodeLabels: {rack: a}}");
  const disabled = { ...rack, labels: { ...OWN, [LABEL_DISABLED]: "" } };
  deepStrictEqual(suspects([[11, "rack", rack, undefined]]), ["rack 11-11 diff"]);
  deepStrictEqual(suspects([[11, "rack", rack, disabled]]), ["rack 11-11 diff"]);
});

Deno.test("deleting a patch after its rollback is not blamed for the machine's next failure", () => {
  const changes: Parameters<typeof suspects>[0] = [[11, "held", patch(BAD), undefined], [
    12,
    "next",
    undefined,
    patch(BAD),
  ]];
  deepStrictEqual(suspects(changes, [], ["next"]), ["next 12-12 diff"]);
});

Deno.test("a later patch is blamed only after the earlier suspect is gone", () => {
  const changes: Parameters<typeof suspects>[0] = [
    [11, "bad", undefined, patch(BAD)],
    [12, "next", undefined, patch("machine: {}")],
  ];
  deepStrictEqual(suspects(changes, ["bad"]), ["bad 11-11 diff"]);
  deepStrictEqual(suspects([...changes, [13, "bad", patch(BAD), undefined]], ["bad"]), [
    "next 12-12",
  ]);
});
