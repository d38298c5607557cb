// SPDX-License-Identifier: AGPL-3.0-or-later

/** Configurations in the v1alpha1 form, for the tests of their conversion. @module */

import { parseContract } from "../contract.ts";
import { generateConfig } from "../generate/generate.ts";
import type { MachineType } from "../generate/input.ts";
import { applyPatches } from "../patch/patch.ts";
import { type Bundle, generateBundle } from "../secrets/bundle.ts";

/** The service account key of this contract is fast to generate. */
export function newBundle(): Promise<Bundle> {
  return generateBundle({ contract: parseContract("v1.6"), nowMs: Date.now() });
}

/** A node's configuration, as a generator renders it. */
export function renderConfig(
  bundle: Bundle,
  machineType: MachineType,
  patches: readonly string[] = [],
  version = "v1.13.2",
): string {
  const config = generateConfig({
    bundle,
    machineType,
    clusterName: "c",
    endpoint: "https://192.0.2.1:6443",
    kubernetesVersion: "1.34.1",
    contract: parseContract(version),
    options: { installDisk: "/dev/sda", installImage: `example.org/installer:${version}` },
  });
  return applyPatches(config, patches);
}
