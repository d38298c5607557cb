// SPDX-License-Identifier: AGPL-3.0-or-later

// The values that recorded states lack, because they exist only during an operation.

import { deepStrictEqual, rejects } from "node:assert/strict";
import { toJson } from "@bufbuild/protobuf";
import type { ResourceType } from "../../lib/cosi/resource.ts";
import { createResource, peekResource } from "../../lib/cosi/typed.ts";
import { ClusterMachineConfigStatus } from "../../resources/config/machine_config.ts";
import { SecretRotation } from "../../resources/rotation/rotation.ts";
import { SchematicConfiguration } from "../../resources/talos/extensions.ts";
import { migrateWithKills } from "./testing.ts";
import { typedFields } from "./typed_fields.ts";

const TIME = "2026-01-01T00:00:00.500Z";
const MS = Date.parse(TIME);

/** The spec, as JSON, that the annotations become. */
async function convert(type: ResourceType, old: Record<string, string>) {
  const pairs = Object.entries(old).map(([name, text]) => [`batuta.altlinux.org/${name}`, text]);
  const annotations = { ...Object.fromEntries(pairs), other: "kept" };
  const state = await migrateWithKills(
    typedFields,
    (state) => createResource(state, type, "a", { spec: {}, annotations }),
  );
  const found = peekResource(state, type, "a");
  deepStrictEqual({ ...found?.metadata.annotations }, { other: "kept" });
  return found && toJson(type.schema, found.spec);
}

Deno.test("a change in try mode and a reset keep their steps and times", async () => {
  deepStrictEqual(
    await convert(ClusterMachineConfigStatus, {
      "applying-sha256": "abc",
      "config-trial": `told ${MS} 60000 2`,
      "settling": "",
      "wants-slot": "unwell",
      "returned-slot": "7",
      "last-change": `abc ${TIME}\n-a\n+b\n`,
      "import-check": '{"version":3,"differences":["x"],"reboots":true,"error":""}',
      "removal-step": `reset ${TIME}`,
      "draining-pods": "p q",
      "reset-in-boot": "key=",
      "reset-at": TIME,
      "reset-boots": "2",
    }),
    {
      applyingSha256: "abc",
      trial: { step: "TRIAL_STEP_SENT", since: TIME, lengthMs: 60_000, attempt: 2 },
      gate: "GATE_STATE_PENDING",
      slotRequest: "SLOT_REQUEST_UNHEALTHY",
      returnedSlot: "7",
      lastChange: { sha256: "abc", time: TIME, diff: "-a\n+b\n" },
      importCheck: { version: 3, differences: ["x"], reboots: true },
      removal: {
        step: "REMOVAL_STEP_RESET",
        since: TIME,
        resetInBoot: "key=",
        resetAt: TIME,
        resetBoots: 2,
      },
    },
  );
});

Deno.test("a CA rotation keeps its step, and does not repeat a request", async () => {
  deepStrictEqual(
    await convert(SecretRotation, {
      "rotation-step": "issue-first",
      "rotated-talos": `5/1 ${MS}`,
      "rotated-kubernetes": `6/2 ${MS}`,
    }),
    {
      rotationStep: "ROTATION_STEP_ISSUE_FIRST",
      started: { os: { request: "5/1", time: TIME }, k8s: { request: "6/2", time: TIME } },
    },
  );
});

Deno.test("an empty hash or schematic stays different from an absent one", async () => {
  deepStrictEqual(
    await convert(SchematicConfiguration, {
      "schematic-wish": "",
      "earlier-schematics": " h=b =a",
    }),
    { settingsHash: "", originalId: "", earlier: [{ settingsHash: "h", id: "b" }, { id: "a" }] },
  );
});

Deno.test("an unknown step stops the migration, and names the resource", () =>
  rejects(convert(SecretRotation, { "rotation-step": "other" }), /SecretRotation "a"/));
