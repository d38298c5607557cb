// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { parseContract } from "../../../talos/config/contract.ts";
import { generateConfig } from "../../../talos/config/generate/generate.ts";
import { applyPatches } from "../../../talos/config/patch/patch.ts";
import { generateBundle } from "../../../talos/config/secrets/bundle.ts";
import { findContract } from "./contract_search.ts";

Deno.test("findContract() finds the contract that the patches were made for", async () => {
  const patches = ["machine: {sysctls: {vm.swappiness: '1'}}"];
  const base = generateConfig({
    bundle: await generateBundle({ contract: parseContract("v1.6"), nowMs: Date.now() }),
    clusterName: "one",
    endpoint: "https://192.0.2.1:6443",
    kubernetesVersion: "1.34.1",
    contract: parseContract("v1.13"),
    machineType: "controlplane",
  });
  const running = applyPatches(base, patches);
  const sample = { running, patches, kubernetesVersion: "1.34.1", talosVersion: "v1.14.0" };
  strictEqual(findContract(sample, "v1.14"), "v1.13");
  strictEqual(findContract(sample, "v1.13"), "v1.13");
});
