// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The base configuration of a machine that the server manages. `batuta ctl cluster adopt` derives
 * its patches from the same base.
 *
 * @module
 */

import { type Contract, since } from "../contract.ts";
import { generateConfig } from "./generate.ts";
import { type GenerateInput, type GenerateOptions, KUBE_PRISM_PORT } from "./input.ts";
import { defaultLayout, generateWithLayout, type Layout } from "./layout.ts";

/** Generates a configuration with the options that all managed machines share. */
export function generateManagedBase(
  input: Omit<GenerateInput, "options">,
  options: Pick<
    GenerateOptions,
    "installDisk" | "installImage" | "clusterDiscovery" | "kubernetesRegistry" | "discoveryEndpoint"
  >,
  layout: Layout = defaultLayout(input.contract),
): string {
  const kubePrism = since(input.contract, 5) ? { kubePrismPort: KUBE_PRISM_PORT } : {};
  const all = { ...options, ...kubePrism, skipUnattendedInstallConfig: true };
  const generate = (contract: Contract) => generateConfig({ ...input, contract, options: all });
  return generateWithLayout(generate, input.contract, layout);
}
