// SPDX-License-Identifier: AGPL-3.0-or-later

/** Test helpers for the adoption planner. @module */

import assert from "node:assert/strict";
import { encodeConfig, loadConfig } from "../config_load.ts";
import { generateManagedBase } from "../generate/managed.ts";
import { configFacts, parseDocuments } from "../documents.ts";
import { makeJoinConfig } from "../join_config.ts";
import { checkUserPatch } from "../patch/forbidden.ts";
import { applyPatches } from "../patch/patch.ts";
import { patchesFor } from "./patches.ts";
import type { AdoptionPlan, RunningMachine } from "./plan.ts";

/** The join documents of a server. */
export const JOIN = makeJoinConfig({
  apiUrl: "grpc://192.0.2.9:8090",
  joinToken: "token",
  eventSinkPort: 8091,
  logServerPort: 8092,
}).config;

/** Machines with these configurations, named `node-1` and so on. */
export function machinesOf(configs: readonly string[], talosVersion = "1.14.0"): RunningMachine[] {
  return configs.map((config, index) => ({
    id: `id-${index + 1}`,
    name: `node-${index + 1}`,
    talosVersion,
    systemDisk: "/dev/sda",
    config,
  }));
}

/** The documents of a configuration in a stable order of kinds. */
function printed(config: string): string {
  const model = loadConfig(config).filter(({ kind }) => kind !== "UnattendedInstallConfig");
  return encodeConfig(model.toSorted((a, b) => a.kind.localeCompare(b.kind)));
}

/**
 * Asserts that the server accepts the patches, and that they give exactly the running documents. It
 * does not use the planner's own comparison.
 */
export function assertReproduces(plan: AdoptionPlan): void {
  assert.deepEqual(plan.blockers, []);
  for (const { text } of plan.patches) checkUserPatch(text);
  for (const machine of plan.machines) {
    const { installDisk = "", installImage = "" } = configFacts(parseDocuments(machine.config));
    const base = generateManagedBase(
      { ...plan, ...machine },
      { installDisk, installImage },
      machine.layout,
    );
    const texts = patchesFor([...plan.given, ...plan.patches], machine).map(({ text }) => text);
    // A worker has the cluster's name only since contract 1.8.
    const [generated, running] = [applyPatches(base, texts), machine.config].map((config) =>
      printed(config).replace(machine.machineType === "worker" ? /^ {4}clusterName: .*\n/m : "", "")
    );
    assert.equal(generated, running);
  }
}
